//go:build long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/test/lib/harness"
)

// The nemeses of this file last until 'chronik health' reports them, which must happen within a minute.

// verdicts waits until all nodes have the verdict. It returns the time that this took.
func (e *env) verdicts(healthy bool, why string) time.Duration {
	e.t.Helper()
	return e.c.Eventually(time.Minute, fmt.Sprintf("%s, so healthy is %v", why, healthy), func() error {
		for id := 1; id <= 3; id++ {
			var h api.Health
			if err := e.c.Get(id, "/v1/health", &h); err != nil || h.Healthy != healthy {
				return errors.Join(err, fmt.Errorf("node %d: %s: %+v", id, h.Summary, h.Problems))
			}
		}
		return nil
	})
}

// refuseWrites makes the object store read-only.
func (ti *tiered) refuseWrites(e *env) string {
	ti.store.Mend()
	e.verdicts(true, "there is no fault")
	ti.store.ReadOnly(true)
	defer ti.store.Mend()
	return fmt.Sprint("reported after ", e.verdicts(false, "the store refuses writes"))
}

// onlyClientsReach cuts a leader off from the other nodes. A client that asks one node as long as it answers, as
// librdkafka does, must find the new leader.
func onlyClientsReach(e *env) string {
	id := e.leaderOf(e.l.o.topic + "-0")
	a, b := e.others(id)
	for _, other := range []int{a, b} {
		if e.c.Net != nil {
			e.c.Net.Cut(id, other)
			continue
		}
		e.c.Proxy.Set(id, other, harness.Fault{Hole: true})
		e.c.Proxy.Set(other, id, harness.Fault{Hole: true})
	}
	defer e.heal()
	cl := e.c.Client(kgo.RequestRetries(0))
	defer cl.Close()
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &e.l.o.topic}}
	asked := id
	took := e.c.Eventually(15*time.Second, "the client finds the new leader", func() error {
		ctx, cancel := context.WithTimeout(e.t.Context(), 2*time.Second)
		defer cancel()
		resp, err := req.RequestWith(ctx, cl.SeedBrokers()[asked-1])
		if err != nil {
			asked = 1 + asked%3
			return err
		}
		for _, p := range resp.Topics[0].Partitions {
			if p.Partition == 0 && p.Leader >= 0 && int(p.Leader) != id {
				return nil
			}
		}
		return fmt.Errorf("node %d names no other leader", asked)
	})
	e.verdicts(false, "a node is cut off")
	return fmt.Sprintf("node %d: the client left it after %v", id, took)
}
