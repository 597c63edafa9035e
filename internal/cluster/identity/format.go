package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// With node.require_format, a node does not take an empty directory for a new disk, because its volume may only be
// unmounted. The operator says that it is new, with Format.

// CheckFormatted returns the error with which a node refuses an empty directory, or nil.
func CheckFormatted(fsys vfs.FS, cfg *config.Config) *hint.Error {
	if cfg.Node.EmptyDir != config.RequireFormat {
		return nil
	}
	empty := emptyDir(fsys, cfg.Node.DataDir, cfg.Raftlog.Dir)
	if empty == "" {
		return nil
	}

	flags := fmt.Sprintf("--node-id %d --data-dir %q", cfg.Node.ID, cfg.Node.DataDir)
	if cfg.Raftlog.Dir != "" {
		flags += fmt.Sprintf(" --set raftlog.dir=%q", cfg.Raftlog.Dir)
	}
	return &hint.Error{
		Msg: fmt.Sprintf("%s has no data of node %d, and node.require_format is set", empty, cfg.Node.ID),
		Hint: "mount its volume. Only if the disk is new, run 'chronik format --join " + flags + "' as the node's " +
			"user; for the first start of a cluster, use --new-cluster instead of --join",
	}
}

// emptyDir returns dir if it has no identity, else logDir if that has lost all logs of the node, else "". It writes
// nothing. OpenDataDir reports all other faults.
func emptyDir(fsys vfs.FS, dir, logDir string) string {
	c, err := readStoreID(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) && recovering(fsys, dir) == nil && checkNoRestore(fsys, dir) == nil {
		return dir
	}
	if err != nil || logDir == "" || c.Raftlog.Dir != path.Clean(logDir) {
		return ""
	}

	owners, err := readOwners(fsys, logDir)
	isOurs := func(o *content) bool { return o.Node == c.Node }
	isUnreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	if isUnreadable || exists(fsys, c.Raftlog.path(dir, c.DirectoryID)) || slices.ContainsFunc(owners, isOurs) {
		return ""
	}
	return logDir
}

// Format prepares the directory that CheckFormatted refuses, and returns it. If there is none, it changes nothing.
// With newCluster, the node founds a cluster without a further request. Without it, the node never founds one.
//
// It replaces no identity. In a new raftlog.dir, it makes only the directory of the log, so the next start finds the
// log lost.
func Format(fsys vfs.FS, dir, logDir string, node ident.NodeID, newCluster bool) (formatted string, err error) {
	if err := vfs.MkdirAllSync(fsys, dir); err != nil {
		return "", err
	}
	lock, err := lockDirectory(fsys, dir)
	if err != nil {
		return "", err
	}
	s := &DataDir{fs: fsys, dir: dir, locks: locks{lock: lock}}
	defer func() { err = errors.Join(err, s.unlock()) }()

	place, err := s.lockLogDir(logDir)
	if err != nil {
		return "", err
	}
	switch emptyDir(fsys, dir, logDir) {
	case "":
		return "", nil
	case dir:
		return dir, s.formatData(node, place, newCluster)
	default:
		return logDir, s.formatLog(node, newCluster)
	}
}

func (s *DataDir) formatData(node ident.NodeID, place logPlace, newCluster bool) error {
	c := content{
		Node: node, DirectoryID: ident.NewDirectoryID(), State: Blank, JoinOnly: !newCluster, NewCluster: newCluster,
	}
	if err := s.findLog(&c, place); err != nil {
		return err
	}
	if newCluster && c.JoinOnly {
		return &hint.Error{Msg: s.mismatch, Hint: "use --join"}
	}
	c.Boot++
	return s.replace(c)
}

func (s *DataDir) formatLog(node ident.NodeID, newCluster bool) error {
	c, err := readStoreID(s.fs, s.dir)
	switch {
	case err != nil:
		return err
	case c.Node != node:
		return fmt.Errorf("%w: %s is node %d's, this is node %d", ErrWrongNode, s.dir, c.Node, node)
	case newCluster && c.Cluster != "":
		return &hint.Error{Msg: s.dir + " belongs to cluster " + c.Cluster, Hint: "use --join"}
	}
	return vfs.MkdirAllSync(s.fs, c.Raftlog.path(s.dir, c.DirectoryID))
}
