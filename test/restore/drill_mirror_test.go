package restore

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/restore"
	"chronik/test/mirror/rig"
	"chronik/test/mirror/rig/model"
)

// Rule M27 of mirrors.
func TestDrillLeavesTheSourceOfAMirrorAlone(t *testing.T) {
	rig.Run(t, func(r *rig.Rig) {
		s, source := newSite(r, 1), r.Kafka("old", model.Options{})
		post := func(path string) { testkit.NoErr(s.t, s.Post(1, "/v1/mirrors/old"+path, nil)) }
		orders, open := source.CreateTopic("orders", 1), model.Producer{ID: 7, Transactional: true}
		orders.Partition(0).Append("a=0", "b=1")
		orders.Partition(0).AppendAs(open, "c=2") // the promotion waits for it
		source.CreateTopic("carts", 1).Partition(0).Append("a=0", "b=1")
		post("?from=" + source.Addr(1))
		post("/alter?forward=true")
		post("/promote?topic=orders&close_source=true&timeout_seconds=86400")
		s.minute()
		s.minute()
		s.down(time.Minute)
		orders.Partition(0).Commit(open)
		s.replace(restore.RestoreOptions{})
		later := source.CreateTopic("later", 1)
		later.Partition(0).Append("a=0", "b=1")
		time.Sleep(time.Minute)
		s.commit("billing", "later", 1)
		s.commit("billing", "carts", 1)
		s.mentions(s.Client().ProduceSync(s.t.Context(), &kgo.Record{Topic: "carts"}).FirstErr(), "POLICY_VIOLATION")
		time.Sleep(time.Minute)
		var status string
		testkit.NoErr(s.t, s.Get(1, "/v1/mirrors/old", &status))
		s.mentions(status, "chronik cluster release", "the cluster was restored")
		if got := source.Committed("billing", "carts", 0); got.At != -1 || len(orders.Settings()) > 0 {
			s.t.Fatalf("the source has the offset %+v and the settings %v", got, orders.Settings())
		}
		if got := source.Committed("billing", "later", 0); got.At != -1 {
			s.t.Errorf("the source has the offset %+v in a topic that is newer than the backup", got)
		}
		post("/promote?topic=orders&close_source=true")
		s.release("topic=carts")
		time.Sleep(time.Minute)
		if got := source.Committed("billing", "carts", 0); got.At != 1 || len(orders.Settings()) == 0 {
			s.t.Errorf("on request: the source has the offset %+v and the settings %v", got, orders.Settings())
		}
	})
}
