package raftlog

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// summed makes entries whose last bytes have a checksum, except the first bytes of each.
func summed(id ident.ReplicaID, first ident.Index, n, size int) []Entry {
	es := run(id, first, n, 1, size)
	for i := range es {
		tail := es[i].Data[i%size:]
		es[i].Summed, es[i].Sum = uint32(len(tail)), crc.Sum(tail)
	}
	return es
}

// TestDamagedEntryIsRefused: an entry that changed in memory or on its way to this node is never stored.
func TestDamagedEntryIsRefused(t *testing.T) {
	fs := vfs.NewCrashableMem()
	l := open(t, fs)
	check(t, l.Create([]Creation{voter(6), voter(7)}))
	var told error
	l.OnDamage(func(id ident.ReplicaID, err error) {
		if id == 6 {
			told = err
		}
	})
	good := summed(6, 2, 40, 300)
	check(t, add(l, 6, HardState{1, 0, 1}, good))
	bad := summed(6, 42, 3, 300)
	bad[1].Data = bytes.Clone(bad[1].Data)
	bad[1].Data[299] ^= 4
	if err := add(l, 6, HardState{1, 0, 1}, bad); !errors.Is(err, ErrCorrupt) ||
		!strings.Contains(err.Error(), "entry 43") {
		t.Fatalf("a changed entry: %v", err)
	}
	if told == nil {
		t.Error("the damage was not reported")
	}
	if err := add(l, 6, HardState{1, 0, 1}, summed(6, 45, 1, 9)); !errors.Is(err, ErrQuarantined) {
		t.Errorf("the next append: %v", err)
	}
	check(t, add(l, 7, HardState{1, 0, 1}, summed(7, 2, 2, 9)))
	closeLog(t, l)
	l = open(t, crash(fs, 0, 1))
	if rec := l.Recovery(); len(rec.Quarantined) > 0 {
		t.Errorf("quarantined: %v", rec.Quarantined)
	}
	wantEntries(t, l, 6, good)
	wantEntries(t, l, 7, summed(7, 2, 2, 9))
}
