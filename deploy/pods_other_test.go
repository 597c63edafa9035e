//go:build integration && !linux

package deploy

import "testing"

func tryImage(t *testing.T, _ string) {
	t.Helper()
	t.Skip("needs Linux")
}
