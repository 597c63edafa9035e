//go:build integration

package broker

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/checkpoint"
	"chronik/test/lib/harness/inproc"
)

// withWitness is withBackfillSite with replicas on the nodes 1 and 2, and a witness on node 3 that has dropped its
// files. The logs are short, so a replica that was away needs a snapshot.
func withWitness(t *testing.T, nodes int, kind topicKind, test func(*backfillSite)) {
	t.Helper()
	kind.witnessed = true
	withBackfillSite(t, nodes, kind, func(c *trio) {
		c.Configure(func(cfg *config.Config) { cfg.Snapshot.ThresholdEntries, cfg.Snapshot.KeepEntries = 20, 2 })
	}, func(s *backfillSite) {
		s.awaitRoles(3, 1, 2)
		test(s)
		s.wantNoCorruption()
	})
}

// segmentFiles counts those of topic t on a node.
func (s *backfillSite) segmentFiles(node int) (n int) {
	key := s.parts(node).meta.Image().Partition(s.g).Key()
	for _, name := range filesBelow(s.Disk(node), path.Join(inproc.DataDir, "replicas")) {
		if strings.Contains(name, key) && strings.Contains(path.Base(name), allSegments) {
			n++
		}
	}
	return n
}

// awaitRoles waits until the cluster is healthy with these roles, and the witness has only its active segment.
func (s *backfillSite) awaitRoles(witness ident.NodeID, replicas ...ident.NodeID) {
	s.t.Helper()
	s.await("the replicas have their roles", func() error {
		p := s.parts(1).meta.Image().Partition(s.g)
		if p == nil {
			return errors.New("node 1 has no metadata yet")
		}
		if p.Move != nil || !p.Settled() || p.WitnessNode() != witness || !slices.Equal(p.ReplicaNodes(), replicas) {
			return fmt.Errorf("%+v %+v", p.Replicas, p.Move)
		}
		if h := s.broker(1).Source().Health(s.t.Context()); !h.Healthy {
			return fmt.Errorf("%+v", h.Problems)
		}
		if witness != 0 && s.segmentFiles(int(witness)) > 1 {
			return fmt.Errorf("the witness has %d files", s.segmentFiles(int(witness)))
		}
		return nil
	})
	var nodes []int
	for _, node := range replicas {
		nodes = append(nodes, int(node))
	}
	s.awaitEqual(nodes...)
}

func (s *backfillSite) asClientsSee(node int) kmsg.MetadataResponseTopicPartition {
	req := &kmsg.MetadataRequest{Version: 7, Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}
	return testkit.Must(s.Request(node, req)).(*kmsg.MetadataResponse).Topics[0].Partitions[0]
}

func (s *backfillSite) mayStop(query string) (check api.StopCheck) {
	s.t.Helper()
	_ = s.Get(s.Running()[0], "/v1/cluster/may-stop?"+query, &check) // a refusal leaves it unsafe
	return check
}

// wantAllRecords reads t, which is not compacted and has no transactions.
func (s *backfillSite) wantAllRecords() {
	s.t.Helper()
	if log := s.readAll(); len(log.Records) != s.written {
		s.t.Errorf("%d of %d records", len(log.Records), s.written)
	}
}

func TestTwoReplicasSurviveEachNodeAndDisk(t *testing.T) {
	for name, kind := range topicKinds {
		t.Run(name, func(t *testing.T) {
			withWitness(t, 3, kind, func(s *backfillSite) {
				for node := 1; node <= 3; node++ {
					// The list of lagging voters may still have the node before, although the cluster is healthy.
					s.awaitAnswer(fmt.Sprint("/v1/cluster/may-stop?destroy=true&node=", node), "safe:true")
					s.Crash(node)
					s.writeRecords(60)
					s.Start(node)
					s.awaitRoles(3, 1, 2)

					before := s.readAll()
					s.wipe(node)
					s.awaitRoles(3, 1, 2)
					if after := s.readAll(); !kind.isCompacted() && !reflect.DeepEqual(before, after) {
						t.Errorf("the records have changed with the disk of node %d", node)
					}
				}
			})
		})
	}
}

