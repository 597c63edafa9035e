package identity

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"sync"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
)

// Errors of OpenDataDir, wrapped with the directory or file, and of the methods that change a data directory.
var (
	// ErrInUse: another process has the directory.
	ErrInUse = errors.New("data directory is in use by another process")
	// ErrWrongNode: the directory belongs to another node id.
	ErrWrongNode = errors.New("data directory belongs to another node")
	// ErrCorrupt: store.id does not decode, or its sector is unreadable.
	ErrCorrupt = errors.New("store.id is corrupt")
	// ErrRefused: the data directory is not in a state in which it may agree to the change.
	ErrRefused = errors.New("store refuses")
)

// State is the progress of a data directory on its way into a cluster.
type State string

// States. A data directory only moves forward, except from prepared to blank (see Decide).
const (
	Blank    State = "blank"
	Prepared State = "prepared"
	Member   State = "member"
)

// content is line 2 of store.id.
type content struct {
	Node        ident.NodeID      `json:"node"`
	DirectoryID ident.DirectoryID `json:"store"`
	Boot        uint64            `json:"boot"`
	State       State             `json:"state"`
	// Cluster is set for members, and for data directories that were renewed as members.
	Cluster string   `json:"cluster,omitempty"`
	Genesis *Genesis `json:"genesis,omitempty"`
	// JoinOnly: the node was in a cluster before, so it never founds another.
	JoinOnly bool `json:"join_only,omitempty"`
	// NewCluster: 'chronik format --new-cluster' has permitted a founding. It ends when the node becomes a member.
	NewCluster bool `json:"new_cluster,omitempty"`
	// Founded: this founder has created its first replica. A replica that is missing later is lost.
	Founded bool `json:"founded,omitempty"`
	// Raftlog is set while the log is in raftlog.dir.
	Raftlog logPlace `json:"raftlog,omitzero"`
}

// isNew reports whether c was made for a directory without store.id. A recovered one has no boot yet either.
func (c *content) isNew() bool { return c.Boot == 0 && c.State == Blank }

// check returns an error if c is impossible.
func (c *content) check() error {
	if c.Node <= 0 || c.DirectoryID.IsZero() {
		return fmt.Errorf("node %d, store %s: out of range", c.Node, c.DirectoryID)
	}
	if c.Genesis != nil {
		if err := c.Genesis.check(c.Node, c.DirectoryID); err != nil {
			return err
		}
	}
	switch {
	case c.State == Blank && c.Genesis == nil && (c.JoinOnly || c.Cluster == ""):
	case c.State == Prepared && c.Genesis != nil && c.Cluster == "" && !c.JoinOnly:
	case c.State == Member && c.Cluster != "" && (c.Genesis == nil || c.Genesis.ClusterID == c.Cluster):
	default:
		return fmt.Errorf("state %q of cluster %q does not go with what else it says", c.State, c.Cluster)
	}
	return nil
}

// DataDir is an open data directory.
type DataDir struct {
	fs  vfs.FS
	dir string
	locks
	mismatch string
	// corruption is that of store.id, if its copy has replaced it.
	corruption error

	// changing is held from reading the content until the new content is durable, because calls of peers and the
	// node's own steps change it concurrently.
	changing sync.Mutex

	mu  sync.Mutex
	c   content
	run uint64 // this open's random id
}

const (
	fileName   = "store.id"
	copySuffix = ".copy"
	lockName   = "LOCK"
	maxFile    = 1 << 20
	// outsideVersion is the format of a store.id whose raftlog is in raftlog.dir. All others have version 1.
	outsideVersion = 2
)

// locks are those of a data directory and of its raftlog.dir. The second may be nil.
type locks struct{ lock, logLock io.Closer }

func (l *locks) unlock() error {
	if l.logLock == nil {
		return l.lock.Close()
	}
	return errors.Join(l.logLock.Close(), l.lock.Close())
}

// lockDirectory returns ErrInUse only if another process has the lock, and not if its file cannot be written.
func lockDirectory(fsys vfs.FS, dir string) (io.Closer, error) {
	lock, err := fsys.Lock(path.Join(dir, lockName))
	if file := (*fs.PathError)(nil); err != nil && !errors.As(err, &file) {
		return nil, fmt.Errorf("%w: %s: %w", ErrInUse, dir, err)
	}
	return lock, err
}

