package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// A data directory gets another identity offline, in these steps. Package restore does the steps between Announce
// and Adopt:
//
//	Hold            takes the LOCK, so that no node runs in the directory
//	Announce        writes store.id.recovered: all files of the new identity are durable beside the old ones
//	                … the other files are exchanged …
//	Adopt           writes the content of store.id.recovered to store.id, then removes store.id.recovered
//
// Before Announce nothing has changed. After it, only a program that continues these steps can open the directory:
// OpenDataDir refuses it. The old store.id stays under another name.
//
// A restore has no old store.id, so a node would take its directory for a new one. OpenDataDir refuses it from
// BeginRestore on.

// ErrRecovering means that a recovery of the directory was begun and not finished.
var ErrRecovering = errors.New("a recovery of the data directory was interrupted")

const (
	// RecoveredSuffix marks a file that will replace the file with the name before the suffix.
	RecoveredSuffix = ".recovered"
	// BeforeSuffix marks a file that a recovery has replaced. The old directory id follows.
	BeforeSuffix = ".before-recovery-"
	// downloadsName is the directory that a restore fills. Without a store.id, it marks an unfinished restore.
	downloadsName = "replicas" + RecoveredSuffix
)

// Identity is the content of store.id.
type Identity struct {
	Node        ident.NodeID
	DirectoryID ident.DirectoryID
	Cluster     string
	State       State
}

// LockedDataDir is a data directory that is locked, so that no node runs in it.
type LockedDataDir struct {
	fs  vfs.FS
	dir string
	locks
}

// Hold locks dir, which must exist, and changes nothing else.
func Hold(fsys vfs.FS, dir string) (*LockedDataDir, error) {
	if _, err := fsys.Stat(dir); err != nil {
		return nil, err
	}
	lock, err := lockDirectory(fsys, dir)
	if err != nil {
		return nil, err
	}
	return &LockedDataDir{fs: fsys, dir: dir, locks: locks{lock: lock}}, nil
}

// Close unlocks the directory.
func (h *LockedDataDir) Close() error { return h.unlock() }

// Identity reads store.id. It returns fs.ErrNotExist if there is none.
func (h *LockedDataDir) Identity() (Identity, error) { return identityOf(readStoreID(h.fs, h.dir)) }

// Announced reads store.id.recovered. It returns fs.ErrNotExist if there is none.
func (h *LockedDataDir) Announced() (Identity, error) {
	return identityOf(read(h.fs, path.Join(h.dir, fileName+RecoveredSuffix)))
}

func identityOf(c *content, err error) (Identity, error) {
	if err != nil {
		return Identity{}, err
	}
	return Identity{Node: c.Node, DirectoryID: c.DirectoryID, Cluster: c.Cluster, State: c.State}, nil
}

// CheckCopiedLog refuses a copy of a data directory whose raftlog is outside of it, unless logDir confirms the place.
// The copy has the path of the original's log, which on the same machine still leads to the original.
func (h *LockedDataDir) CheckCopiedLog(logDir string) error {
	c, err := readStoreID(h.fs, h.dir)
	inside := path.Join(h.dir, logName)
	if err != nil || c.Raftlog.Dir == "" || c.Raftlog.Dir == path.Clean(logDir) || exists(h.fs, inside) {
		return err
	}
	return &hint.Error{
		Msg: "the copy has no raftlog: that of the original is " + c.Raftlog.path(h.dir, c.DirectoryID),
		Hint: "put its copy at " + inside + ". If the copy of the log disk is mounted at the original's path, give " +
			"--config with this raftlog.dir instead",
	}
}

// BeginRestore durably keeps nodes from starting in a directory without store.id.
func (h *LockedDataDir) BeginRestore() error {
	if err := vfs.MkdirAllSync(h.fs, path.Join(h.dir, downloadsName)); err != nil {
		return err
	}
	return vfs.SyncDir(h.fs, h.dir) // an attempt that was killed may have made the name
}

// Announce makes it durable that the directory will belong to a new cluster, whose only member it is
// at first.
func (h *LockedDataDir) Announce(node ident.NodeID, dirID ident.DirectoryID, cluster string) error {
	c := content{Node: node, DirectoryID: dirID, State: Member, Cluster: cluster}
	if err := c.check(); err != nil {
		return err
	}
	b, err := encode(c)
	if err != nil {
		return err
	}
	return vfs.WriteFileSync(h.fs, path.Join(h.dir, fileName+RecoveredSuffix), b)
}

// Adopt makes the announced identity that of the directory. The marker file is removed last, so the step can be
// repeated after a crash.
func (h *LockedDataDir) Adopt() error {
	name := path.Join(h.dir, fileName)
	next, err := read(h.fs, name+RecoveredSuffix)
	if err != nil {
		return err
	}
	switch old, err := read(h.fs, name); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case old.DirectoryID != next.DirectoryID:
		if err := h.keep(old, name+BeforeSuffix+old.DirectoryID.String()); err != nil {
			return err
		}
	}
	b, err := encode(*next)
	if err != nil {
		return err
	}
	if err := writeWithCopy(h.fs, path.Join(h.dir, fileName), b); err != nil {
		return err
	}
	invariant.Point("identity.adopted")
	if err := h.fs.Remove(name + RecoveredSuffix); err != nil {
		return err
	}
	return vfs.SyncDir(h.fs, h.dir)
}

// keep stores the old identity, which may be from the copy, unless an interrupted Adopt has done that.
func (h *LockedDataDir) keep(old *content, name string) error {
	if _, err := h.fs.Stat(name); err == nil {
		return nil
	}
	b, err := encode(*old)
	if err != nil {
		return err
	}
	return vfs.WriteFileSync(h.fs, name, b)
}

// recovering reports whether dir has an announced identity that is not adopted yet.
func recovering(fsys vfs.FS, dir string) error {
	_, err := fsys.Stat(path.Join(dir, fileName+RecoveredSuffix))
	switch {
	case err == nil:
		return fmt.Errorf("%w: %s", ErrRecovering, dir)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	default:
		return err
	}
}

// checkNoRestore refuses a directory without store.id in which a restore has begun.
func checkNoRestore(fsys vfs.FS, dir string) error {
	_, err := fsys.Stat(path.Join(dir, downloadsName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return &hint.Error{
		Msg: "the restore into " + dir + " is not finished",
		Hint: "run 'chronik backup restore' again for this directory; to give the restore up and start without its " +
			"data, " + hint.MoveAside(path.Join(dir, "*"+RecoveredSuffix)),
	}
}
