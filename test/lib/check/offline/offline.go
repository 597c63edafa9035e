// Package offline reads a node's disk as a starting node would, but without a node.
// Tests use it to see the durable contents of a disk at some instant.
package offline

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"path"
	"slices"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// ErrNotMember reports that the disk belongs to no cluster: store.id is lost, or was never written.
var ErrNotMember = errors.New("not a member of a cluster")

// Position is the partition and offset of a record.
type Position struct {
	Partition int32
	Offset    int64
}

// Holding is the durable part of a topic on a node's disk.
type Holding struct {
	Records map[Position]string
	// Incomplete has the partitions with missing segments.
	Incomplete map[int32]bool
	// Checkpointed has the offset at which each partition's checkpoint ends. Later records are in the Raft log.
	Checkpointed map[int32]int64
	// Lost holds the reasons why a replica or the whole disk counts as empty.
	Lost []error
}

// Options describe the disk.
type Options struct {
	Node  ident.NodeID
	Dir   string // the data directory
	Topic string
	// LogDir is the setting raftlog.dir.
	LogDir string
	// FileBytes and MaxBytes are the raftlog's settings.
	FileBytes, MaxBytes int64
	// Store has the remote segments. It may be nil if the topic has none.
	Store bucket.Bucket
}

// Read reads a disk. It changes mem, which must be a clone for it alone.
func Read(mem *vfs.MemFS, opt Options) (h Holding) {
	h.Records, h.Incomplete, h.Checkpointed = map[Position]string{}, map[int32]bool{}, map[int32]int64{}
	fail := func(err error) Holding { h.Lost = append(h.Lost, fmt.Errorf("node %d: %w", opt.Node, err)); return h }
	st, err := identity.OpenDataDir(mem, opt.Dir, opt.LogDir, opt.Node)
	if err != nil {
		return fail(err)
	}
	defer func() { _ = st.Close() }() // the disk is a clone
	if st.State() != identity.Member {
		return fail(fmt.Errorf("%w: the store is %s", ErrNotMember, st.State()))
	}
	log, err := raftlog.Open(raftlog.Options{
		FS:          mem,
		Dir:         st.LogDir(),
		Root:        opt.Dir,
		DirectoryID: st.ID(),
		FileBytes:   opt.FileBytes,
		MaxBytes:    opt.MaxBytes,
		Logger:      slog.New(slog.DiscardHandler),
	})
	if err != nil {
		return fail(err)
	}
	defer func() { _ = log.Close() }() // the disk is a clone
	bad := map[ident.ReplicaID]error{}
	for _, q := range log.Recovery().Quarantined {
		bad[q.Replica] = q.Err
	}
	for _, c := range log.Creations() {
		if c.Info == nil {
			continue // the record is corrupt, and its identity is unknown
		}
		var spec raftgroup.Spec
		if err := json.Unmarshal(c.Info, &spec); err != nil {
			return fail(err)
		}
		if spec.Topic != opt.Topic {
			continue
		}
		err := bad[c.Replica]
		if err == nil {
			r := &replica{spec: spec, cluster: st.ClusterID(), store: opt.Store, into: h.Records}
			err = r.read(mem, opt.Dir, log.Replica(c.Replica), c)
			h.Incomplete[spec.Partition] = h.Incomplete[spec.Partition] || r.incomplete
			h.Checkpointed[spec.Partition] = max(h.Checkpointed[spec.Partition], r.checkpointed)
		}
		if err != nil {
			fail(fmt.Errorf("%s: %w", spec.Name, err))
		}
	}
	return h
}

// replica collects the records of a replica.
type replica struct {
	spec    raftgroup.Spec
	cluster string
	store   bucket.Bucket
	into    map[Position]string

	incomplete   bool
	checkpointed int64
}

// read adds the records in the checkpoint's segments, and those in the entries of the log after the checkpoint.
func (r *replica) read(mem *vfs.MemFS, data string, v *raftlog.View, c raftlog.Creation) error {
	spec := r.spec
	dir := checkpoint.GenDir(raftgroup.ReplicaDir(path.Join(data, "replicas"), spec), raftgroup.LiveGeneration(v))
	state, err := raftgroup.ReadState(mem, dir, v)
	if err != nil {
		return err
	}
	if state == nil {
		state = &raftgroup.StoredState{}
	}
	ck, blob, at := state.Checkpoint, state.Blob, max(c.First, state.Point.Index)
	first, last := v.FirstIndex(), v.LastIndex()
	if at+1 < first {
		return fmt.Errorf("the log begins at %d, the checkpoint is at %d", first, at)
	}
	if commit := v.HardState().Commit; max(commit, at) > max(last, first-1) {
		return fmt.Errorf("the log ends at %d, committed is %d, the checkpoint is at %d", last, commit, at)
	}
	files := make([]raftgroup.CaptureFile, 0, len(ck.Files))
	for _, f := range ck.Files {
		files = append(files, raftgroup.CaptureFile{Name: f.Name, Size: f.Size})
	}
	// All entries must be readable, also those before the checkpoint. The Opener knows no log, so it removes the files
	// to which they refer.
	entries, err := v.Entries(first, last+1, math.MaxInt64)
	if err != nil {
		return err
	}
	entries = entries[min(int(at+1-first), len(entries)):]
	sm, err := partition.Opener{Handles: segment.NewHandles(0)}.Open(mem, dir, blob, files)
	if err != nil {
		return err
	}
	defer func() { _ = sm.Close() }() // the disk is a clone
	_, r.checkpointed = sm.(*partition.StateMachine).Offsets()
	if err := applyRest(sm, entries, namePart(mem, path.Dir(dir))); err != nil {
		return err
	}
	capt, err := sm.Capture()
	if err != nil {
		return err
	}
	defer capt.Release()
	missing := sm.(raftgroup.Backfilled).MissingFiles()
	r.incomplete = len(missing) > 0
	return errors.Join(r.readRemote(capt), r.readFiles(mem, dir, capt, missing),
		r.readHeads(sm.(*partition.StateMachine), capt, missing))
}

