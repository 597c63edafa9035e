// Package localsocket has the sockets in the data directory of a node. Commands on the same machine use them without
// credentials.
package localsocket

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"

	"chronik/internal/base/vfs"
)

// localDir is the directory of the local sockets, below the data directory.
const localDir = "local"

// The names of the local sockets.
const (
	Kafka   = "kafka.sock"   // it speaks Kafka's protocol
	Control = "control.sock" // it speaks HTTP
)

// Listen opens a socket. Only the owner of the data directory can open its directory. The data directory is
// locked, so an existing socket belongs to a process that has ended.
func Listen(dataDir, name string) (net.Listener, error) {
	dir := filepath.Join(dataDir, localDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.Chmod(dir, 0o700); err != nil { // it may be older
		return nil, err
	}
	path := filepath.Join(dir, name)
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var l net.Listener
	err := vfs.WithShortPath(path, func(short string) (err error) {
		l, err = (&net.ListenConfig{}).Listen(context.Background(), "unix", short)
		return err
	})
	if err != nil {
		return nil, err
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) // the short path has lost its meaning by then
	return l, nil
}

// Dial returns a dialer that connects to a socket of the node with this data directory. It ignores the address.
func Dial(dir, name string) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
		err = vfs.WithShortPath(filepath.Join(dir, localDir, name), func(short string) (err error) {
			conn, err = (&net.Dialer{}).DialContext(ctx, "unix", short)
			return err
		})
		return conn, err
	}
}
