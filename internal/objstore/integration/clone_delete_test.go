//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// answers sends a request below /v1/topics whose answer must have these texts, and returns the answer.
func (s *shop) answers(path string, texts ...string) (got string) {
	s.t.Helper()
	testkit.NoErr(s.t, s.Post(s.Running()[0], "/v1/topics/"+path, &got))
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(got), ""), strings.ReplaceAll(text, " ", "")) {
			s.t.Errorf("%s lacks %q:\n%s", path, text, got)
		}
	}
	return got
}

// warns is like answers, and compares the warning or the gaps of the answer with the golden file.
func (s *shop) warns(path string, texts ...string) {
	s.t.Helper()
	warnings := warningFields.FindAllString(s.answers(path, texts...), -1)
	if len(warnings) == 0 {
		s.t.Errorf("%s does not warn", path)
	}
	golden(s.t, "warnings", strings.Join(warnings, "\n"), testkit.MaskPattern(`\(node \d[^)]*\)`, "(<error>)"))
}

var warningFields = regexp.MustCompile(`"warning":"[^"]*"|"gaps":\[.*?"\]`)

// deleteWithin deletes a topic with a timeout in the request, and returns the message in the answer.
func (s *shop) deleteWithin(topic string, millis int32) string {
	s.t.Helper()
	client := kadm.NewClient(s.client)
	client.SetTimeoutMillis(millis)
	got, err := client.DeleteTopic(context.Background(), topic)
	testkit.NoErr(s.t, err)
	s.client.PurgeTopicsFromClient(topic)
	return got.ErrMessage
}

// TestDeletionSavesTheLastState: the topic comes back with the records and offsets of its last seconds.
func TestDeletionSavesTheLastState(t *testing.T) {
	withShop(t, 3, func(s *shop) {
		s.create("orders", 2)
		s.write("orders", 0, 5)
		s.commit("billing", "orders", 1, 0)
		s.recoveryPoint()
		s.write("orders", 0, 3)
		s.write("orders", 1, 2)
		s.commit("billing", "orders", 7, 1)
		s.commit("late", "orders", 8)
		want := s.log("orders", 0)
		if warning := s.deleteWithin("orders", 0); warning != "" {
			s.t.Error(warning)
		}
		// The cleaning of the store thins the snapshots of the shards after a day.
		cluster := testnode.Broker(s.Cluster, 1).Source().Cluster()
		for _, g := range cluster.Internal[1:] {
			s.lose(fmt.Sprintf("%s/groups/%d/manifests/", cluster.ClusterID, g.RaftGroupID))
		}
		if got := s.answers("orders/restore?at=last", `"records": 10`); strings.Contains(got, "gaps") {
			s.t.Error(got)
		}
		s.expectBeginning("orders", 0, want, 0)
		s.expectOffsets("billing", "orders", 7, 1)
		s.expectOffsets("late", "orders", 8)
	})
}

// TestDeletionUnderAProducer: an open transaction may still write, and the deletion and the restore name its record
// that came after the last upload. A producer then creates the topic again, and the advice of the restore leads to
// the old one.
func TestDeletionUnderAProducer(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 2)
		s.write("orders", 0, 5)
		s.commit("billing", "orders", 4)
		s.recoveryPoint()
		payer := s.Client(kgo.TransactionalID("payer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		testkit.NoErr(s.t, payer.BeginTransaction())
		testkit.NoErr(s.t, payer.ProduceSync(context.Background(), &kgo.Record{Topic: "orders"}).FirstErr())
		id, folder := s.copy("orders/restore?at=last&as=x&dry_run=true").SourceID, s.folder("orders", 0)
		var written atomic.Bool
		s.store.Fault(func(op buckettest.Op, name string) error {
			if op != buckettest.OpList && strings.HasPrefix(name, folder+"manifests/") && !written.Swap(true) {
				return payer.ProduceSync(context.Background(), &kgo.Record{Topic: "orders"}).FirstErr()
			}
			return nil
		})
		s.warns("orders/delete")

		producer := s.Client(kgo.AllowAutoTopicCreation())
		testkit.NoErr(s.t, producer.ProduceSync(context.Background(), &kgo.Record{Topic: "orders"}).FirstErr())
		producer.Close()
		s.refuses("orders/restore?at=last", http.StatusConflict, "restore --tiered -- "+id)
		s.delete("orders")
		for _, query := range []string{"", "&dry_run=true"} {
			s.refuses(id+"/restore?at=last"+query, http.StatusConflict, "accept_loss")
		}
		s.warns(id+"/restore?at=last&accept_loss=true", `"missing_records": 1`)
		s.expectOffsets("billing", "orders", 4)
	})
}

// TestDeletionWithADeadStore: the topic stays until its records are given up, and the restore names the loss. A topic
// whose records are all in the store is deleted.
func TestDeletionWithADeadStore(t *testing.T) {
	for name, fault := range map[string]error{"hangs": buckettest.ErrHang, "refuses": errors.New("no")} {
		t.Run(name, func(t *testing.T) {
			withShop(t, 1, func(s *shop) {
				s.create("orders", 1)
				s.create("saved", 1)
				s.write("orders", 0, 5)
				s.write("saved", 0, 5)
				s.recoveryPoint()
				s.write("orders", 0, 3)
				s.commit("billing", "orders", 4)
				s.store.Fault(func(buckettest.Op, string) error { return fault })
				s.deleteWithin("saved", 3000)
				got, err := s.admin.DeleteTopic(context.Background(), "orders")
				testkit.WantErr(s.t, err, kerr.RequestTimedOut)
				golden(s.t, "refusal", got.ErrMessage)
				s.refuses("orders/delete", http.StatusConflict, "chronik topic empty")

				s.answers("orders/empty", `"records": 8`)
				began := time.Now()
				warning := s.deleteWithin("orders", 3000)
				if took := time.Since(began); took > 3*time.Second || warning == "" {
					s.t.Errorf("after %v: %q", took, warning)
				}
				golden(s.t, "warning", warning)
				s.store.Fault(nil)
				s.warns("orders/restore?at=last&dry_run=true")
				if name == "hangs" { // the calls that have begun go on hanging
					return
				}
				time.Sleep(time.Minute)
				s.warns("orders/restore?at=last&accept_loss=true", `"missing_records": 3`)
				s.expectOffsets("billing", "orders", 5) // the emptying has moved it past all records
			})
		})
	}
}

