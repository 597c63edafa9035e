//go:build integration

package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
)

// rejoinOthers starts a cluster from the recovered disk of one node, and the two others with empty disks.
func (s *backfillSite) rejoinOthers(survivor int) {
	s.t.Helper()
	s.Start(survivor)
	s.AwaitReady()
	for node := 1; node <= 3; node++ {
		if node != survivor {
			s.Node(node).Disk = vfs.NewCrashableMem()
			s.Start(node)
		}
	}
	s.serving(1, 2, 3)
	s.awaitRoles(3, 1, 2)
}

func TestRetentionWithAWitness(t *testing.T) {
	withWitness(t, 3, topicKind{}, func(s *backfillSite) {
		limit := []kadm.AlterConfig{{Name: "retention.bytes", Value: new("20000")}}
		testkit.NoErr(s.t, testkit.Must(kadm.NewClient(s.Client()).AlterTopicConfigs(s.t.Context(), limit, "t"))[0].Err)
		s.writeRecords(20)
		s.await("the old segments are deleted", func() error {
			if size := s.partition(1).Size(); size > 25_000 {
				return fmt.Errorf("%d bytes", size)
			}
			return nil
		})
		s.awaitRoles(3, 1, 2)
		want := s.readAll()

		s.Crash(3)
		s.Start(3)
		s.move(3, 2)
		s.awaitRoles(1, 3, 2)
		s.leadOn(3)
		testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
	})
}

func TestBackupAndCloneWithAWitness(t *testing.T) {
	withWitness(t, 3, topicKind{store: true}, func(s *backfillSite) {
		want := s.readAll()
		testkit.NoErr(s.t, s.Post(1, "/v1/topics/t/clone?as=clone&wait=true", &api.Cloned{}))
		clone := s.parts(1).meta.Image().TopicPartition("clone", 0)
		if len(clone.ReplicaNodes()) != 2 || clone.WitnessNode() == 0 {
			s.t.Fatalf("the clone has %+v", clone.Replicas)
		}
		for _, node := range clone.ReplicaNodes() {
			s.Crash(int(node))
			s.await("the clone has its records", func() error {
				got, err := s.Read("clone", 0)
				if err != nil {
					return err
				}
				return inproc.Compare(want, got)
			})
			s.Start(int(node))
			s.awaitRoles(3, 1, 2)
		}

		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots?nodes=all&upload=true", nil))
		s.Crash(1, 2, 3)
		s.Node(3).Disk = vfs.NewCrashableMem()
		testkit.Must(restore.Restore(s.t.Context(),
			restore.Options{FS: s.Node(3).Disk, Archive: layout.New(s.Store), Dir: inproc.DataDir, Node: 3}))
		s.rejoinOthers(3)
		testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
	})
}

// A replica has all records. The witness has the newest ones, and the recovery names the others.
func TestRecoverWithAWitness(t *testing.T) {
	for name, survivor := range map[string]int{"a replica": 2, "the witness": 3} {
		t.Run(name, func(t *testing.T) {
			withWitness(t, 3, topicKind{}, func(s *backfillSite) {
				time.Sleep(10 * time.Second)
				want, losses := s.readAll(), 0
				if missing, _ := s.state(survivor).Missing(); survivor == 3 {
					want.Start, losses = missing[len(missing)-1].NextOffset, 1
					want.Records = want.Records[want.Start:]
				}
				s.Stop(1, 2, 3) // after a power cut, the dropped files could be back

				rep := testkit.Must(restore.Recover(s.t.Context(),
					restore.RecoverOptions{FS: s.Disk(survivor), Dir: inproc.DataDir}))
				if len(rep.Losses) != losses {
					s.t.Errorf("the losses are %v", rep.Losses)
				}
				for _, loss := range rep.Losses {
					if !strings.Contains(loss.Cause, "witness") || loss.FromOffset != 0 || loss.NextOffset != want.Start {
						s.t.Errorf("%+v", loss)
					}
				}
				s.rejoinOthers(survivor)
				testkit.NoErr(s.t, inproc.Compare(want, s.readAll()))
				s.Crash(survivor)
				s.writeRecords(10)
			})
		})
	}
}

// The witness takes the place of the dead replica. A new witness in the same move would wait for that one (rule V17).
func TestDrainOfADeadReplicaWithAWitness(t *testing.T) {
	withWitness(t, 4, topicKind{}, func(s *backfillSite) {
		s.submit(&metadata.CreateTopics{Topics: []metadata.NewTopic{
			{Name: "busy", ID: metadata.NewTopicID(), Assignments: slices.Repeat([][]ident.NodeID{{4}}, 10)},
		}})
		s.Crash(2)
		time.Sleep(10 * time.Second)
		s.submit(&metadata.DrainBroker{Node: 2, Draining: true})
		s.await("the other nodes have the voters", func() error {
			if p := s.parts(1).meta.Image().Partition(s.g); !slices.Equal(p.VoterNodes(), []ident.NodeID{1, 3, 4}) {
				return fmt.Errorf("%+v %+v", p.Replicas, p.Move)
			}
			return nil
		})
		s.awaitEqual(1, 3)
	})
}

func TestMinimumReplicationFactor(t *testing.T) {
	atLeastThree := func(c *trio) { c.SetClusterValue("cluster.min_replication_factor", 3) }
	withBackfillSite(t, 3, topicKind{store: true}, atLeastThree, func(s *backfillSite) {
		made := testkit.Must(kadm.NewClient(s.Client()).CreateTopic(s.t.Context(), 1, 1, nil, "asked"))
		if made.ReplicationFactor != 3 {
			s.t.Errorf("%+v", made)
		}
		_, err := s.parts(1).controller.SetReplication(s.t.Context(), "t", 2, true)
		if !strings.Contains(fmt.Sprint(err), "cluster.min_replication_factor is 3") {
			s.t.Errorf("a lower factor: %v", err)
		}

		s.move(1) // as if the topic were older than the setting
		s.moved(1)
		testkit.NoErr(s.t, s.Post(1, "/v1/topics/t/clone?as=clone&wait=true", &api.Cloned{}))
		if got := s.parts(1).meta.Image().TopicPartition("clone", 0).ReplicaNodes(); len(got) != 3 {
			s.t.Errorf("the clone is on %v", got)
		}
		testkit.Must(s.parts(1).controller.SetReplication(s.t.Context(), "t", 2, true))
	})
}
