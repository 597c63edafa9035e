package vfs

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSocketWithALongPath(t *testing.T) {
	t.Chdir(t.TempDir())
	name := filepath.Join(strings.Repeat("long", 50), "kafka.sock")
	noErr(t, os.Mkdir(filepath.Dir(name), 0o700))
	var used string
	noErr(t, WithShortPath(name, func(short string) error {
		l, err := net.ListenUnix("unix", &net.UnixAddr{Name: short})
		if err == nil {
			l.SetUnlinkOnClose(false)
			t.Cleanup(func() { noErr(t, l.Close()) })
		}
		return err
	}))
	noErr(t, WithShortPath(name, func(short string) error {
		used = short
		conn, err := net.Dial("unix", short)
		if err != nil {
			return err
		}
		return conn.Close()
	}))
	if _, err := os.Stat(name); err != nil {
		t.Errorf("the socket is not in its directory: %v", err)
	}
	if _, err := os.Stat(used); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("%s is left behind: %v", used, err)
	}
}
