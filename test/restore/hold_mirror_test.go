package restore

import (
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/restore"
	"chronik/test/mirror/rig"
	"chronik/test/mirror/rig/model"
)

// A held copy keeps the records that its source has removed. If it cannot go on with them, it waits.
func TestHeldMirrorKeepsItsRecords(t *testing.T) {
	rig.Run(t, func(r *rig.Rig) {
		s := newSite(r, 1)
		source := r.Kafka("old", model.Options{Brokers: 1})
		near, far := source.CreateTopic("near", 1).Partition(0), source.CreateTopic("far", 1).Partition(0)
		near.Append("a=0", "b=1")
		far.Append("a=0", "b=1")
		testkit.NoErr(s.t, s.Post(1, "/v1/mirrors/old?from="+source.Addr(1), nil))
		s.minute()
		s.minute()
		s.down(time.Hour)
		near.Append("c=2")
		near.MoveStart(2)
		far.Append("c=2")
		far.Append("d=3")
		far.MoveStart(3)
		s.replace(restore.RestoreOptions{})
		time.Sleep(2 * time.Minute)
		s.reads("near", "0", "1", "2")
		s.reads("far", "0", "1")
		_, waits := s.problem("mirror_waits")
		s.mentions(waits, "chronik cluster release far")
		if got := s.release("all=true").Topics; got[0].RemovedRecords != 2 || got[1].RemovedRecords != 2 {
			s.t.Errorf("%+v", got)
		}
		time.Sleep(time.Minute)
		s.reads("near", "2")
		s.reads("far", "3")
	})
}
