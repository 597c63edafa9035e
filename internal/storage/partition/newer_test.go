package partition

import (
	"errors"
	"slices"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
)

// TestNewerStopsTheReplica: the replica stops at entries and checkpoints of a newer release.
func TestNewerStopsTheReplica(t *testing.T) {
	if _, err := decodeState([]byte{blobErased + 1, 0, 0}); !errors.Is(err, codec.ErrNewer) ||
		!errors.Is(err, ErrCorrupt) {
		t.Errorf("blob: %v", err)
	}
	sm := open(t, vfs.NewCrashableMem(), "p", nil, nil)
	_, err := sm.Apply([]raftgroup.Entry{{Index: 1, Term: 1, Data: encodeEntry(KindErased+1, 1, nil)}})
	if !errors.Is(err, codec.ErrNewer) || !errors.Is(err, ErrCorrupt) {
		t.Errorf("entry: %v", err)
	}
}

// TestSegmentsWithoutTransactions: a checkpoint of version 1 has no last stable offsets. Its segments are as they were.
func TestSegmentsWithoutTransactions(t *testing.T) {
	fs := vfs.NewCrashableMem()
	sm := open(t, fs, "p", nil, nil)
	for k := range 3 {
		e := []raftgroup.Entry{
			{Index: 2, Term: 1, Data: configEntry(1, Config{SegmentBytes: 1})},
			{Index: 3, Term: 1, Data: encodeEntry(KindBatch, 1, plain(t, 2, int64(k)))},
		}
		if _, err := sm.Apply(e); err != nil {
			t.Fatal(err)
		}
	}
	blob, files := takeCheckpoint(t, sm)
	again := open(t, fs, "p", blob, files)
	if got, want := again.log.Segments(), sm.log.Segments(); !slices.Equal(got, want) || want[0].LastStable != 2 {
		t.Errorf("%+v, before the checkpoint %+v", got, want)
	}
}
