//go:build !linux

package hosts

import "fmt"

func (*Disk) mount(int64, func() error, string, ...string) error {
	return fmt.Errorf("%w: loop devices need Linux", ErrMissing)
}

func (*Disk) hold() error { return errClosed }

func (*Disk) freeze(bool) error { return errClosed }
