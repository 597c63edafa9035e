package devcluster

import (
	"errors"
	"os"
	"syscall"

	"chronik/internal/base/hint"
)

// supported returns an error, because nodes do not run on Windows. So the other functions have nothing to do.
func supported() error {
	return hint.With(errors.New("nodes do not run on Windows"), "run the Linux binary in WSL")
}

func send(int, syscall.Signal) error          { return supported() }
func ownGroup() *syscall.SysProcAttr          { return nil }
func tryLock(*os.File) (bool, error)          { return false, supported() }
func awaitLock(*os.File) error                { return supported() }
func alive(int, string) bool                  { return false }
func resume(int) error                        { return supported() }
func reuseAddress(syscall.RawConn, int) error { return supported() }
func adopted(int) bool                        { return false }
func terminal() (has, foreground bool)        { return false, false }

var passedOn []os.Signal