// No note has the end of a topic that was not deleted, but its newest manifest has.
func TestRestoreRefusesAnOlderBackupInPlaceOfTheLast(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1)
		s.recoveryPoint()
		s.write("orders", 0, 5)
		s.recoveryPoint()
		s.lose(s.folder("orders", 0) + "objects/" + s.lastObject("orders"))
		s.refuses("orders/restore?at=last&as=copy", http.StatusConflict, "offsets 0 to 4")
		s.answers("orders/restore?at=last&as=copy&accept_loss=true", `"missing_records": 5`)
	})
}

// lastObject returns the name of the object with the last records of a topic's first partition.
func (s *shop) lastObject(topic string) string {
	folder := testkit.Must(layout.New(s.store).Cluster(testnode.Broker(s.Cluster, 1).Source().Cluster().ClusterID))
	stored := testkit.Must(layout.ChooseTopic(testkit.Must(folder.Topics(s.t.Context())), topic,
		func(string) bool { return true }))
	m := testkit.Must(folder.Newest(s.t.Context(), stored.Parts[0].RaftGroup, nil))
	extents := m.Files[len(m.Files)-1].Extents
	return fmt.Sprint(m.Objects[extents[len(extents)-1].Object].Sum)
}

// TestMirrorSavesTheTopicThatItReplaces: also, the dry run of a deletion refuses the copy, as the deletion does.
func TestMirrorSavesTheTopicThatItReplaces(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		old := s.r.Kafka("old", kafkamodel.Options{Brokers: 1})
		old.CreateTopic("orders", 1).Partition(0).Append("a")
		s.create("orders", 1)
		s.recoveryPoint()
		s.write("orders", 0, 3)
		s.commit("billing", "orders", 2)
		want := s.log("orders", 0)
		testkit.NoErr(s.t, s.Post(1, "/v1/mirrors/old?replace=true&from="+old.Addrs()[0], nil))
		s.copy("orders/restore?at=last&as=replaced")
		s.expectBeginning("replaced", 0, want, 0)
		s.expectOffsets("billing", "replaced", 2)
		for _, path := range []string{"orders/delete?dry_run=true", "orders/delete"} {
			s.refuses(path, http.StatusConflict)
		}
	})
}

// TestUploadOfATopicHasItsGroups: a share group, too.
func TestUploadOfATopicHasItsGroups(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1)
		s.recoveryPoint()
		s.write("orders", 0, 3)
		s.commit("billing", "orders", 2)
		start := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "jobs", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
			{Topic: "orders", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 1}}},
		}}
		_, err := start.RequestWith(context.Background(), s.client)
		testkit.NoErr(s.t, err)
		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots?topic=orders&upload=true", nil))
		s.answers("orders/restore?at=last&as=x", `"groups": ["billing", "jobs"]`)
	})
}

// TestDryRunOfAClone has rule K7.
func TestDryRunOfAClone(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1, "retention.ms=600000")
		s.create("prices", 1, "cleanup.policy=compact")
		s.create("a.b", 1)
		s.commit("billing", "prices", 0)
		for _, dry := range []string{"true", "false"} {
			s.refuses("orders/clone?as=a_b&dry_run="+dry, http.StatusConflict)
			if names := s.store.Names(""); strings.Contains(strings.Join(names, " ")+" ", "/store ") {
				s.t.Fatal("the store has got its id without a copy")
			}
			s.answers("orders/clone?as=x&dry_run="+dry,
				`{"name": "remote.storage.enable", "before": "", "after": "true"}`,
				`{"name": "retention.ms", "before": "600000", "after": "-1"}`)
			s.answers("prices/clone?as=y&dry_run="+dry, `"left_out_groups": [{"group": "billing"`)
		}
		s.lose(testnode.Broker(s.Cluster, 1).Source().Cluster().ClusterID + "/store")
		s.refuses("orders/clone?as=z&dry_run=true", http.StatusConflict)
	})
}

// TestDeletionSparesANewTopic: a client creates the topic again while the command waits for its answer.
func TestDeletionSparesANewTopic(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1)
		cluster, ctx := operate.New(s.Client(kgo.MaxVersions(kafkaext.Versions())), nil), context.Background()
		shown, err := cluster.TopicsToDelete(ctx, "orders")
		testkit.NoErr(s.t, err)
		s.delete("orders")
		s.create("orders", 1)
		done, err := cluster.DeleteTopics(ctx, shown...)
		testkit.NoErr(s.t, err)
		golden(s.t, "deleted meanwhile", fmt.Sprint(done))
		s.write("orders", 0, 1)
	})
}

func TestSecondRestoreKeepsTheFirst(t *testing.T) {
	withShop(t, 1, func(s *shop) {
		s.create("orders", 1)
		s.write("orders", 0, 5)
		s.delete("orders")
		s.restore("orders", "wait=true")
		s.refusesRestore("orders", "")
		s.refuses("orders/restore?at=last", http.StatusConflict)
	})
}