// Rule V14: without a checkpoint, a replica may have the records only in its page cache and its Raft log.
func TestWitnessDropsOnlyWhatCheckpointsName(t *testing.T) {
	withBackfillSite(t, 3, topicKind{witnessed: true}, nil, func(s *backfillSite) {
		s.awaitRoles(3, 1, 2)
		for node := 1; node <= 2; node++ {
			dir := checkpoint.GenDir(s.parts(node).host.Replica(s.g).Dir(), 1)
			named := len(testkit.Must(checkpoint.ReadHeader(s.Disk(node), dir)).Files)
			if sealed := s.segmentFiles(node) - 1; sealed == 0 || named < sealed {
				t.Errorf("the checkpoint of node %d names %d of %d sealed segments", node, named, sealed)
			}
		}
	})
}

func TestClientsDoNotSeeTheWitness(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		want := func(isr ...int32) {
			s.t.Helper()
			s.await("the ISR", func() error {
				p := s.asClientsSee(1)
				if p.Leader != 1 || !slices.Equal(p.Replicas, []int32{1, 2}) || !slices.Equal(p.ISR, isr) ||
					len(p.OfflineReplicas) > 0 {
					return fmt.Errorf("%+v", p)
				}
				return nil
			})
		}
		want(1, 2)
		s.Stop(3)
		want(1) // a full ISR would allow the next restart
		s.Start(3)
		want(1, 2)
	})
}

// Node 2 has missed records that only node 1 and the witness have. Then the disk of node 1 is lost.
func TestWitnessKeepsWhatAReplicaLacks(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		s.Stop(2)
		s.writeRecords(oldRecords)
		time.Sleep(time.Minute)
		if n := s.segmentFiles(3); n < 10 {
			t.Fatalf("the witness has %d files", n)
		}
		if s.mayStop("destroy=true&node=3").Safe {
			t.Error("the witness may be destroyed")
		}

		s.Crash(1, 3)
		s.Start(2, 3)
		s.writeRecords(10)
		s.wantAllRecords()
		s.await("the replica leads", func() error {
			if p := s.asClientsSee(2); p.Leader != 2 {
				return fmt.Errorf("%+v", p)
			}
			return nil
		})

		s.Node(1).Disk = vfs.NewCrashableMem()
		s.Start(1)
		s.serving(1)
		s.awaitRoles(3, 1, 2)
		s.wantAllRecords()
	})
}

// Rule V16: one write fails on both replicas. Only the witness can lead, and only their disks have the old records.
func TestWitnessLeadsTheSuccessorsOfBothReplicas(t *testing.T) {
	for name, kind := range topicKinds {
		t.Run(name, func(t *testing.T) {
			kind.witnessed = true
			withBackfillSite(t, 3, kind, nil, func(s *backfillSite) {
				var fails []*atomic.Bool
				for node := 1; node <= 2; node++ {
					s.awaitRoles(3, 1, 2)
					dir := s.parts(node).host.Replica(s.g).Dir() + "/"
					s.Stop(node)
					fails = append(fails, s.failChanges(node, s.Disk(node), func(name string) bool {
						return strings.HasPrefix(name, dir)
					}))
					s.Start(node)
					s.AwaitReady()
				}
				s.awaitRoles(3, 1, 2)
				before := s.readAll()

				for _, f := range fails {
					f.Store(true)
				}
				s.writeRecords(10)
				s.await("both replicas halt", func() error {
					if n := s.logged("halted replica"); n != 2 {
						return fmt.Errorf("%d have", n)
					}
					return nil
				})
				for _, f := range fails {
					f.Store(false)
				}

				s.awaitRoles(3, 1, 2)
				after := s.readAll().Records
				if !kind.isCompacted() && !reflect.DeepEqual(before.Records, after[:len(before.Records)]) {
					t.Error("the old records have changed")
				}
			})
		})
	}
}

