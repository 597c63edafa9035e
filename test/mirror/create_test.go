package mirror

import (
	"testing"
	"time"

	"chronik/internal/admin"
	"chronik/test/mirror/rig"
	"chronik/test/mirror/rig/model"
)

func TestCreateCopies(t *testing.T) {
	rig.Run(t, func(r *rig.Rig) {
		old := r.Kafka("old", model.Options{Brokers: 3})
		old.CreateTopic("orders", 1).Partition(0).Append("a=1", "b=2")
		s := mirrorOf(r, 3, old.Addrs())
		s.await("orders", admin.CopyMirroring)
		r.Eventually(time.Minute, "the copy", func() error { return s.Compare(old, "orders", 0) })
		s.do("promote", "topic=orders")
		s.await("orders", admin.CopyPromoted)
	})
}
