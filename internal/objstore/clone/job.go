package clone

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// job is the work on one partition during one leadership.
type job struct {
	opt    *Options
	ctx    context.Context
	cancel context.CancelFunc
	// img is the metadata at the beginning of the job. origin is nil if only the ancestors have segments.
	img    *metadata.Image
	origin *metadata.Origin
	mp     *metadata.Partition
	p      *partition.Partition
	epoch  int32

	reading  sync.Mutex
	manifest *layout.Manifest // of the origin's backup, once it was read

	// The lock of the copier guards the rest.
	listed bool    // left is known
	left   []*item // the newest first
	wanted []*item // of left, in the order in which readers have asked
	busy   int     // copies under way
	rests  time.Time
	// failure is the last error of so many in a row.
	failure  error
	failures int
}

// item is a segment that the folder of a partition lacks.
type item struct {
	segment.Info
	busy, wanted bool
	// lost is set if no source has the segment. It is not tried again before rests.
	lost  error
	rests time.Time
}

// beginTimeout limits the wait for the entry with which a partition begins.
const beginTimeout = 10 * time.Second

// open does step 4 unless it is done, and returns the remote segments that the group's folder lacks.
func (j *job) open() ([]segment.Info, error) {
	if j.p.Awaiting() {
		if err := j.begin(); err != nil {
			return nil, err
		}
	}
	// Only a leader has all remote segments in its state. The listing comes later, so it has all that were offloaded.
	if leads, _ := j.p.Leader(); !leads {
		return nil, partition.ErrNotLeader
	}
	// An upload into the folder that the cluster has just left may still make its segment remote.
	if err := j.opt.Tiers.AwaitUploads(j.ctx, j.mp.RaftGroup); err != nil {
		return nil, err
	}
	remote := layout.RemoteOf(j.p.Segments())
	if len(remote) == 0 {
		return nil, nil
	}
	own, err := j.folder(j.img.Folder())
	if err != nil {
		return nil, err
	}
	return own.MissingSegments(j.ctx, j.mp.RaftGroup, remote)
}

func (j *job) begin() error {
	var blob []byte
	if j.source().Index != 0 {
		from, m, err := j.backup()
		if err == nil {
			blob, err = from.State(j.ctx, m)
		}
		if err != nil {
			return fmt.Errorf("the backup of the source cannot be read: %w", err)
		}
	}
	ctx, cancel := context.WithTimeout(j.ctx, beginTimeout)
	defer cancel()
	if err := j.p.Begin(ctx, blob); !errors.Is(err, partition.ErrBegun) {
		return err
	}
	return nil
}

// source names the backup with which the partition begins. Its Index is 0 if the partition begins empty, as those do
// that were added later.
func (j *job) source() metadata.OriginBackup {
	if s := j.origin.Backup(j.mp.Partition); s != nil {
		return *s
	}
	return metadata.OriginBackup{}
}

// folder returns the folder of a cluster, if this node has the right object store.
func (j *job) folder(cluster string) (*layout.Cluster, error) {
	if j.opt.Bucket == nil {
		return nil, fmt.Errorf("node %d has no object store", j.opt.Node)
	}
	if err := j.opt.Tiers.Usable(); err != nil {
		return nil, err
	}
	return j.opt.folder(cluster)
}

// backup returns the backup that source names.
func (j *job) backup() (from *layout.Cluster, m *layout.Manifest, err error) {
	if from, err = j.folder(j.origin.Cluster); err != nil {
		return nil, nil, err
	}
	j.reading.Lock()
	defer j.reading.Unlock()
	if j.manifest == nil {
		j.manifest, err = from.BackupOf(j.ctx, j.source().RaftGroup, j.source().Index)
	}
	return from, j.manifest, err
}

// copySegment copies a segment from the first source that has it: the origin, or the same group of an ancestor.
func (j *job) copySegment(i segment.Info, parts chan struct{}) error {
	own, err := j.folder(j.img.Folder())
	if err != nil {
		return err
	}
	err = fmt.Errorf("no other folder has it: %w", layout.ErrIncomplete)
	if j.source().Index != 0 {
		err = j.copyFromOrigin(own, i, parts)
	}
	for _, ancestor := range j.img.Tiers.Ancestors {
		if !layout.IsLoss(err) {
			break
		}
		var from *layout.Cluster
		if from, err = j.folder(ancestor); err == nil {
			err = own.CopySegment(j.ctx, j.mp.RaftGroup, i, from, j.mp.RaftGroup, parts)
		}
	}
	return err
}

