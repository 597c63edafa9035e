package security

import (
	"errors"
	"testing"

	"chronik/internal/cli/connect"
)

func TestSilentNodeIsNotCalledUnprotected(t *testing.T) {
	r := &securityReport{Unprotected: add(nil, 2, noAnswer+": connection refused")}
	if err := r.verdict(); !errors.Is(err, connect.ErrSilentNodes) {
		t.Errorf("with a silent node: %v", err)
	}

	r.Unprotected = add(r.Unprotected, 1, "the ACL mode is off")
	if err := r.verdict(); err == nil || errors.Is(err, connect.ErrSilentNodes) {
		t.Errorf("with an open way to the data: %v", err)
	}
}
