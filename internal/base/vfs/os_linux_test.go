package vfs

import (
	"errors"
	"os"
	"path"
	"testing"

	"golang.org/x/sys/unix"
)

// A lock of an open file description stands for a second process, because the kernel gives it another owner.
func TestLockBetweenProcesses(t *testing.T) {
	name := path.Join(t.TempDir(), "lock")
	other, err := os.Create(name)
	noErr(t, err)
	defer func() { noErr(t, other.Close()) }()
	set := func(kind int16) error {
		return unix.FcntlFlock(other.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind})
	}

	noErr(t, set(unix.F_WRLCK))
	if _, err := Default.Lock(name); !errors.Is(err, unix.EAGAIN) || errors.As(err, new(*os.PathError)) {
		t.Fatalf("got %v while the other one has the lock", err)
	}
	noErr(t, set(unix.F_UNLCK))
	lock, err := Default.Lock(name)
	noErr(t, err)
	if _, err := Default.Lock(name); err == nil { // the refusal must not end the lock
		t.Fatal("locked twice")
	}
	if err := set(unix.F_RDLCK); !errors.Is(err, unix.EAGAIN) {
		t.Fatalf("the other one got %v", err)
	}
	noErr(t, lock.Close())
	noErr(t, set(unix.F_WRLCK))
}
