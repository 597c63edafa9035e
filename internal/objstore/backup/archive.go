package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/objstore/cleaner"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// groups is the node as the Scheduler sees it.
type groups struct{ *Service }

var _ scheduler.RaftGroups = groups{}

// Led implements scheduler.RaftGroups.
func (a groups) Led() []scheduler.Led {
	var out []scheduler.Led
	for _, r := range a.opt.Host.Replicas() {
		if !r.IsLeader() {
			continue
		}
		if l := ledOf(r); l.Term != 0 {
			out = append(out, l)
		}
	}
	return out
}

// LedMetadata implements scheduler.RaftGroups.
func (a groups) LedMetadata() (scheduler.Led, bool) {
	r := a.opt.Host.Replica(ident.MetaRaftGroup)
	if r == nil || !r.IsLeader() {
		return scheduler.Led{}, false
	}
	l := ledOf(r)
	return l, l.Term != 0
}

// ledOf describes a replica that leads. The term is 0 if its status shows no leader that serves.
func ledOf(r *raftgroup.Replica) scheduler.Led {
	st := r.Status()
	l := scheduler.Led{
		RaftGroup: st.Group, Kind: st.Kind, Name: st.Name, Applied: st.AppliedIndex, Checkpoint: st.CheckpointIndex,
	}
	if st.Serving {
		l.Term = st.Term
	}
	return l
}

// Nodes implements scheduler.RaftGroups.
func (a groups) Nodes() map[ident.NodeID]bool {
	nodes := map[ident.NodeID]bool{}
	for _, n := range a.opt.Metadata.Image().Brokers() {
		nodes[n.Node] = n.Node == a.opt.Node || a.opt.Transport.Connected(n.Node)
	}
	return nodes
}

// Count implements scheduler.RaftGroups.
func (a groups) Count() (int, int) {
	img := a.opt.Metadata.Image()
	return img.RaftGroupCount(), len(img.Brokers())
}

// DiskShort implements scheduler.RaftGroups.
func (a groups) DiskShort() bool { return a.opt.DiskShort() }

// Topic implements scheduler.RaftGroups.
func (a groups) Topic(l scheduler.Led) *layout.Topic {
	t, _ := a.opt.Metadata.Image().TopicOf(l.RaftGroup)
	if t == nil {
		return nil
	}
	return &layout.Topic{ID: t.ID.String(), Name: t.Name, Partitions: int32(len(t.Partitions)), Configs: t.Configs}
}

// leader returns the replica if it serves in the term of l.
func (a groups) leader(l scheduler.Led) (*raftgroup.Replica, error) {
	r := a.opt.Host.Replica(l.RaftGroup)
	if r == nil || !r.IsLeader() || r.Status().Term != l.Term {
		return nil, fmt.Errorf("%s: %w", l.Name, scheduler.ErrNotLed)
	}
	return r, nil
}

// Confirm implements scheduler.RaftGroups.
func (a groups) Confirm(ctx context.Context, l scheduler.Led) error {
	if r := a.opt.Host.Replica(l.RaftGroup); r != nil && r.LeadsIdleGroup(l.Term) {
		return nil
	}
	_, err := a.askMajority(ctx, l)
	return err
}

// askMajority returns the replica after a majority has confirmed that it leads in the term of l.
func (a groups) askMajority(ctx context.Context, l scheduler.Led) (*raftgroup.Replica, error) {
	r, err := a.leader(l)
	if err != nil {
		return nil, err
	}
	done := make(chan error, 1)
	r.ReadIndex(time.Time{}, func(_ ident.Index, err error) { done <- err })
	select {
	case err = <-done:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %w", l.Name, scheduler.ErrNotLed, err)
	}
	return a.leader(l) // a follower gets an answer, too
}

// applyWithin is the time for which a cleaning pass waits until the leader's entries are applied.
const applyWithin = 10 * time.Second

// RemoteState implements scheduler.RaftGroups.
func (a groups) RemoteState(ctx context.Context, l scheduler.Led) (cleaner.RemoteState, error) {
	r, err := a.askMajority(ctx, l)
	if err != nil || l.Kind != ident.KindPartition {
		return cleaner.RemoteState{}, err
	}
	// Followers with full disks confirm the leader but store no entries, so an old entry may still name a folder.
	last, began := r.Status().LastIndex, time.Now()
	for r.Status().AppliedIndex < last {
		if time.Since(began) > applyWithin || !task.Sleep(ctx, 10*time.Millisecond) {
			return cleaner.RemoteState{}, fmt.Errorf("%s: entry %d is not applied", l.Name, last)
		}
	}
	p := a.opt.Partitions.OfReplica(l.RaftGroup, r.ID())
	if p == nil {
		return cleaner.RemoteState{}, fmt.Errorf("%s: %w", l.Name, scheduler.ErrNotLed)
	}
	hasHadRecords, segments := p.HighWatermark() > 0, p.Segments()
	st := cleaner.RemoteState{Folders: foldersOf(segments), Index: r.Status().LastIndex, HasHadRecords: hasHadRecords}
	if len(segments) > 0 {
		st.FirstOffset = segments[0].BaseOffset
	}
	_, err = a.leader(l) // a replica that has ended meanwhile may have shown no segments
	return st, err
}

