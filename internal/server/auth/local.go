package auth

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
	KafkaSocket   = "kafka.sock"   // it speaks Kafka's protocol
	ControlSocket = "control.sock" // it speaks HTTP
)

// ListenLocal opens a socket. Only the owner of the data directory can open its directory. The data directory is
// locked, so an existing socket belongs to a process that has ended.
func ListenLocal(dataDir, name string) (net.Listener, error) {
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
