//go:build integration

package broker

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
)

// The coordinators add and remove the topic ids of offsets with the cluster version, and without a further commit.
func TestTopicIDsOfOffsetsFollowTheClusterVersion(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		bound := func() (replicas int) {
			for id := 1; id <= 3; id++ {
				for _, coordinator := range c.parts(id).served.coordinators.All() {
					if coordinator.HasBindings() {
						replicas++
					}
				}
			}
			return replicas
		}
		c.holdAt(feature.V010)
		for id := 2; id <= 3; id++ {
			testkit.Must(c.parts(id).meta.WaitFor(t.Context(), c.parts(1).meta.Image().Index))
		}

		adm := kadm.NewClient(c.Client())
		testkit.Must(adm.CreateTopic(t.Context(), 1, 3, nil, "orders"))
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "orders", At: 5, LeaderEpoch: -1})
		c.env.Eventually(time.Minute, "the commit", func() error { return adm.CommitAllOffsets(t.Context(), "g", offsets) })
		if n := bound(); n > 0 {
			t.Fatalf("during the hold, %d replicas have topic ids", n)
		}

		testkit.NoErr(t, c.Post(1, "/v1/cluster/upgrade/finalize", nil))
		c.env.Eventually(5*time.Second, "all replicas have the topic id", func() error {
			if bound() < 3 {
				return errors.New("one lacks it")
			}
			return nil
		})

		testkit.NoErr(t, c.Post(1, "/v1/cluster/upgrade/hold?release=0.10", nil))
		testkit.NoErr(t, c.Post(1, "/v1/snapshots?nodes=all", nil))
		if n := bound(); n > 0 {
			t.Errorf("after the checkpoints of a downgrade, %d replicas have topic ids", n)
		}
		if o, _ := testkit.Must(adm.FetchOffsets(t.Context(), "g")).Lookup("orders", 0); o.At != 5 {
			t.Errorf("after the downgrade, the offset is %d", o.At)
		}
	})
}