// RemoteFolders implements scheduler.RaftGroups.
func (groups) RemoteFolders(blob []byte) ([]string, error) {
	st, err := partition.ReadState(blob)
	return foldersOf(st.Segments), err
}

func foldersOf(segments []segment.Info) (folders []string) {
	for _, s := range segments {
		if s.IsRemote() {
			folders = append(folders, s.FolderName())
		}
	}
	return folders
}

// Capture implements scheduler.RaftGroups.
func (a groups) Capture(l scheduler.Led, done func(scheduler.Capture, error)) {
	r := a.opt.Host.Replica(l.RaftGroup)
	if r == nil {
		done(nil, fmt.Errorf("%s: %w", l.Name, scheduler.ErrNotLed))
		return
	}
	r.Capture(func(c *raftgroup.Captured, err error) {
		if err != nil {
			done(nil, fmt.Errorf("%s: %w: %w", l.Name, scheduler.ErrNotLed, err))
			return
		}
		done(&capture{Captured: c, b: a.Service, r: r, incomplete: r.IsIncomplete()}, nil)
	})
}

// capture implements scheduler.Capture.
type capture struct {
	*raftgroup.Captured
	b *Service
	r *raftgroup.Replica
	// incomplete: the replica had missing segments at the capture. One that retention drops never gets a file.
	incomplete bool
	// file has the checkpoint after Open.
	file []byte
	// segments checks the data files, which only partitions have. open is the last one read, and name its name.
	segments *partition.CheckedFiles
	open     *segment.CheckedFile
	name     string
}

// Open implements scheduler.Capture.
func (c *capture) Open(at time.Time) (layout.Info, []checkpoint.DataFile, error) {
	spec := c.r.Spec()
	info := layout.Info{
		Name: spec.Name, Topic: spec.Topic, Partition: spec.Partition, Kind: spec.Kind, Key: spec.Key,
		LogStartOffset: -1, NextOffset: -1,
	}
	if c.incomplete { // rule V6
		return info, nil, fmt.Errorf("%s: %w", spec.Name, partition.ErrMissing)
	}

	var blob bytes.Buffer
	copyTo := io.Discard
	if spec.Kind == ident.KindPartition {
		p := c.b.opt.Metadata.Image().Partition(spec.Group)
		if p == nil { // its topic was deleted, and a backup without the topic's id would hide the older ones
			return info, nil, fmt.Errorf("%s: %w", spec.Name, scheduler.ErrNotLed)
		}
		info.TopicID, copyTo = p.TopicID.String(), &blob
	}
	ck, file, err := c.Encode(at, copyTo)
	if err == nil && spec.Kind == ident.KindPartition {
		info.LogStartOffset, info.NextOffset, err = partition.Offsets(blob.Bytes())
	}
	if err == nil && spec.Kind == ident.KindPartition {
		c.segments, err = partition.NewCheckedFiles(blob.Bytes(), c.b.opt.Partitions.OfReplica(spec.Group, c.r.ID()))
	}
	if err != nil {
		return info, nil, fromCaptured(err)
	}
	c.file, info.Index, info.Term = file, ck.Point.Index, ck.Point.Term
	return info, append([]checkpoint.DataFile{{Name: checkpoint.FileName, Size: int64(len(file))}}, ck.Files...), nil
}

// ReadPinned implements layout.Pinned.
func (c *capture) ReadPinned(ctx context.Context, file string, p []byte, off int64) error {
	if file == checkpoint.FileName {
		copy(p, c.file[off:])
	} else if err := c.readSegment(file, p, off); err != nil {
		return fromCaptured(err)
	}
	return c.b.opt.Server.Pace(ctx, len(p))
}

// readSegment reads only batches that pass their checks, and reports others to the replica (rule D1).
func (c *capture) readSegment(name string, p []byte, off int64) error {
	if name != c.name {
		f, err := c.segments.Open(name, capturedFile{c.Captured, name})
		if err != nil {
			return err
		}
		c.open, c.name = f, name
	}
	err := c.open.Fill(p, off)
	if errors.Is(err, segment.ErrCorrupt) || errors.Is(err, segment.ErrUnreadable) {
		c.r.ReportCorruption(fmt.Errorf("%w: %w", raftgroup.ErrCorrupt, err))
		return fmt.Errorf("%w: %w", layout.ErrReplicaCorrupt, err)
	}
	return err
}

// capturedFile is a data file of a capture.
type capturedFile struct {
	of   *raftgroup.Captured
	name string
}

// ReadAt implements io.ReaderAt.
func (f capturedFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.of.ReadAt(f.name, p, off); err != nil {
		return 0, err
	}
	return len(p), nil
}

func fromCaptured(err error) error {
	if errors.Is(err, raftgroup.ErrReleased) {
		return layout.ErrReleased
	}
	return err
}
