package raftgroup

import (
	"path"
	"strconv"
	"sync"
	"sync/atomic"

	"chronik/internal/base/vfs"
)

// directories makes replicas' directories durable with few syncs.
type directories struct {
	// made counts the directories that were made, synced those that existed at the last sync of Options.Dir.
	made   atomic.Uint64
	mu     sync.Mutex // guards synced
	synced uint64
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
// writes a checkpoint or a mark, or stages a snapshot, calls it first. So it was called wherever there is a checkpoint,
// and after a power loss the checkpoint exists whenever the log was trimmed behind it.
func (r *shared) anchor() error {
	if r.anchored.Load() {
		return nil
	}
	fs, d := r.h.opt.FS, &r.h.dirs
	if err := vfs.SyncDir(fs, r.base); err != nil {
		return err
	}
	d.mu.Lock() // one sync serves all that wait here
	defer d.mu.Unlock()
	if d.synced < r.made {
		made := d.made.Load()
		if err := vfs.SyncDir(fs, r.h.opt.Dir); err != nil {
			return err
		}
		d.synced = made
	}
	r.anchored.Store(true)
	return nil
}
