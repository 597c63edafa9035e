package controller

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
)

// Each successor fails as soon as the Image names it, as on a disk that takes no new files.
func TestSuccessorsThatFailAreReplacedSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, 3)
		m.do(&metadata.CreateTopics{Topics: []metadata.NewTopic{
			{Name: "t", ID: metadata.TopicID{1}, Partitions: 1, ReplicationFactor: 3},
		}})
		u := &updates{
			view: m.view(), commands: &countingLeader{model: m},
			moreCome: func() bool { return false },
			wake:     make(chan struct{}, 1),
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go u.run(ctx)
		replace := func() time.Duration {
			began, p := time.Now(), m.cache.Image().Topic("t").Partitions[0]
			var newest ident.ReplicaID
			for _, r := range p.Replicas {
				if r.Node == 1 {
					newest = max(newest, r.ID)
				}
			}
			u.request(&metadata.ReplaceReplica{RaftGroup: p.RaftGroup, Replica: newest})
			for !isReplaced(m.cache.Image(), p.RaftGroup, newest) && time.Since(began) < time.Hour {
				time.Sleep(10 * time.Millisecond)
			}
			return time.Since(began)
		}
		for _, seconds := range []int{0, 1, 2, 4, 8, 16, 30, 30} {
			want := time.Duration(seconds) * time.Second
			if took := replace(); took < want || took > want+repeatFirst+time.Second/10 {
				t.Fatalf("replaced after %v, want %v", took, want)
			}
		}
		time.Sleep(2 * time.Minute)
		if took := replace(); took > time.Second/10 {
			t.Errorf("a replica that has worked for minutes is replaced after %v", took)
		}
	})
}

func TestRepeatedReplacementsHaveABoundForTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const groups = 20_000
		var r repeats
		var pause time.Duration
		for replica := range ident.ReplicaID(12) {
			for g := range ident.RaftGroupID(groups) {
				pause = time.Until(r.due(g, replica))
			}
			if again := time.Until(r.due(groups-1, replica)); again != pause {
				t.Fatalf("the same request waits %v, and then %v", pause, again)
			}
			time.Sleep(pause)
		}
		if rate := groups / pause.Seconds(); rate > 100 {
			t.Errorf("%.0f requests a second", rate)
		}
	})
}