func TestWitnessKeepsWhatAReplicaBackfills(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		s.wipeHeld(2)
		s.writeRecords(oldRecords)
		time.Sleep(time.Minute)
		if n := s.segmentFiles(3); n < 10 {
			t.Errorf("the witness has %d files", n)
		}
		for _, query := range []string{"node=1", "destroy=true&node=1", "destroy=true&node=3"} {
			if s.mayStop(query).Safe {
				t.Errorf("%s is safe", query)
			}
		}
		s.release()
		s.awaitRoles(3, 1, 2)
	})
}

func TestNewWitnessGetsNoOldBytes(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		s.wipe(3)
		got := s.parts(3).host.Replica(s.g).Status().SnapshotBytesReceived
		if size := s.partition(1).Size(); int64(got) > size/4 {
			t.Errorf("it has received %d of %d bytes", got, size)
		}
	})
}

func TestRolesChange(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		ids := func() (all []ident.ReplicaID) {
			for _, r := range s.parts(1).meta.Image().Partition(s.g).Replicas {
				all = append(all, r.ID)
			}
			return slices.Sorted(slices.Values(all))
		}
		before := ids()

		s.hold(allSegments)
		s.move(1, 3)
		time.Sleep(time.Minute)
		if p := s.asClientsSee(1); !slices.Equal(p.Replicas, []int32{1, 3, 2}) || slices.Contains(p.ISR, 3) {
			t.Errorf("while the witness backfills: %+v", p)
		}
		s.move()
		s.awaitRoles(3, 1, 2)
		s.release()

		s.move(1, 2, 3)
		s.awaitRoles(0, 1, 2, 3)
		s.move(1, 3)
		s.awaitRoles(2, 1, 3)
		s.move(2, 3)
		s.awaitRoles(1, 2, 3)
		if now := ids(); !slices.Equal(now, before) {
			t.Errorf("the replicas were %v, and are %v", before, now)
		}

		s.move(1)
		s.awaitRoles(0, 1)
		s.move(1, 2)
		s.awaitRoles(3, 1, 2)
		s.wantAllRecords()
	})
}

func TestDrainMovesTheWitness(t *testing.T) {
	withWitness(t, 4, topicKind{}, func(s *backfillSite) {
		s.submit(&metadata.DrainBroker{Node: 3, Draining: true})
		s.awaitRoles(4, 1, 2)
		s.submit(&metadata.DrainBroker{Node: 3})
		s.submit(&metadata.DrainBroker{Node: 2, Draining: true})
		s.awaitRoles(4, 1, 3)
		s.submit(&metadata.DrainBroker{Node: 4, Draining: true})
		s.awaitRoles(0, 1, 3)
		s.wantAllRecords()
	})
}

// Kafka's tools take such a node for empty.
func TestRemovalMovesTheWitness(t *testing.T) {
	withWitness(t, 4, topicKind{}, func(s *backfillSite) {
		resp := testkit.Must(s.Request(1, &kmsg.UnregisterBrokerRequest{BrokerID: 3})).(*kmsg.UnregisterBrokerResponse)
		if resp.ErrorCode != 0 {
			t.Fatalf("error %d: %s", resp.ErrorCode, *resp.ErrorMessage)
		}
		s.exitsWith(3, "was removed")
		s.awaitRoles(4, 1, 2)
	})
}

func TestWitnessFollowsTheClusterVersion(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		s.holdAt(feature.V09)
		s.awaitRoles(0, 1, 2)
		s.submit(&metadata.CreateTopics{
			Topics: []metadata.NewTopic{{Name: "held", ID: metadata.NewTopicID(), Partitions: 3, ReplicationFactor: 2}},
		})
		time.Sleep(time.Minute)
		if s.parts(1).meta.Image().HasWitnesses() || s.segmentFiles(3) > 0 {
			t.Fatal("the held cluster has a witness")
		}

		s.submit(&metadata.SetClusterVersion{
			ClusterVersion: metadata.ClusterVersion{Version: feature.Latest}, Nodes: []ident.NodeID{1, 2, 3},
		})
		s.awaitRoles(3, 1, 2)
		s.Crash(1)
		s.writeRecords(10)
		s.wantAllRecords()
	})
}
