package partition

import (
	"context"
	"io"
	"slices"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/segment"
)

// continueTo plans the snapshot of source from the files of p. It returns nil if they cannot be trusted.
func (p *tiered) continueTo(source *tiered) raftgroup.Continuation {
	p.t.Helper()
	own := testkit.Must(p.sm.Capture())
	p.t.Cleanup(own.Release)
	p.must(own.Sync())
	p.must(p.fs.MkdirAll("next", 0o700))

	blob, files := takeCheckpoint(p.t, source.sm)
	return testkit.Must(p.sm.Continue(own, raftgroup.Staged{Dir: "next", Blob: blob, Files: files}))
}

// buildFrom returns the reason for which the source has failed, and the error of the build.
func buildFrom(c raftgroup.Continuation, source replicaSource) (failure, err error) {
	job := fetch.New(fetch.Options{}).Begin(fetch.Spec{})
	defer job.End()
	peer := job.AddPeer(fetch.Peer{Node: 2, Read: func(_ context.Context, r fetch.Range, _ []byte) ([]byte, error) {
		segments := source.from.Segments()
		k := slices.IndexFunc(segments, func(i segment.Info) bool { return i.Name() == r.File })
		return io.ReadAll(io.LimitReader(testkit.Must(source.Open(segments[k], r.Off)), int64(r.Len)))
	}})
	_, err = c.Build(background(), job)
	return peer.Standing().Err, err
}

// Rule J1: the files have the same names and sizes, but another leader has written the last records.
func TestAnotherHistoryIsNotContinued(t *testing.T) {
	p, same, other := newTiered(t, nil).fill(1), newTiered(t, nil).fill(2), newTiered(t, nil)
	other.r.lead(other.r.term + 1)
	if p.continueTo(same) == nil {
		t.Error("the same history is not continued")
	}
	if p.continueTo(other.fill(2)) != nil {
		t.Error("another history is continued")
	}
}

// The CRC does not cover the leader epoch.
func TestContinuationChecksTheEpoch(t *testing.T) {
	source := newTiered(t, nil).fill(2)
	wrong := replicaSource{source, func(b []byte) []byte { return testkit.Flip(b, 14) }}
	failure, err := buildFrom(newTiered(t, nil).continueTo(source), wrong)
	testkit.WantErr(t, failure, fetch.ErrWrongBytes)
	testkit.WantErr(t, err, snapshot.ErrNoFile)
}

// Rule J3: the raftlog may overwrite the bytes that a transfer has appended.
func TestPlacesVoidWhatATransferHasAppended(t *testing.T) {
	p, source := newTiered(t, nil).fill(1), newTiered(t, nil).fill(2)
	lacks := p.continueTo(source).Needs().Active
	_, err := buildFrom(p.continueTo(source), replicaSource{from: source})
	if n := p.continueTo(source).Needs().Active; err != nil || lacks == 0 || n != 0 {
		t.Fatalf("it lacks %d of %d bytes after a transfer: %v", n, lacks, err)
	}

	e := raftlog.Entry{Index: p.r.index + 1, Data: encodeEntry(KindBatch, 1, largeBatch(1, 1000, -1, 0, false))}
	e.Summed, e.Sum = Checksum(e.Data)
	p.sm.planner.least = placeFrom
	p.sm.Plan([]raftlog.Entry{e}, p.r.index)
	if n := p.continueTo(source).Needs().Active; n != lacks {
		t.Errorf("it lacks %d bytes after a place, want %d", n, lacks)
	}
}
