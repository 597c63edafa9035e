//go:build long

// Package tools runs programs that teams use beside Kafka against a cluster. 'make compat WHAT=tools' builds them from
// the modules in the directories beside this file.
package tools

import (
	"os"
	"path/filepath"
	"testing"

	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// programs returns the directory with the built programs.
func programs(t *testing.T) string {
	t.Helper()
	dir := os.Getenv("CHRONIK_TEST_TOOLS")
	if dir == "" {
		t.Skip("needs other programs: make compat WHAT=tools")
	}
	return dir
}

// write writes a file, and returns its path.
func write(t *testing.T, dir, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	testkit.NoErr(t, os.WriteFile(path, content, 0o600))
	return path
}
