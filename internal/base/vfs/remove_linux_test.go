//go:build !portable

package vfs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func largeFiles(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755),
			os.WriteFile(name, bytes.Repeat([]byte{1}, largeFile+3), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}

// A removed file shrinks, but not while a reader has it open, and not if it has another name.
func TestFree(t *testing.T) {
	for _, tc := range []struct {
		name         string
		read, linked bool
		done         bool
		left         int64
	}{
		{name: "alone", done: true, left: freeStep},
		{name: "read", read: true, left: largeFile + 3},
		{name: "linked", linked: true, done: true, left: largeFile + 3},
	} {
		t.Run(tc.name, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), "f")
			largeFiles(t, name)
			f, err := os.OpenFile(name, os.O_RDWR, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = f.Close() }()   // free has closed it, except in "read"
			same, err := unix.Dup(int(f.Fd())) // the kernel does not count this as another reader
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = unix.Close(same) }()
			if tc.read {
				r, err := os.Open(name)
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = r.Close() }()
			}
			if tc.linked {
				err = os.Link(name, name+"2")
			}
			if err = errors.Join(err, os.Remove(name)); err != nil {
				t.Fatal(err)
			}
			var st unix.Stat_t
			if done, err := free(f), unix.Fstat(same, &st); err != nil || done != tc.done || st.Size != tc.left {
				t.Errorf("done %v, %d bytes are left (%v), want %v, %d", done, st.Size, err, tc.done, tc.left)
			}
		})
	}
}

// The names of removed files are gone at once, and a missing file is reported as by Remove.
func TestRemoveLarge(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "d")
	name := filepath.Join(dir, "one")
	largeFiles(t, name, filepath.Join(dir, "sub", "two"))
	if err := RemoveLarge(Default, name); err != nil {
		t.Fatal(err)
	}
	if err := RemoveLarge(Default, name); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	for range 2 {
		if err := RemoveLargeDir(Default, dir); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the directory is still there: %v", err)
		}
	}
}

// A socket refers to the pages of a file until the peer has read them. They keep their bytes when the file is freed.
func TestFreeLeavesSentBytes(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(err)
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp", l.Addr().String())
	must(err)
	defer func() { _ = client.Close() }()
	server, err := l.AcceptTCP()
	must(err)
	defer func() { _ = server.Close() }()

	name := filepath.Join(t.TempDir(), "f")
	largeFiles(t, name)
	f, err := Default.Open(name)
	must(err)
	const part = 100
	parts := 0
	for at := int64(0); at < largeFile; at += 256 << 10 {
		_, err := SendFile(server, f, at, part)
		must(err)
		parts++
	}
	removed, err := os.OpenFile(name, os.O_RDWR, 0)
	must(errors.Join(err, f.Close(), os.Remove(name)))
	if !free(removed) {
		t.Fatal("the file was not freed")
	}
	got := make([]byte, parts*part)
	_, err = io.ReadFull(client, got)
	must(err)
	if at := bytes.IndexByte(got, 0); at >= 0 {
		t.Errorf("byte %d is zero", at)
	}
}
