package kafka

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group/topology"
	"chronik/internal/security/acl"
	"chronik/internal/security/quota"
	"chronik/internal/server/wire"
)

// lacking tells a member of a group that internal topics are missing. It returns the detail of the status, after the
// attempt to create them has ended or waits.
func lacking(t *testing.T, h *Handler, group string, topics ...topology.Internal) string {
	r := &wire.Request{}
	r.SetClient(userClient)
	l := topology.Layout{Status: &topology.Status{Detail: "missing"}, Missing: topics}
	defer synctest.Wait()
	return h.groups.streams.notReady(t.Context(), r, group, l)
}

func TestInternalTopicsAreCreatedWithTheRightsOfTheMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		f.secure(metadata.ACLOn)
		compact := []topology.Config{{Key: "cleanup.policy", Value: "compact"}}
		topics := []topology.Internal{
			{Name: "log", Partitions: 5, Replication: 2, Configs: compact}, {Name: "keyed", Partitions: 1},
		}
		testkit.Golden(t, "without the right", lacking(t, h, "app", topics...))
		if f.Image().Topic("log") != nil {
			t.Fatal("the topic was created without the right")
		}
		f.allow(right{acl.Create, acl.Topic})
		lacking(t, h, "app", topics...)
		log, keyed := f.Image().Topic("log"), f.Image().Topic("keyed")
		if len(log.Partitions) != 5 || len(log.Partitions[0].Replicas) != 2 ||
			log.Configs["cleanup.policy"] != "compact" {
			t.Errorf("%+v", log)
		}
		if len(keyed.Partitions[0].Replicas) != 3 {
			t.Errorf("%+v", keyed)
		}
		for range 2 { // another node may have been faster
			if got := lacking(t, h, "app", topics...); got != "missing" {
				t.Error(got)
			}
		}
	})
}

func TestMembersHearWhyInternalTopicsAreNotCreated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		for group, topic := range map[string]topology.Internal{
			"replicas":   {Name: "log", Partitions: 1, Replication: 4},
			"colour":     {Name: "log", Partitions: 1, Configs: []topology.Config{{Key: "colour"}}},
			"partitions": {Name: "log", Partitions: maxNewPartitions + 1},
		} {
			lacking(t, h, group, topic)
			sent := len(f.submitted)
			testkit.Golden(t, group, lacking(t, h, group, topic))
			if len(f.submitted) != sent {
				t.Error("the next attempt came without a pause")
			}
		}
		time.Sleep(creationPause)
		f.setQuota(quota.User, "u", quota.Mutations, 1)
		topics := []topology.Internal{{Name: "a", Partitions: 12}, {Name: "b", Partitions: 1}}
		lacking(t, h, "colour", topics...)
		testkit.Golden(t, "above the quota", lacking(t, h, "colour", topics...))
	})
}

// stuckCluster counts commands, and answers none.
type stuckCluster struct {
	*fakeCluster
	commands chan struct{}
}

func (c stuckCluster) Submit(ctx context.Context, _ metadata.Command) (any, error) {
	c.commands <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestHeartbeatsDoNotWaitForInternalTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := stuckCluster{newFakeCluster(t), make(chan struct{}, 2*maxTroubled)}
		h, began := handlerOver(c, Options{}), time.Now()
		topic := topology.Internal{Name: "log", Partitions: 1}
		lacking(t, h, "0", topic)
		for i := range maxTroubled + 1 {
			lacking(t, h, fmt.Sprint(i), topic)
		}
		if len(c.commands) != maxTroubled || time.Since(began) > 0 {
			t.Errorf("%d attempts after %v", len(c.commands), time.Since(began))
		}
		time.Sleep(creationTimeout + time.Millisecond)
		testkit.Golden(t, "after the timeout", lacking(t, h, "0", topic))
		lacking(t, h, "new", topic)
		if len(c.commands) != maxTroubled+1 || len(h.groups.streams.groups) != maxTroubled {
			t.Errorf("%d attempts, %d groups", len(c.commands), len(h.groups.streams.groups))
		}
	})
}
