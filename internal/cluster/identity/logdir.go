package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// This file keeps a data directory and its raftlog together if the log is in raftlog.dir. ADR 43 has the rules.

const (
	logName = "raftlog"
	// logPrefix begins the name of a log in raftlog.dir. Its directory id follows (rule L1).
	logPrefix = logName + "-"
	// lostPrefix begins the name of a log that a start has put aside in the data directory. Its directory id follows.
	lostPrefix = logName + ".lost-"
	// ownerName is the copy of store.id among the files of such a log.
	ownerName = "owner"
	// movedSuffix marks a log that the operator has copied to another place.
	movedSuffix = ".moved"
)

// logPlace is where the raftlog is. The zero value means the data directory.
type logPlace struct {
	// Dir is raftlog.dir, and Mount the mount point of its disk.
	Dir   string `json:"dir"`
	Mount string `json:"mount"`
	// Boot is a boot counter that the file owner has reached (rule L2).
	Boot uint64 `json:"boot"`
}

// path returns the directory with the log's files.
func (p logPlace) path(dataDir string, id ident.DirectoryID) string {
	if p.Dir == "" {
		return path.Join(dataDir, logName)
	}
	return path.Join(p.Dir, logPrefix+id.String())
}

// LogDir returns the directory with the files of the raftlog.
func (s *DataDir) LogDir() string {
	c := s.get()
	return c.Raftlog.path(s.dir, c.DirectoryID)
}

// Mismatch returns why the open has made a new identity although there was a raftlog or store.id. It is "" otherwise.
func (s *DataDir) Mismatch() string { return s.mismatch }

// lockLogDir locks raftlog.dir, which must exist, unless it is "".
func (s *DataDir) lockLogDir(dir string) (place logPlace, err error) {
	if dir == "" {
		return place, nil
	}
	if exists(s.fs, path.Join(dir, fileName)) {
		return place, &hint.Error{Msg: "raftlog.dir " + dir + " is a data directory", Hint: "choose another one"}
	}
	if s.logLock, err = s.fs.Lock(path.Join(dir, lockName)); err != nil {
		advice := "another process uses it: each node needs its own raftlog.dir"
		if file := (*fs.PathError)(nil); errors.As(err, &file) {
			advice = "is its disk mounted? The directory must exist, and the node must be able to write to it"
		}
		return place, &hint.Error{Msg: "cannot lock raftlog.dir " + dir, Err: err, Hint: advice}
	}
	dir = path.Clean(dir)
	return logPlace{Dir: dir, Mount: mountPoint(s.fs, dir)}, nil
}

// findLog makes now the place of the log in c. It gives c a new identity if the log is lost, or if one of the two is an
// older copy. It writes nothing.
func (s *DataDir) findLog(c *content, now logPlace) error {
	if err := s.checkOtherLogs(c, now.Dir); err != nil {
		return err
	}
	was := c.Raftlog
	from, to := was.path(s.dir, c.DirectoryID), now.path(s.dir, c.DirectoryID)
	if err := checkNotMoved(s.fs, to); err != nil && from == to {
		return err
	}
	if c.isNew() || (was.Dir == "" && now.Dir == "") {
		c.Raftlog = now
		return nil
	}
	owner, err := read(s.fs, path.Join(to, ownerName))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		owner = &content{}
	case errors.Is(err, ErrCorrupt):
		return err // the advice depends on whether the node has peers
	case err != nil:
		return hint.With(err, hint.KeepData(to))
	case owner.DirectoryID != c.DirectoryID:
		return foreignLog(to, owner)
	}
	moved := now.Dir != was.Dir || now.Mount != was.Mount
	switch {
	case owner.Boot > c.Boot:
		s.mismatch = "the data directory is older than the raftlog " + to
	case moved && exists(s.fs, from) && !isSameDir(s.fs, from, to): // rule L4
		return &hint.Error{
			Msg: fmt.Sprintf("the raftlog is in %s, but by raftlog.dir it belongs in %s", from, to),
			Hint: fmt.Sprintf("set raftlog.dir to %q, or move the log: cp -a %q %q && sync && mv %q %q", was.Dir,
				from+"/.", to, from, from+movedSuffix),
		}
	case c.State == Blank: // its log has no votes
	case !hasLog(s.fs, to):
		s.mismatch = "the raftlog " + to + " is missing"
	case owner.Boot < was.Boot:
		s.mismatch = "the raftlog " + to + " is older than the data directory"
	}
	if s.mismatch != "" && moved && !isEmptyDir(s.fs, to) { // rule L3
		return misplaced(s.mismatch, was, to)
	}
	if s.mismatch != "" {
		c.renew()
	} else if now.Dir != "" {
		now.Boot = was.Boot
	}
	c.Raftlog = now
	return nil
}

