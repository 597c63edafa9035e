//go:build long

// Package secure runs clusters with TLS, logins and ACLs as their operators and users do, with real processes.
package secure

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
