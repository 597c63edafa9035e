package connect

import (
	"syscall"
	"testing"

	"chronik/internal/base/testkit"
)

// TestAdviceAtDefaultAddress: a shell may lack the variable that selects the cluster.
func TestAdviceAtDefaultAddress(t *testing.T) {
	testkit.Golden(t, "default", (&NoBrokerError{DefaultBootstrap, syscall.ECONNREFUSED}).Advice())
	testkit.Golden(t, "another", (&NoBrokerError{"127.0.0.1:1", syscall.ECONNREFUSED}).Advice())
}
