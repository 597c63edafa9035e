package checkpoint

import (
	"path"
	"strconv"
	"sync"
	"sync/atomic"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// Root is the directory that holds one directory for each replica of a node. It makes their names durable with few
// syncs, and is safe for concurrent use.
type Root struct {
	fs   vfs.FS
	path string

	// created counts the directories that were made, synced those that existed at the last sync of the root.
	created atomic.Uint64
	syncMu  sync.Mutex // guards synced
	synced  uint64

	// names are those in the root when a snapshot first looked for donors, sorted.
	namesMu sync.Mutex
	names   []string
}

// NewRoot returns the root at a path. It does no I/O.
func NewRoot(fs vfs.FS, path string) *Root { return &Root{fs: fs, path: path} }

// ReplicaName is the name of a replica's directory in the root.
func ReplicaName(groupKey string, id ident.ReplicaID) string {
	return groupKey + "." + strconv.FormatUint(uint64(id), 10)
}

// ReplicaDir is where a replica keeps its generations. It is safe for concurrent use once the replica is open.
type ReplicaDir struct {
	root     *Root
	groupKey string
	id       ident.ReplicaID
	path     string

	live atomic.Uint64
	// writing is held while a background job writes into the directory.
	writing sync.Mutex
	// created is the value of Root.created when this directory was made or found. It is 0 before.
	created  atomic.Uint64
	anchored atomic.Bool
}

// Replica returns the directory of a replica. It does no I/O.
func (r *Root) Replica(groupKey string, id ident.ReplicaID) *ReplicaDir {
	return &ReplicaDir{root: r, groupKey: groupKey, id: id, path: path.Join(r.path, ReplicaName(groupKey, id))}
}

// Path returns the base of the generations.
func (d *ReplicaDir) Path() string { return d.path }

// Live returns the live generation.
func (d *ReplicaDir) Live() uint64 { return d.live.Load() }

// SetLive records the generation that the raftlog names.
func (d *ReplicaDir) SetLive(generation uint64) { d.live.Store(generation) }

// LivePath returns the directory of the live generation.
func (d *ReplicaDir) LivePath() string { return GenDir(d.path, d.Live()) }

// Exclusively runs a background job that writes into the directory, while no other such job runs.
func (d *ReplicaDir) Exclusively(job func()) {
	d.writing.Lock()
	defer d.writing.Unlock()
	job()
}

// NoteFound records, while the replica is opened, that the directory exists and may not be durable.
func (d *ReplicaDir) NoteFound() { d.created.Store(d.root.created.Add(1)) }

// NoteAnchored records that the live generation has a checkpoint, and so is durable.
func (d *ReplicaDir) NoteAnchored() { d.anchored.Store(true) }

// Anchor makes the first generation's directory and those above it exist and durable. No other step does: without a
// checkpoint everything is in the raftlog, and a topic of a thousand partitions would wait for two thousand syncs. A
// replica without files has no directory at all. Every job that writes a checkpoint, a mark or a prepared file calls it
// first. So after a power loss the checkpoint exists whenever the log was trimmed behind it.
func (d *ReplicaDir) Anchor() error {
	if d.anchored.Load() {
		return nil
	}

	if err := d.root.fs.MkdirAll(GenDir(d.path, FirstGeneration), vfs.DirMode); err != nil {
		return err
	}
	if err := vfs.SyncDir(d.root.fs, d.path); err != nil {
		return err
	}
	if err := d.AnchorName(); err != nil {
		return err
	}

	d.anchored.Store(true)
	return nil
}

// Make makes the directory, but not durable. If many replicas do that before AnchorName, one sync serves them all.
func (d *ReplicaDir) Make() error {
	if d.anchored.Load() || d.created.Load() != 0 {
		return nil
	}
	if err := d.root.fs.MkdirAll(d.path, vfs.DirMode); err != nil {
		return err
	}
	d.created.CompareAndSwap(0, d.root.created.Add(1))
	return nil
}

// AnchorName makes the directory exist, and its name durable. That is enough for a snapshot, which syncs the directory.
func (d *ReplicaDir) AnchorName() error {
	if err := d.Make(); err != nil {
		return err
	}

	r := d.root
	r.syncMu.Lock() // one sync serves all that wait here
	defer r.syncMu.Unlock()
	if r.synced >= d.created.Load() {
		return nil
	}

	// The count is read first, because the sync may miss a directory that is made meanwhile.
	created := r.created.Load()
	if err := vfs.SyncDir(r.fs, r.path); err != nil {
		return err
	}
	r.synced = created
	return nil
}

// Donors returns the generations of the group's other replicas that earlier processes have left. The root is listed
// only once, because each later directory belongs to a replica that this process has opened.
func (d *ReplicaDir) Donors() ([]string, error) {
	names, err := d.root.listOnce()
	if err != nil {
		return nil, err
	}
	return Donors(d.root.fs, d.root.path, names, d.groupKey, d.id)
}

func (r *Root) listOnce() ([]string, error) {
	r.namesMu.Lock()
	defer r.namesMu.Unlock()
	if r.names == nil {
		names, err := vfs.List(r.fs, r.path)
		if err != nil {
			return nil, err
		}
		r.names = names
	}
	return r.names, nil
}