// misplaced is the error for a log that may well exist in another place. If it does not, the operator empties to.
func misplaced(what string, was logPlace, to string) error {
	last := "in the data directory"
	if was.Dir != "" {
		last = fmt.Sprintf("in %s, on the disk that was mounted at %s", was.Dir, was.Mount)
	}
	return &hint.Error{
		Msg: what + "; at the last start, the log was " + last,
		Hint: "check raftlog.dir and mount its disk. Only if the log is lost, create the directory " + to +
			"; if it exists, " + hint.MoveAside("its contents"),
	}
}

// checkNotMoved refuses the place that a log has left.
func checkNotMoved(fsys vfs.FS, log string) error {
	if exists(fsys, log) || !exists(fsys, log+movedSuffix) {
		return nil
	}
	return &hint.Error{
		Msg: "the raftlog was moved away from " + log,
		Hint: "set raftlog.dir to its new place and start the node. Only if the log is lost, " +
			hint.MoveAside(log+movedSuffix),
	}
}

// checkOtherLogs refuses a raftlog.dir that has only logs of other nodes or clusters.
func (s *DataDir) checkOtherLogs(c *content, dir string) error {
	owners, err := readOwners(s.fs, dir)
	if err != nil || exists(s.fs, logPlace{Dir: dir}.path(s.dir, c.DirectoryID)) {
		return err
	}
	// After a recovery, the log of the new cluster is in the data directory, and moves beside that of the old one.
	anyCluster := c.Cluster == "" || exists(s.fs, path.Join(s.dir, logName))
	var foreign error
	ours := false
	for _, o := range owners {
		if o.Node != c.Node || (!anyCluster && o.Cluster != c.Cluster && o.Cluster != "") {
			foreign = foreignLog(dir, o)
			continue
		}
		ours = true
		if c.isNew() && o.Cluster != "" { // rule L5
			c.JoinOnly = true
			s.mismatch = "the data directory is empty, but " + dir + " has a raftlog of cluster " + o.Cluster +
				"; only a node with two empty directories founds a new cluster"
		}
	}
	if ours {
		return nil
	}
	return foreign
}

func foreignLog(dir string, owner *content) error {
	return &hint.Error{
		Msg: fmt.Sprintf("%s has the raftlog of another data directory: node %d, cluster %q, directory id %s", dir,
			owner.Node, owner.Cluster, owner.DirectoryID),
		Hint: "check raftlog.dir and its disk. Only if both are right, " + hint.MoveAside("the other log"),
	}
}

// readOwners returns the owners of the logs in raftlog.dir, as far as they can be read. There are none if dir is "".
func readOwners(fsys vfs.FS, dir string) (owners []*content, err error) {
	if dir == "" {
		return nil, nil
	}
	names, err := vfs.List(fsys, dir)
	for _, name := range names {
		if o, err := read(fsys, path.Join(dir, name, ownerName)); err == nil && strings.HasPrefix(name, logPrefix) {
			owners = append(owners, o)
		}
	}
	return owners, err
}

// writeOwner gives a log in raftlog.dir the bytes of store.id. With create, it makes the log's directory first.
func (s *DataDir) writeOwner(c content, b []byte, create bool) (err error) {
	dir := c.Raftlog.path(s.dir, c.DirectoryID)
	if create {
		err = errors.Join(s.fs.MkdirAll(dir, 0o700), vfs.SyncDir(s.fs, c.Raftlog.Dir))
	}
	if err == nil {
		err = writeWithCopy(s.fs, path.Join(dir, ownerName), b)
	}
	if err != nil {
		return &hint.Error{Msg: "cannot write to " + dir, Err: err, Hint: "raftlog.dir must be writable and have space"}
	}
	return nil
}

// confirmLog records that a log in raftlog.dir has the present boot counter. All copies of it up to now become old.
func (s *DataDir) confirmLog() error {
	return s.change(func(c *content) (bool, error) {
		c.Raftlog.Boot = c.Boot
		return c.Raftlog.Dir != "", nil
	})
}

// OutsideLogs locks the raftlog.dir of the last start, and returns the logs of this node and cluster there. It returns
// none if the log was in the data directory, or if the operator has copied it there.
func (h *LockedDataDir) OutsideLogs() (map[ident.DirectoryID]string, error) {
	c, err := readStoreID(h.fs, h.dir)
	inside := path.Join(h.dir, logName)
	if err != nil || exists(h.fs, inside) {
		return nil, err
	}
	was := c.Raftlog
	own := was.path(h.dir, c.DirectoryID)
	if err := checkNotMoved(h.fs, own); err != nil || was.Dir == "" {
		return nil, err
	}
	if !exists(h.fs, own) && (!exists(h.fs, was.Dir) || mountPoint(h.fs, was.Dir) != was.Mount) {
		return nil, misplaced("the raftlog "+own+" is missing", was, inside)
	}
	if h.logLock, err = lockDirectory(h.fs, was.Dir); err != nil {
		return nil, hint.With(err, "stop the node first. A copy of a data directory needs a copy of the log in "+inside)
	}
	owners, err := readOwners(h.fs, was.Dir)
	logs := map[ident.DirectoryID]string{c.DirectoryID: own}
	for _, o := range owners {
		if o.Node == c.Node && o.Cluster == c.Cluster {
			logs[o.DirectoryID] = was.path(h.dir, o.DirectoryID)
		}
	}
	return logs, err
}

