package group

import (
	"errors"
	"testing"

	"chronik/internal/base/codec"
	"chronik/internal/coordinator/shard"
	"chronik/internal/raft/raftgroup"
)

// TestNewerEntryStopsTheReplica: nodes of a newer release apply the entry. A replica that
// skipped it would have another state from then on.
func TestNewerEntryStopsTheReplica(t *testing.T) {
	version, kind := encodeDeleteGroup(1, "g", false), encodeDeleteGroup(1, "g", false)
	version[0] = shard.EntryVersion + 1
	kind[1] = byte(lastKind) + 1
	for _, b := range [][]byte{version, kind} {
		m := &StateMachine{st: newState()}
		if _, err := m.Apply([]raftgroup.Entry{{Index: 7, Data: b}}); !errors.Is(err, codec.ErrNewer) ||
			!errors.Is(err, ErrCorrupt) {
			t.Errorf("%v", err)
		}
	}
	if _, err := readState([]byte("CHRKGRP7 and more")); !errors.Is(err, codec.ErrNewer) ||
		!errors.Is(err, ErrCorrupt) {
		t.Errorf("%v", err)
	}
}
