package raftgroup

import (
	"path"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// directories makes replicas' directories durable with few syncs.
type directories struct {
	// made counts the directories that were made, synced those that existed at the last sync of Options.Dir.
	made   atomic.Uint64
	mu     sync.Mutex // guards synced
	synced uint64
	// names are those in Options.Dir when a snapshot first looked for donors, sorted. listing guards them.
	listing sync.Mutex
	names   []string
}

// directory is where a replica keeps its generations.
type directory struct {
	base string
	// bg is held while a background job writes into base.
	bg sync.Mutex
	// made is the value of directories.made when this directory was made. anchored: see anchor.
	made     uint64
	anchored atomic.Bool
	// sharesFiles: the node has another replica of the group. A transfer may have linked a file of one for the other.
	sharesFiles atomic.Bool
	// earlier are the replicas of the group that the node had when it opened this one.
	earlier []*shared
}

func (h *engine) baseOf(s Spec) string { return path.Join(h.opt.Dir, dirName(s)) }

// dirName is the replica's directory below Options.Dir.
func dirName(s Spec) string {
	return s.Key + "." + strconv.FormatUint(uint64(s.Replica), 10)
}

// anchor makes the first generation's directory and those above it durable. No other step does: without a checkpoint
// everything is in the raftlog, and a topic of a thousand partitions would wait for two thousand syncs. Every job that
// writes a checkpoint or a mark, or fetches a snapshot, calls it first. A batch makes the same syncs itself.
// So after a power loss the checkpoint exists whenever the log was trimmed behind it.
func (r *shared) anchor() error {
	if r.anchored.Load() {
		return nil
	}
	if err := vfs.SyncDir(r.h.opt.FS, r.base); err != nil {
		return err
	}
	if err := r.anchorBase(); err != nil {
		return err
	}
	r.anchored.Store(true)
	return nil
}

// anchorBase makes the name of the replica's directory durable.
func (r *shared) anchorBase() error {
	d := &r.h.dirs
	d.mu.Lock() // one sync serves all that wait here
	defer d.mu.Unlock()
	if d.synced < r.made {
		made := d.made.Load()
		if err := vfs.SyncDir(r.h.opt.FS, r.h.opt.Dir); err != nil {
			return err
		}
		d.synced = made
	}
	return nil
}

// donors returns the generations of the group's other replicas on this disk. Options.Dir is listed only once, because
// each later directory belongs to a replica that this process has opened.
func (r *shared) donors() []string {
	o := &r.h.opt
	names, err := r.h.dirs.list(o)
	var dirs []string
	if err == nil {
		dirs, err = checkpoint.Donors(o.FS, o.Dir, names, r.spec.Key, r.spec.Replica)
	}
	if err != nil {
		r.log.Warn("no donor directories", "err", err)
	}
	for _, other := range r.earlier {
		if dir := checkpoint.GenDir(other.base, other.liveGen.Load()); !slices.Contains(dirs, dir) {
			dirs = slices.Insert(dirs, 0, dir)
		}
	}
	return dirs
}

func (d *directories) list(o *Options) ([]string, error) {
	d.listing.Lock()
	defer d.listing.Unlock()
	if d.names == nil {
		names, err := vfs.List(o.FS, o.Dir)
		if err != nil {
			return nil, err
		}
		d.names = names
	}
	return d.names, nil
}

// keepsFirstGeneration reports whether the only generation before the live one is the empty directory with which the
// replica joined its group. On a node with many replicas that one stays: to free its block can take a disk longer than
// a small snapshot does.
func (r *shared) keepsFirstGeneration(live uint64) bool {
	if live != firstGeneration+1 || len(r.spec.Members) > 0 {
		return false
	}
	names, err := r.h.opt.FS.List(checkpoint.GenDir(r.base, firstGeneration))
	return err == nil && len(names) == 0
}