// LostLogDir is where the log in a data directory is put when that loses the identity id.
func LostLogDir(dataDir string, id ident.DirectoryID) string {
	return path.Join(dataDir, lostPrefix+id.String())
}

// LostLogs returns the directories of such logs, and whose they are.
func LostLogs(fsys vfs.FS, dataDir string) (map[string]ident.DirectoryID, error) {
	names, err := vfs.List(fsys, dataDir)
	logs := map[string]ident.DirectoryID{}
	for _, name := range names {
		text, ok := strings.CutPrefix(name, lostPrefix)
		if id, err := ident.ParseDirectoryID(text); ok && err == nil {
			logs[path.Join(dataDir, name)] = id
		}
	}
	return logs, err
}

// FormerLogs is LostLogs with the logs of this node's earlier identities in raftlog.dir.
func (s *DataDir) FormerLogs() (map[string]ident.DirectoryID, error) {
	logs, err := LostLogs(s.fs, s.dir)
	if err != nil {
		return nil, err
	}

	c := s.get()
	owners, err := readOwners(s.fs, c.Raftlog.Dir)
	for _, o := range owners {
		if o.Node == c.Node && o.Cluster == c.Cluster && o.DirectoryID != c.DirectoryID {
			logs[c.Raftlog.path(s.dir, o.DirectoryID)] = o.DirectoryID
		}
	}
	return logs, err
}

// SetAside returns the paths of old data that only an operator removes: moved logs, and what a recovery has replaced,
// with the logs that belong to it. It includes a directory that it cannot list.
func (s *DataDir) SetAside() (paths []string) {
	for _, dir := range []string{s.dir, s.get().Raftlog.Dir} {
		if dir == "" {
			continue
		}
		names, err := vfs.List(s.fs, dir)
		if err != nil {
			paths = append(paths, dir)
		}
		for _, name := range names {
			if strings.HasSuffix(name, movedSuffix) || strings.Contains(name, BeforeSuffix) {
				paths = append(paths, path.Join(dir, name))
			}
		}
	}
	if slices.ContainsFunc(paths, func(name string) bool { return strings.Contains(name, BeforeSuffix) }) {
		logs, _ := LostLogs(s.fs, s.dir) // the loop has reported an error
		paths = slices.AppendSeq(paths, maps.Keys(logs))
	}
	slices.Sort(paths)
	return paths
}

// RemoveLog removes a former log. Its owner goes last, so that FormerLogs still finds what a failure has left.
func RemoveLog(fsys vfs.FS, dir string) error {
	names, err := vfs.List(fsys, dir)
	for _, name := range names {
		if err == nil && !strings.HasPrefix(name, ownerName) {
			err = vfs.RemoveLargeDir(fsys, path.Join(dir, name))
		}
	}
	if err != nil {
		return err
	}
	return fsys.RemoveAll(dir)
}

// mountPoint returns the highest directory above dir, or dir itself, that is on the same disk.
func mountPoint(fsys vfs.FS, dir string) string {
	device := func(name string) any {
		if info, err := fsys.Stat(name); err == nil {
			inode, _ := vfs.InodeOf(info)
			return inode.Device
		}
		return nil
	}
	for dir != path.Dir(dir) && device(dir) == device(path.Dir(dir)) {
		dir = path.Dir(dir)
	}
	return dir
}

// exists reports false only if name is known to be missing. Its user meets all other errors.
func exists(fsys vfs.FS, name string) bool {
	_, err := fsys.Stat(name)
	return !errors.Is(err, fs.ErrNotExist)
}

// hasLog reports false only if dir is known to have no file of a log.
func hasLog(fsys vfs.FS, dir string) bool {
	names, err := fsys.List(dir)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(names, func(name string) bool { return path.Ext(name) == ".log" })
}

func isEmptyDir(fsys vfs.FS, dir string) bool {
	names, err := fsys.List(dir)
	return err == nil && len(names) == 0
}

func isSameDir(fsys vfs.FS, a, b string) bool {
	infoA, errA := fsys.Stat(a)
	infoB, errB := fsys.Stat(b)
	return a == b || (errA == nil && errB == nil && os.SameFile(infoA, infoB))
}
