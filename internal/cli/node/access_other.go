//go:build !linux && !darwin

package node

import "errors"

// checkAccess cannot tell, and no node runs on these systems.
func checkAccess(string, bool) error { return errors.ErrUnsupported }
