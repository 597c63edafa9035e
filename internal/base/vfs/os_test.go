package vfs

import (
	"errors"
	"io"
	"os"
	"path"
	"strings"
	"syscall"
	"testing"
)

func noErr(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// onBoth runs a test on the file system of the operating system and on one in memory.
func onBoth(t *testing.T, test func(t *testing.T, fs FS, dir string)) {
	t.Run("os", func(t *testing.T) { test(t, Default, t.TempDir()) })
	t.Run("memory", func(t *testing.T) { test(t, NewCrashableMem(), "/") })
}

// Checkpoints share files by hard links. A new file under one name must leave the other name alone.
func TestCreateLeavesHardLinksAlone(t *testing.T) {
	onBoth(t, func(t *testing.T, fs FS, dir string) {
		a, b := path.Join(dir, "a"), path.Join(dir, "b")
		noErr(t, write(fs, a, []byte("old"), 0, false))
		noErr(t, fs.Link(a, b))
		f, err := fs.Create(a)
		noErr(t, err)
		noErr(t, f.Close())
		noErr(t, write(fs, b, []byte("er"), 3, false)) // OpenReadWrite keeps the bytes
		for name, want := range map[string]string{a: "", b: "older"} {
			if got, err := ReadFile(fs, name, 100); err != nil || string(got) != want {
				t.Errorf("%s has %q, %v, want %q", name, got, err, want)
			}
		}
	})
}

func TestErrorsOfNames(t *testing.T) {
	onBoth(t, func(t *testing.T, fs FS, dir string) {
		sub, file, gone := path.Join(dir, "d"), path.Join(dir, "d", "f"), path.Join(dir, "gone")
		noErr(t, fs.MkdirAll(sub, 0o755))
		noErr(t, write(fs, file, nil, 0, false))
		second := func(_ any, err error) error { return err }
		for i, c := range []struct{ got, want error }{
			{second(fs.Open(gone)), os.ErrNotExist},
			{second(fs.OpenDir(gone)), os.ErrNotExist},
			{second(fs.Stat(gone)), os.ErrNotExist},
			{second(fs.List(gone)), os.ErrNotExist},
			{second(fs.Create(gone + "/f")), os.ErrNotExist},
			{second(fs.Lock(gone + "/f")), os.ErrNotExist},
			{second(fs.Lock(gone + "/f")), os.ErrNotExist}, // the first attempt holds nothing
			{fs.Rename(gone, file), os.ErrNotExist},
			{fs.Remove(gone), os.ErrNotExist},
			{fs.RemoveAll(gone), nil},
			{fs.Link(file, file), os.ErrExist},
			{fs.Remove(sub), syscall.ENOTEMPTY},
		} {
			if !errors.Is(c.got, c.want) {
				t.Errorf("call %d: got %v, want %v", i, c.got, c.want)
			}
		}
	})
}

func TestLockWithinAProcess(t *testing.T) {
	onBoth(t, func(t *testing.T, fs FS, dir string) {
		name := path.Join(dir, "lock")
		lock := func() io.Closer {
			l, err := fs.Lock(name)
			noErr(t, err)
			return l
		}
		first := lock()
		noErr(t, first.Close())
		second := lock()
		noErr(t, first.Close()) // does not end the second lock
		if _, err := fs.Lock(name); err == nil || errors.As(err, new(*os.PathError)) {
			t.Errorf("got %v for a lock that is held", err)
		}
		noErr(t, second.Close())
	})
}

// The error must not look like that of a lock that is held, and the lock must be free afterwards.
func TestLockRefusesAFileSystemWithoutFlush(t *testing.T) {
	name := path.Join(t.TempDir(), "lock")
	_, err := lock(name, func(uintptr) error { return syscall.ENOTSUP })
	if !errors.As(err, new(*os.PathError)) || !strings.Contains(err.Error(), "power loss") {
		t.Fatalf("got %v", err)
	}
	held, err := Default.Lock(name)
	noErr(t, err)
	noErr(t, held.Close())
}

func TestPreallocateTakesRoomAndKeepsTheSize(t *testing.T) {
	dir := t.TempDir()
	f, err := Default.Create(path.Join(dir, "f"))
	noErr(t, err)
	defer func() { noErr(t, f.Close()) }()
	err = f.Preallocate(0, 1<<20)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	noErr(t, errors.Join(err, f.SyncData()))
	st, err := f.Stat()
	noErr(t, err)
	if inode, _ := InodeOf(st); st.Size() != 0 || inode.DiskBytes < 1<<20 || inode.User != os.Geteuid() {
		t.Errorf("the file has %d bytes and the inode %+v", st.Size(), inode)
	}
	u, err := Default.GetDiskUsage(dir)
	noErr(t, err)
	if u.UsedBytes < 1<<20 || u.AvailBytes == 0 || u.UsedBytes+u.AvailBytes > u.TotalBytes {
		t.Errorf("%+v", u)
	}
}
