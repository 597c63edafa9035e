package raftlog

import (
	"sync/atomic"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

// No checkpoint frees the creations of idle replicas. They are relocated, also if they fill much of a file.
func TestManyIdleReplicasAreRelocated(t *testing.T) {
	for _, size := range []int{200, 700} {
		o := testOptions(vfs.NewCrashableMem())
		o.FileBytes = 256 << 10
		o.MaxBytes = 16 * o.FileBytes
		l := openWith(t, o)
		var asked atomic.Int32
		l.OnPressure(func([]Holder, bool) { asked.Add(1) })
		var all []Creation
		for id := range ident.ReplicaID(300) {
			c := voter(1 + id)
			c.Info = make([]byte, size)
			all = append(all, c)
		}
		check(t, l.Create(all))
		for i := ident.Index(2); i < 160; i++ {
			check(t, add(l, 1, HardState{1, 0, i}, run(1, i, 1, 1, 20_000)))
			l.Trim(1, i)
		}
		if s := settled(t, l); asked.Load() > 0 || s.Files > 10 {
			t.Errorf("creations of %d bytes: %d requests, %+v", size, asked.Load(), s)
		}
	}
}
