package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// This file gives bytes to the backfills and repairs of other nodes. A node says that it lacks them only if 'chronik
// cluster recover' would not find their records on its disk either (rule V11). Otherwise it answers with an error.

var (
	errOnlyInputs = errors.New("this disk has the records as they were before their compaction, and " +
		"'chronik cluster recover' can read them")
	errNotApplied = errors.New("the Raft log on this disk has entries that are not applied yet")
)

// readRequest asks for up to fetch.WindowBytes of a segment file.
type readRequest struct {
	Group ident.RaftGroupID `json:"group"`
	File  string            `json:"file"`
	At    int64             `json:"at"`
}

var (
	methodRead = peers.Method[readRequest, []byte]{Name: "repair.read", Timeout: 10 * time.Second}
	// methodMayHave follows an empty answer to methodRead. It returns why the node may have the records all the same.
	methodMayHave = peers.Method[readRequest, string]{Name: "repair.doubt", Timeout: 10 * time.Second}
)

func (s *Service) serveRead(_ context.Context, req readRequest) ([]byte, error) {
	if req.At < 0 {
		return nil, fmt.Errorf("a read at byte %d", req.At)
	}
	// After an error, this node would not be asked for other batches, which it may be able to read.
	piece := make([]byte, fetch.WindowBytes)
	if n, _ := s.ReadApplied(req.Group, req.File, piece, req.At); n > 0 {
		return piece[:n], nil
	}
	return nil, nil
}

func (s *Service) serveMayHave(_ context.Context, req readRequest) (string, error) {
	if req.At < 0 {
		return "", fmt.Errorf("a read at byte %d", req.At)
	}
	switch n, err := s.ReadApplied(req.Group, req.File, make([]byte, 1), req.At); {
	case n > 0:
		return "it has just got them", nil
	case err != nil && !segment.IsCorruption(err):
		return err.Error(), nil
	}
	return "", nil
}

// ReadApplied is a snapshot.AppliedFunc. It looks at the running replicas of the group, then at the checkpoints of
// the former ones, and then at their Raft logs.
func (s *Service) ReadApplied(g ident.RaftGroupID, name string, buf []byte, off int64) (int, error) {
	var mayHave error
	var ended []raftgroup.Spec
	for r := range s.opt.Host.ReplicasOf(g) {
		sm := runningState(r)
		if sm == nil {
			ended = append(ended, r.Spec())
			continue
		}
		n, err := readRunning(r, sm, name, buf, off)
		if n > 0 {
			return n, nil
		}
		mayHave = cmp.Or(mayHave, err)
	}

	p := s.opt.Metadata.Image().Partition(g)
	if p == nil || p.Kind != ident.KindPartition {
		return 0, fmt.Errorf("this node knows no partition with Raft group %d", g)
	}
	n, err := s.readCheckpoints(p, name, buf, off)
	if n > 0 {
		return n, nil
	}
	mayHave = cmp.Or(err, mayHave)

	if n, err = s.readFormer(p, ended, name, buf, off); n > 0 {
		return n, nil
	}
	return 0, cmp.Or(err, mayHave)
}

// CheckSent is a snapshot.CheckFunc.
func (s *Service) CheckSent(g ident.RaftGroupID, name string, buf []byte, off int64) error {
	r := s.opt.Host.Replica(g)
	sm := runningState(r)
	if sm == nil {
		return nil
	}
	err := sm.ClearForeign(name, buf, off)
	if err != nil {
		r.ReportCorruption(err)
	}
	return err
}

// runningState returns nil unless r is a replica of a partition that applies entries.
func runningState(r *raftgroup.Replica) *partition.StateMachine {
	if r == nil || r.Status().State.Ended() {
		return nil
	}
	sm, _ := r.StateMachine().(*partition.StateMachine)
	return sm
}

func readRunning(r *raftgroup.Replica, sm *partition.StateMachine, name string, buf []byte, off int64) (int, error) {
	st := r.Status() // before the read, because Apply goes on
	n, err := sm.ReadFile(name, buf, off)
	if segment.IsCorruption(err) {
		r.ReportCorruption(err)
	}
	if n > 0 || err != nil {
		return n, err
	}

	_, next := sm.Offsets()
	switch held := (fileSizes{}).with(sm.HeldFiles()); {
	case held.inputOf(name) != "":
		return 0, errOnlyInputs
	case st.AppliedIndex < st.LastIndex && held.endsBefore(name, next):
		return 0, errNotApplied
	}
	return 0, nil
}

// readCheckpoints reads from the checkpoints of former replicas, which name only applied bytes (rule V8).
func (s *Service) readCheckpoints(p *metadata.Partition, name string, buf []byte, off int64) (int, error) {
	dirs, mayHave := s.opt.Host.FormerDirs(p.RaftGroup, p.Key())
	for _, dir := range dirs {
		n, err := s.readCheckpoint(dir, p.RaftGroup, name, buf, off)
		if n > 0 {
			return n, nil
		}
		if !isUnusable(err) && !errors.Is(err, io.EOF) {
			mayHave = cmp.Or(mayHave, err)
		}
	}
	return 0, mayHave
}

func (s *Service) readCheckpoint(dir string, g ident.RaftGroupID, name string, buf []byte, off int64) (int, error) {
	ck, err := checkpoint.ReadHeader(s.opt.FS, dir)
	if err != nil || ck.Group != g { // a mirror's new copy has the old directory names
		return 0, err
	}

	files := fileSizes{}.with(raftgroup.CheckpointFiles(ck))
	if input := files.inputOf(name); input != "" {
		_, err := s.opt.FS.Stat(path.Join(dir, input)) // the replica may have been incomplete
		return 0, cmp.Or(err, errOnlyInputs)
	}
	return files.read(s.opt.FS, dir, name, buf, off)
}

// fileSizes has the number of bytes that a copy has of each segment file.
type fileSizes map[string]int64

// with adds files. Like append, it may change f.
func (f fileSizes) with(files []raftgroup.CaptureFile) fileSizes {
	if f == nil {
		f = fileSizes{}
	}
	for _, file := range files {
		f[file.Name] = file.Size
	}
	return f
}

// inputOf returns an older file that begins at the same offset as an output of compaction, or "".
func (f fileSizes) inputOf(output string) string {
	out, _ := segment.ParseName(output)
	if out.Term == 0 || f[output] > 0 {
		return ""
	}
	for name := range f {
		in, _ := segment.ParseName(name)
		if in.BaseOffset == out.BaseOffset && cmp.Or(in.Term-out.Term, in.Count-out.Count) < 0 {
			return name
		}
	}
	return ""
}

// endsBefore reports whether further entries may bring the rest of a file. next is the end offset of the copy.
func (f fileSizes) endsBefore(name string, next int64) bool {
	i, _ := segment.ParseName(name)
	return f[name] > 0 || i.BaseOffset >= next
}

// read returns fewer than len(buf) bytes at the end of the file, and none if the copy lacks them. Unreadable blocks
// are zeros.
func (f fileSizes) read(fs vfs.FS, dir, name string, buf []byte, off int64) (int, error) {
	if off >= f[name] {
		return 0, nil
	}
	file, err := fs.Open(path.Join(dir, name))
	if err != nil {
		return 0, err
	}
	n, err := (&aroundBadBlocks{f: file}).ReadAt(buf[:min(int64(len(buf)), f[name]-off)], off)
	return n, errors.Join(err, file.Close())
}
