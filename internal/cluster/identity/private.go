package identity

import (
	"path"
	"slices"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
)

// withRecords has the beginnings of the names below which a data directory or raftlog.dir has records or credentials.
var withRecords = []string{logName, "replicas", "replay"}

// makePrivate closes the node's files to other users. Releases up to 0.10 followed the umask, and so does a copy that an
// operator has made.
//
// A mount point may belong to another user, and may have foreign files. So only the node's own entries must be closed.
func (s *DataDir) makePrivate() error {
	for _, dir := range []string{s.dir, s.c.Raftlog.Dir} {
		if dir == "" {
			continue
		}
		names, err := vfs.List(s.fs, dir)
		if err != nil {
			return err
		}

		// raftlog.dir is often the root of a disk that other services use, too.
		isClosed := dir == s.dir && vfs.MakePrivate(s.fs, dir)
		for _, name := range names {
			if !slices.ContainsFunc(withRecords, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
				continue
			}
			if err := vfs.MakeTreePrivate(s.fs, path.Join(dir, name)); err != nil && !isClosed {
				return &hint.Error{
					Msg: "other users may read the records in " + dir, Err: err,
					Hint: "make the node's user the owner of its files with chown -R, or with an option of the mount",
				}
			}
		}
	}
	return nil
}
