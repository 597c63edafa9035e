package link

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
)

// brittleCluster applies commands at once, unless it is broken.
type brittleCluster struct {
	peers.Cluster
	cache  *metadata.Cache
	sm     raftgroup.StateMachine
	broken atomic.Bool
}

func (c *brittleCluster) Submit(_ context.Context, cmd metadata.Command) (any, error) {
	if c.broken.Load() {
		return nil, errors.New("broken")
	}
	entry := raftgroup.Entry{Index: c.cache.Image().Index + 1, Term: 1, Data: testkit.Must(metadata.Encode(cmd))}
	return c.sm.Apply([]raftgroup.Entry{entry})
}

// newManager returns the manager of the mirror "old", which has the topic "orders". Its node leads the metadata.
func newManager(ctx context.Context) (*Manager, *brittleCluster) {
	c := &brittleCluster{cache: metadata.NewCache()}
	c.sm = testkit.Must(metadata.Open(c.cache)(nil, "", nil, nil))

	disk := ident.DirectoryID{1}
	founder := metadata.GenesisMember{Node: 1, DirectoryID: disk, Replica: 1}
	for _, cmd := range []metadata.Command{
		&metadata.Genesis{ClusterID: "c", Coordinators: 1, Members: []metadata.GenesisMember{founder}},
		&metadata.RegisterBroker{
			Node: 1, DirectoryID: disk, Previous: disk, KafkaHost: "127.0.0.1", KafkaPort: 1, RaftAddr: "r",
		},
		&metadata.PutMirror{Mirror: metadata.Mirror{
			Name: "old", From: []string{"127.0.0.1:2"}, Cluster: "source", Topics: []string{"*"},
		}},
		&metadata.CreateTopics{Topics: []metadata.NewTopic{{
			Name: "orders", ID: metadata.NewTopicID(), Partitions: 1, ReplicationFactor: 1, FirstTerm: 1 << 20,
			Mirroring: &metadata.Mirroring{Mirror: "old", Via: []string{"source"}, State: metadata.Following},
		}}},
	} {
		testkit.Must(c.Submit(ctx, cmd))
	}

	log := slog.New(slog.DiscardHandler)
	self := peers.Self{
		Cluster: c, Node: 1, Log: log, Jobs: jobs.NewRunner(log, nil), Metadata: c.cache, Leaders: leaders.New(1),
	}
	self.Leaders.Set(ident.MetaRaftGroup, 1, true)
	return NewManager(New(ctx, &Options{Self: self}, c.cache.Image().Mirror("old"), nil)), c
}

func TestFailingCommitsOfTheManagerAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		manager, c := newManager(ctx)
		runner := manager.link.Opt.Jobs

		c.broken.Store(true)
		go manager.Poll(ctx, "work", func() (bool, error) {
			always := func(*metadata.Topic, *metadata.MirroringChange) bool { return true }
			return false, manager.Commit(ctx, c.cache.Image(), []string{"orders"}, always)
		})
		time.Sleep(time.Minute)
		if got := runner.Failing(); len(got) != 1 || got[0].Name != "work/old" || got[0].Cause != "broken" {
			t.Errorf("while commits fail: %+v", got)
		}

		c.broken.Store(false)
		time.Sleep(2 * PassEvery)
		if got := runner.Failing(); len(got) != 0 {
			t.Errorf("afterwards: %+v", got)
		}
	})
}

func TestCommitSkipsATopicThatChangedSinceTheImage(t *testing.T) {
	manager, c := newManager(t.Context())
	commitState := func(img *metadata.Image, state metadata.MirrorState) metadata.MirrorState {
		t.Helper()
		edit := func(_ *metadata.Topic, change *metadata.MirroringChange) bool {
			change.Mirroring.State = state
			return true
		}
		if err := manager.Commit(t.Context(), img, []string{"orders"}, edit); err != nil {
			t.Fatal(err)
		}
		return c.cache.Image().Topic("orders").Mirroring.State
	}

	seen := c.cache.Image()
	if got := commitState(seen, metadata.Paused); got != metadata.Paused {
		t.Fatalf("with the newest Image, the state is %v", got)
	}
	if got := commitState(seen, metadata.Following); got != metadata.Paused {
		t.Errorf("an old Image has changed the state to %v", got)
	}
}