// OpenDataDir opens dir for node, making the directory and its identity if they are absent,
// and raises the boot counter durably. logDir is the setting raftlog.dir. The errors that concern it have advice.
func OpenDataDir(fsys vfs.FS, dir, logDir string, node ident.NodeID) (*DataDir, error) {
	if err := vfs.MkdirAllSync(fsys, dir); err != nil {
		return nil, err
	}
	lock, err := lockDirectory(fsys, dir)
	if err != nil {
		return nil, err
	}
	s := &DataDir{fs: fsys, dir: dir, locks: locks{lock: lock}, run: randomRun()}
	if err := s.open(node, logDir); err != nil {
		return nil, errors.Join(err, s.unlock())
	}
	if err := s.makePrivate(); err != nil {
		return nil, errors.Join(err, s.unlock())
	}
	return s, nil
}

func randomRun() uint64 {
	var b [8]byte
	_, _ = rand.Read(b[:])                   // crypto/rand.Read never fails since Go 1.24
	return binary.BigEndian.Uint64(b[:]) | 1 // 0 means none
}

func (s *DataDir) open(node ident.NodeID, logDir string) error {
	if err := recovering(s.fs, s.dir); err != nil {
		return err
	}
	c, err := readOne(s.fs, path.Join(s.dir, fileName))
	if err != nil {
		// An operator may have removed store.id to give the directory to another node.
		if copied, _ := readStoreID(s.fs, s.dir); copied != nil && (isCorrupt(err) || copied.Node == node) {
			s.corruption = err
			c, err = copied, nil
		}
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err := checkNoRestore(s.fs, s.dir); err != nil {
			return err
		}
		c = &content{Node: node, DirectoryID: ident.NewDirectoryID(), State: Blank}
	case err != nil:
		return err
	case c.Node != node:
		return wrongNode(s.dir, c.Node, node)
	}
	place, err := s.lockLogDir(logDir)
	if err == nil {
		err = s.findLog(c, place)
	}
	if err != nil {
		return err
	}
	c.Boot++
	if err := s.replace(*c); err != nil {
		return err
	}
	s.c = *c
	return s.confirmLog()
}

// readStoreID also takes the copy if only store.id is gone, as after fsck, but not in a directory that was emptied.
func readStoreID(fsys vfs.FS, dir string) (*content, error) {
	name := path.Join(dir, fileName)
	c, missing := read(fsys, name)
	if !errors.Is(missing, fs.ErrNotExist) {
		return c, missing
	}

	c, err := readOne(fsys, name+copySuffix)
	if err != nil || c.State != Member {
		return nil, missing
	}
	for _, data := range []string{c.Raftlog.path(dir, c.DirectoryID), path.Join(dir, "replicas")} {
		if _, err := fsys.Stat(data); errors.Is(err, fs.ErrNotExist) {
			return nil, missing
		}
	}
	return c, nil
}

// writeWithCopy replaces store.id or the owner of a log. No peer can restore it, so it has a copy. That is written
// first, and is never older. If an older release has left it behind, its low boot counter shows that (correctness
// rule 18).
func writeWithCopy(fsys vfs.FS, name string, b []byte) error {
	if err := vfs.WriteFileSync(fsys, name+copySuffix, bytes.Clone(b)); err != nil {
		return err
	}
	return vfs.WriteFileSync(fsys, name, b)
}

// Corruption returns why the copy of store.id has replaced it at this start, or nil.
func (s *DataDir) Corruption() error { return s.corruption }

func isCorrupt(err error) bool { return errors.Is(err, ErrCorrupt) }

// read decodes store.id, or the copy of a corrupt one.
func read(fsys vfs.FS, name string) (*content, error) {
	c, err := readOne(fsys, name)
	if isCorrupt(err) {
		if copied, _ := readOne(fsys, name+copySuffix); copied != nil {
			return copied, nil
		}
	}
	return c, err
}

func readOne(fsys vfs.FS, name string) (*content, error) {
	b, err := vfs.ReadFile(fsys, name, maxFile)
	if vfs.IsUnreadable(err) {
		return nil, fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	if err != nil {
		return nil, err
	}
	c, err := decode(b)
	if errors.Is(err, codec.ErrNewer) {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrCorrupt, name, err)
	}
	return c, nil
}

func encode(c content) ([]byte, error) {
	body, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	version := 1
	if c.Raftlog.Dir != "" {
		version = outsideVersion
	}
	return fmt.Appendf(nil, "chronik-store %d %08x\n%s\n", version, crc.Sum(body), body), nil
}