// readHeads adds the records that the disk has at the beginning of missing segments.
func (r *replica) readHeads(sm *partition.StateMachine, capt raftgroup.Capture, missing []string) error {
	for _, cf := range capt.Files() {
		if !slices.Contains(missing, cf.Name) {
			continue
		}
		b := make([]byte, cf.Size)
		n, err := sm.ReadFile(cf.Name, b, 0)
		if err = errors.Join(err, r.add(b[:n])); err != nil {
			return fmt.Errorf("the head of %s: %w", cf.Name, err)
		}
	}
	return nil
}

// normalEntry is raft's EntryType of the entries for state machines.
const normalEntry = 0

// applyRest applies the log from the checkpoint to its end. Acknowledged entries come
// before all others, so their offsets are right. An entry whose file is not on the disk is left out: no record depends
// on it. find looks for the file under another name.
func applyRest(sm raftgroup.StateMachine, entries []raftlog.Entry, find func(raftgroup.PreparedFile) bool) error {
	var apply []raftgroup.Entry
	for _, e := range entries {
		if e.Type == normalEntry && len(e.Data) > 0 {
			apply = append(apply, raftgroup.Entry{Index: e.Index, Term: e.Term, Data: e.Data})
		}
	}
	separate, _ := sm.(raftgroup.Separator)
	alone := func(i int) bool { return separate != nil && separate.Alone(apply[i].Data) }
	for len(apply) > 0 {
		n := 1
		for n < len(apply) && !alone(n-1) && !alone(n) {
			n++
		}
		_, err := sm.Apply(apply[:n])
		var missing *raftgroup.MissingFile
		if errors.As(err, &missing) {
			if find(missing.File) {
				continue
			}
			err = nil
		}
		if err != nil {
			return err
		}
		apply = apply[n:]
	}
	return nil
}

// namePart gives a prepared file, which a start has renamed until it is hashed, its name again. A shorter part is a
// fetch that has not ended.
func namePart(mem *vfs.MemFS, base string) func(raftgroup.PreparedFile) bool {
	return func(f raftgroup.PreparedFile) bool {
		name := path.Join(checkpoint.PreparedDir(base), f.Name)
		st, err := mem.Stat(name + checkpoint.PartSuffix)
		return err == nil && st.Size() >= f.Size && mem.Rename(name+checkpoint.PartSuffix, name) == nil
	}
}

// readFiles adds every record of the state's files. It leaves out missing segments.
func (r *replica) readFiles(fs vfs.FS, dir string, capt raftgroup.Capture, missing []string) error {
	for _, cf := range capt.Files() {
		if slices.Contains(missing, cf.Name) {
			continue
		}
		f, err := fs.Open(path.Join(dir, cf.Name))
		if err != nil {
			return err
		}
		b := make([]byte, cf.Size)
		n, err := f.ReadAt(b, 0)
		_ = f.Close() // read only
		if n < len(b) {
			return fmt.Errorf("%s: %d of %d bytes: %w", cf.Name, n, len(b), errors.Join(err, io.ErrUnexpectedEOF))
		}
		if err := r.add(b); err != nil {
			return fmt.Errorf("%s: %w", cf.Name, err)
		}
	}
	return nil
}

// readRemote adds every record of the state's remote segments.
func (r *replica) readRemote(capt raftgroup.Capture) error {
	if r.store == nil {
		return nil
	}
	var blob bytes.Buffer
	if _, err := capt.WriteTo(&blob); err != nil {
		return err
	}
	state, err := partition.ReadState(blob.Bytes())
	if err != nil {
		return err
	}
	c, err := layout.New(r.store).Cluster(r.cluster)
	if err != nil {
		return err
	}
	for _, i := range state.Segments {
		if !i.IsRemote() {
			break
		}
		ctx, b := context.Background(), make([]byte, i.Size)
		_, err := c.SegmentIndex(ctx, r.spec.Group, i)
		if err = errors.Join(err, c.ReadSegment(ctx, r.spec.Group, i, b, 0)); err == nil {
			err = r.add(b)
		}
		if err != nil {
			return fmt.Errorf("remote segment %s: %w", i.FolderName(), err)
		}
	}
	return nil
}

func (r *replica) add(batches []byte) error {
	return record.ForEach(batches, func(rec record.Record) error {
		r.into[Position{r.spec.Partition, rec.Offset}] = string(rec.Value)
		return nil
	})
}
