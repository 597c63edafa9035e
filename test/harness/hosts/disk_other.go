//go:build !linux

package hosts

import "fmt"

func (*Disk) mount(int64) error { return fmt.Errorf("%w: loop devices need Linux", ErrMissing) }

func (*Disk) freeze(bool) error { return errClosed }