func decode(b []byte) (*content, error) {
	head, body, ok := bytes.Cut(b, []byte("\n"))
	if !ok {
		return nil, fmt.Errorf("no line end in %d bytes", len(b))
	}
	var version int
	var sum uint32
	if _, err := fmt.Sscanf(string(head), "chronik-store %d %x", &version, &sum); err != nil {
		return nil, fmt.Errorf("byte 0: not a store.id")
	}
	if err := codec.CheckVersion(version, outsideVersion); err != nil && version != 1 {
		return nil, fmt.Errorf("format %w", err)
	}
	body = bytes.TrimSuffix(body, []byte("\n"))
	if got := crc.Sum(body); got != sum {
		return nil, fmt.Errorf("byte %d: checksum %08x, want %08x", len(head)+1, got, sum)
	}
	c := &content{}
	if err := codec.UnmarshalJSON(body, c); err != nil {
		return nil, err
	}
	if err := c.check(); err != nil {
		return nil, err
	}
	return c, nil
}

// replace writes c durably as the new content.
func (s *DataDir) replace(c content) error {
	b, err := encode(c)
	if err != nil {
		return err
	}
	name := path.Join(s.dir, fileName)
	invariant.Point("identity.store.write")
	if err := writeWithCopy(s.fs, name, b); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	invariant.Point("identity.store.written")
	if c.Raftlog.Dir == "" {
		return nil
	}
	return s.writeOwner(c, b, c.DirectoryID != s.ID())
}

// change has edit change a copy of the content, writes the copy durably, and only then makes it current. edit returns
// false if there is nothing to change.
func (s *DataDir) change(edit func(c *content) (bool, error)) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	c := s.get()
	changed, err := edit(&c)
	if err != nil || !changed {
		return err
	}
	invariant.Check(c.check() == nil, "store.id would become %+v", c)
	if err := s.replace(c); err != nil {
		return err
	}
	s.mu.Lock()
	s.c = c
	s.mu.Unlock()
	return nil
}

func (s *DataDir) get() content {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.c
}

// ID returns the data directory's id.
func (s *DataDir) ID() ident.DirectoryID { return s.get().DirectoryID }

// Boot returns the boot counter, which each open raises.
func (s *DataDir) Boot() uint64 { return s.get().Boot }

// Run returns this open's random id. It is never 0.
func (s *DataDir) Run() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.run
}

// State returns the data directory's state.
func (s *DataDir) State() State { return s.get().State }

// Blank reports whether the data directory belongs to no cluster yet.
func (s *DataDir) Blank() bool { return s.get().State == Blank }

// JoinOnly reports whether the data directory must join and may not found a cluster.
func (s *DataDir) JoinOnly() bool { return s.get().JoinOnly }

// FormattedForNewCluster reports whether Format has permitted a founding, and the node is no member yet.
func (s *DataDir) FormattedForNewCluster() bool { return s.get().NewCluster }

// ClusterID returns the cluster's id, "" if none is known.
func (s *DataDir) ClusterID() string { return s.get().Cluster }

// Genesis returns the genesis that the data directory is prepared with or was a founder
// of, nil if it joined or is blank. It must not be modified.
func (s *DataDir) Genesis() *Genesis { return s.get().Genesis }

// Founded reports whether SetFounded was called since the data directory became a founder.
func (s *DataDir) Founded() bool { return s.get().Founded }

// SetFounded records durably that the founder's metadata replica exists. If the replica is missing later, it was lost
// or retired, and must not be created again with its old id.
func (s *DataDir) SetFounded() error {
	return s.change(func(c *content) (bool, error) {
		if c.State != Member || c.Genesis == nil {
			return false, fmt.Errorf("%w: store %s is %s and founded nothing", ErrRefused, c.DirectoryID, c.State)
		}
		changed := !c.Founded
		c.Founded = true
		return changed, nil
	})
}