func (j *job) copyFromOrigin(own *layout.Cluster, i segment.Info, parts chan struct{}) error {
	if i.Folder.Term < int64(j.mp.FirstTerm) { // the folder is from the source, where the segment is remote (rule K2)
		from, err := j.folder(j.origin.Cluster)
		if err != nil {
			return err
		}
		return own.CopySegment(j.ctx, j.mp.RaftGroup, i, from, j.source().RaftGroup, parts)
	}
	from, m, err := j.backup()
	if err != nil {
		return err
	}
	err = own.CopyFile(j.ctx, j.mp.RaftGroup, i, from, m)
	if !layout.IsLoss(err) {
		return err
	}
	// The source may have uploaded these bytes again since. Files only grow, so a later one begins with them.
	newest, other := from.Newest(j.ctx, m.RaftGroup, nil)
	if other != nil || !newest.CreatedAt.After(m.CreatedAt) {
		return cmp.Or(other, err)
	}
	file, other := from.Open(j.ctx, newest, i.Name())
	if other != nil {
		return err
	}
	return own.PutSegment(j.ctx, j.mp.RaftGroup, i, io.LimitReader(file, i.Size))
}

// The methods below need the lock of the copier.

// quietFailures is the number of failures in a row from which on they are reported. A node that has just learned the id
// of the store needs a moment to compare it.
const quietFailures = 4

// note records the outcome of a step. It returns the pause before the next attempt.
func (j *job) note(err error) time.Duration {
	switch {
	case err == nil:
		j.failure, j.failures = nil, 0
	case j.ctx.Err() == nil && !errors.Is(err, partition.ErrNotLeader):
		j.failure, j.failures = err, j.failures+1
		if j.failures == quietFailures {
			j.opt.Log.Warn("the copy of a partition fails and is repeated", "partition", j.mp.Name(), "err", err)
		}
	}
	return task.BackoffAfter(j.failures+1, shortestRetry, longestRetry)
}

// forgetRemoved drops the segments that retention or DeleteRecords have removed.
func (j *job) forgetRemoved() {
	start := j.p.LogStartOffset()
	for len(j.left) > 0 && j.left[len(j.left)-1].NextOffset <= start {
		j.left = j.left[:len(j.left)-1]
	}
}

// want puts a segment before the others. It returns false if the segment is lost.
func (j *job) want(i segment.Info) bool {
	at, found := slices.BinarySearchFunc(j.left, i.BaseOffset, func(it *item, base int64) int {
		return cmp.Compare(base, it.BaseOffset)
	})
	if !found {
		return true // it has just been copied, or the job has just begun
	}
	it := j.left[at]
	if !it.wanted {
		it.wanted, j.wanted = true, append(j.wanted, it)
	}
	return it.lost == nil
}

// next returns the segment that is due, or nil.
func (j *job) next(now time.Time) *item {
	if now.Before(j.rests) || j.ctx.Err() != nil {
		return nil
	}
	j.wanted = slices.DeleteFunc(j.wanted, func(it *item) bool { return !slices.Contains(j.left, it) })
	for _, list := range [][]*item{j.wanted, j.left} {
		for _, it := range list {
			if !it.busy && !now.Before(it.rests) {
				return it
			}
		}
	}
	return nil
}

func (j *job) done() bool { return j.listed && len(j.left) == 0 && len(j.unloaded()) == 0 }

func (j *job) progress() (p api.CloneProgress) {
	p.Begun, _ = j.p.Leader()
	if !j.listed {
		p.LeftBytes = j.p.Stats().RemoteBytes
	}
	if j.failures >= quietFailures && !j.done() {
		p.Problem, _ = stores.Explain(j.failure)
		p.Lost = layout.IsLoss(j.failure)
	}
	for _, it := range slices.Backward(j.left) {
		p.LeftBytes += it.Size
		if it.lost != nil {
			p.Lost = true
			p.Problem = fmt.Sprintf("the object store has lost the source of records before offset %d; the copy ends "+
				"when the objects are back or these records are deleted: %v", it.NextOffset, it.lost)
		}
	}
	p.LeftBytes = max(p.LeftBytes, sizeOf(j.unloaded()))
	return p
}