// Prepare makes g, durably, the genesis that this data directory agrees to. A data directory agrees to one genesis at a
// time. It accepts another only from the same proposer and of a later round: a proposer commits only the last one that
// it made, so the older one is void.
func (s *DataDir) Prepare(g *Genesis) error {
	return s.change(func(c *content) (bool, error) {
		refuse := func(format string, args ...any) (bool, error) {
			return false, fmt.Errorf("%w: store %s of node %d "+format,
				append([]any{ErrRefused, c.DirectoryID, c.Node}, args...)...)
		}
		if err := g.check(c.Node, c.DirectoryID); err != nil {
			return false, fmt.Errorf("%w: %w", ErrRefused, err)
		}
		switch {
		case c.JoinOnly:
			return refuse("was in a cluster before and may only join")
		case c.State == Member:
			return refuse("is a member of cluster %s", c.Cluster)
		case c.State == Prepared && c.Genesis.Equal(g):
			return false, nil
		case c.State == Prepared && c.Genesis.Proposer != g.Proposer:
			return refuse("has agreed to the genesis of store %s", c.Genesis.Proposer)
		case c.State == Prepared && c.Genesis.Round >= g.Round:
			return refuse("has agreed to a later genesis of the same proposer")
		}
		c.State, c.Genesis = Prepared, g
		return true, nil
	})
}

// Unprepare takes the agreement back. Decide knows when that is safe.
func (s *DataDir) Unprepare() error {
	return s.change(func(c *content) (bool, error) {
		if c.State != Prepared {
			return false, nil
		}
		c.State, c.Genesis = Blank, nil
		return true, nil
	})
}

// Commit makes a prepared data directory a member of its genesis' cluster.
func (s *DataDir) Commit() error { return s.commit("") }

// CommitTo is Commit if the genesis is that of cluster. A different genesis that was prepared in the meantime is not
// committed.
func (s *DataDir) CommitTo(cluster string) error {
	if cluster == "" {
		return fmt.Errorf("%w: no cluster named", ErrRefused)
	}
	return s.commit(cluster)
}

func (s *DataDir) commit(cluster string) error {
	return s.change(func(c *content) (bool, error) {
		switch {
		case c.State == Member && (cluster == "" || c.Cluster == cluster):
			return false, nil
		case c.State != Prepared:
			return false, fmt.Errorf("%w: store %s is %s: nothing to commit", ErrRefused, c.DirectoryID, c.State)
		case cluster != "" && c.Genesis.ClusterID != cluster:
			return false, fmt.Errorf("%w: store %s has agreed to cluster %s, not to %s", ErrRefused, c.DirectoryID,
				c.Genesis.ClusterID, cluster)
		}
		c.State, c.Cluster, c.NewCluster = Member, c.Genesis.ClusterID, false
		return true, nil
	})
}

// Join makes a blank data directory a member of a running cluster.
func (s *DataDir) Join(cluster string) error {
	return s.change(func(c *content) (bool, error) {
		switch {
		case cluster == "":
			return false, fmt.Errorf("%w: no cluster named", ErrRefused)
		case c.Cluster != "" && c.Cluster != cluster:
			return false, fmt.Errorf("%w: store %s belongs to cluster %s, not to %s", ErrRefused,
				c.DirectoryID, c.Cluster,
				cluster)
		case c.State == Member:
			return false, nil
		case c.State == Prepared:
			return false, fmt.Errorf("%w: store %s has agreed to found cluster %s and cannot join another", ErrRefused,
				c.DirectoryID, c.Genesis.ClusterID)
		}
		c.State, c.Cluster, c.NewCluster = Member, cluster, false
		return true, nil
	})
}

// Renew gives the directory a new directory id, because its data is a copy or has lost its log. The old files may only
// be reused as sources of bytes. The data directory must join its cluster again. Only a prepared data directory, which
// never was in a cluster, may still found one, as if its directory were empty.
func (s *DataDir) Renew() error {
	err := s.change(func(c *content) (bool, error) {
		c.renew()
		c.Boot++
		return true, nil
	})
	if err == nil {
		s.mu.Lock()
		s.run = randomRun()
		s.mu.Unlock()
	}
	return err
}

// renew makes c the content of a new identity that was never opened.
func (c *content) renew() {
	*c = content{
		Node: c.Node, DirectoryID: ident.NewDirectoryID(), State: Blank, Cluster: c.Cluster,
		JoinOnly: c.JoinOnly || c.State != Prepared, Raftlog: logPlace{Dir: c.Raftlog.Dir, Mount: c.Raftlog.Mount},
	}
}

// Close unlocks the directory. With raftlog.dir it first raises the boot counter, so that the next start notices a copy
// of one disk from this run (rule L2).
func (s *DataDir) Close() error {
	err := s.change(func(c *content) (bool, error) {
		c.Boot++
		return c.Raftlog.Dir != "", nil
	})
	if err == nil {
		err = s.confirmLog()
	}
	return errors.Join(err, s.unlock())
}
