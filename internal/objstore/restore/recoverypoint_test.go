//go:build integration

package restore_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// Topics, records, settings and groups are those of the recovery point (rule P3). Access is the newest (rule P4).
func TestRestoreOfARecoveryPoint(t *testing.T) {
	withSite(t, func(s *site) {
		quota := func(rate float64) {
			entity := kadm.ClientQuotaEntity{{Type: "client-id", Name: kadm.StringPtr("other")}}
			testkit.NoErr(s.t, testkit.Must(s.adm.AlterClientQuotas(s.ctx, []kadm.AlterClientQuotaEntry{
				{Entity: entity, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}}},
			}))[0].Err)
		}
		before := func(offset int64) kadm.Offsets {
			return kadm.Offsets{"orders": {0: {Topic: "orders", At: offset}}}
		}
		s.create("orders", "retention.ms", "86400000")
		s.create("deleted")
		s.create("empty")
		s.produce(s.cl, "orders", "0", "1", "2", "3")
		s.produce(s.cl, "deleted", "d")
		testkit.Must(s.adm.DeleteRecords(s.ctx, before(1)))
		s.commit("gone", "deleted", 1)
		s.commit("billing", "orders", 2)
		member := s.Client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
		testkit.NoErr(s.t, member.PollFetches(s.ctx).Err())
		quota(1000)
		open := s.begin("t", "orders", "open")
		at := s.minute()

		member.Close()
		testkit.NoErr(s.t, open.EndTransaction(s.ctx, kgo.TryCommit))
		s.produce(s.cl, "orders", "later")
		s.commit("billing", "orders", 5)
		testkit.Must(s.adm.DeleteRecords(s.ctx, before(3)))
		testkit.Must(s.adm.DeleteGroup(s.ctx, "gone"))
		testkit.Must(s.adm.DeleteTopic(s.ctx, "deleted"))
		s.create("later")
		s.produce(s.cl, "later", "l")
		testkit.Must(s.adm.CreatePartitions(s.ctx, 1, "orders"))
		unset := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "retention.ms"}}
		testkit.Must(s.adm.AlterTopicConfigs(s.ctx, unset, "orders"))
		quota(2000)
		s.minute()

		o := restore.Options{At: at.Add(59 * time.Second), DryRun: true}
		for _, g := range testkit.Must(s.try(o)).RaftGroups {
			if g.Outcome != restore.Kept || !g.At.Equal(at) || len(g.Notes) > 0 {
				s.t.Errorf("the dry run lists %+v", g)
			}
		}
		rep := s.replace(restore.Options{At: o.At})
		s.says("notes", rep.Notes)
		topics := testkit.Must(s.adm.ListTopics(s.ctx))
		if !slices.Equal(topics.Names(), []string{"deleted", "empty", "orders"}) ||
			len(topics["orders"].Partitions) != 1 {
			s.t.Errorf("topics %v", topics)
		}
		s.reads("orders", "1", "2", "3")
		s.reads("deleted", "d")
		billing, gone := s.committed("billing", "orders"), s.committed("gone", "deleted")
		if billing != 2 || gone != 1 {
			s.t.Errorf("offsets %d and %d", billing, gone)
		}
		if g := testkit.Must(s.adm.DescribeGroups(s.ctx, "billing"))["billing"]; g.State != "Empty" {
			s.t.Errorf("%+v", g)
		}
		configs := testkit.Must(s.adm.DescribeTopicConfigs(s.ctx, "orders"))[0].Configs
		if !slices.ContainsFunc(configs, func(c kadm.Config) bool {
			return c.Key == "retention.ms" && c.MaybeValue() == "86400000"
		}) {
			s.t.Error("the setting of the moment is missing")
		}
		q := testkit.Must(s.adm.DescribeClientQuotas(s.ctx, false, nil))
		if len(q) != 1 || q[0].Values[0].Value != 2000 {
			s.t.Errorf("quotas %+v", q)
		}
	})
}

// A recovery point that lacks a group is refused. With older backups, no offset is beyond its partition (rule P5).
func TestRestoreOfAnUncoveredRecoveryPoint(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		var at []time.Time
		for i := range 3 {
			s.produce(s.cl, "orders", fmt.Sprint(i))
			s.commit("billing", "orders", int64(i+1))
			at = append(at, s.minute())
		}
		s.lose()
		refs, ms := s.backups("orders-0")
		for _, outside := range []time.Time{at[0].Add(-time.Hour), at[2].Add(time.Hour)} {
			_, err := s.try(restore.Options{At: outside, AllowOlder: true})
			s.mentions(err, layout.RecoveryPointText(at[0]), layout.RecoveryPointText(at[2]))
			s.says("outside", err)
		}

		checkpoint := ms[2].Objects[ms[2].Files[0].Extents[0].Object].Sum.String()
		object := fmt.Sprintf("%s/groups/%d/objects/%s", s.old.ID(), ms[2].RaftGroup, checkpoint)
		s.store.Flip(object, 3)
		_, err := s.try(restore.Options{At: at[0]})
		s.says("error", err)
		s.store.Flip(object, 3)

		s.store.Lose(refs[1].Object)
		_, err = s.try(restore.Options{At: at[1]})
		s.mentions(err, layout.RecoveryPointText(at[0]), layout.RecoveryPointText(at[2]))
		s.says("incomplete", err)
		s.mentions(hint.Of(err), "--allow-older")

		rep := s.replace(restore.Options{At: at[1], AllowOlder: true})
		if g := rowOf(s.t, rep, "orders-0"); !g.At.Equal(at[0]) || len(g.Notes) != 1 || !rep.At.Equal(at[1]) {
			s.t.Errorf("%+v", g)
		}
		s.reads("orders", "0")
		if got := s.committed("billing", "orders"); got != 1 {
			s.t.Errorf("the committed offset is %d", got)
		}
	})
}

// The coordinator's backup decides the open transactions of a partition, whether it is older or newer.
func TestRestoreEndsTransactions(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("older")
		s.create("newer")
		committed := s.begin("committed", "older", "committed")
		first := s.minute()
		testkit.NoErr(s.t, committed.EndTransaction(s.ctx, kgo.TryCommit))
		second := s.minute()
		s.begin("unknown", "newer", "unknown")
		s.minute()
		s.lose()
		s.loseAfter("older-0", first)
		s.loseAfter("__transaction_state-0", second)
		s.says("notes", s.replace(restore.Options{}).Notes)
		s.reads("older", "committed")
		s.reads("newer")
	})
}

// Rule P7: a producer goes on, although the partition lacks its last batches.
func TestProducerGoesOnAfterARestore(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		p := s.Client(kgo.StopProducerOnDataLossDetected())
		s.produce(p, "orders", "kept")
		s.minute()
		s.produce(p, "orders", "lost")
		s.replace(restore.Options{})
		s.produce(p, "orders", "new")
		s.reads("orders", "kept", "new")
	})
}

// A new topic must not get the offsets of one that is not restored (rule P5).
func TestRestoreDeletesOffsetsWithoutAPartition(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.commit("billing", "orders", 0)
		first := s.minute()
		s.create("later")
		s.commit("billing", "later", 3)
		second := s.minute()
		s.lose()
		s.loseAfter("__meta", first)
		s.says("notes", s.replace(restore.Options{At: second, AllowOlder: true}).Notes)
		s.create("later")
		if got := s.committed("billing", "later"); got != -1 {
			s.t.Errorf("the committed offset is %d", got)
		}
	})
}

// Clients have seen the epochs of a later topic with the same name.
func TestRestoreOfATopicThatWasCreatedAgain(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", "first")
		at := s.minute()
		testkit.Must(s.adm.DeleteTopic(s.ctx, "orders"))
		s.create("orders")
		s.connect()
		s.produce(s.cl, "orders", "second")
		s.minute()
		s.lose()
		refs, _ := s.backups("orders-0")
		testkit.Must(s.old.Claim(s.ctx, refs[len(refs)-1].RaftGroup, 5000, 1, layout.WriteOptions{}))
		if g := rowOf(s.t, s.replace(restore.Options{At: at}), "orders-0"); g.NewTerm <= 5000 {
			s.t.Errorf("%+v", g)
		}
		s.reads("orders", "first")
	})
}

func TestRestoreGivesNoSchemaIDTwice(t *testing.T) {
	withSite(t, func(s *site) {
		register := func(name string) int {
			var answer struct{ ID int }
			testkit.NoErr(s.t, s.Registry(http.MethodPost, 1, "/subjects/"+name+"/versions",
				`{"schema":"\"`+name+`\""}`, &answer))
			return answer.ID
		}
		without := s.minute()
		register("int")
		at := s.minute()
		later := register("long")
		s.minute()
		s.says("notes", testkit.Must(s.try(restore.Options{At: without})).Notes)
		s.says("notes", s.replace(restore.Options{At: at}).Notes)
		var subjects []string
		testkit.NoErr(s.t, s.Registry(http.MethodGet, 1, "/subjects", "", &subjects))
		if id := register("string"); id <= later || !slices.Equal(subjects, []string{"int"}) {
			s.t.Errorf("id %d after %d; subjects %q", id, later, subjects)
		}
	})
}

// After a restore the store has two folders. The commands name the one with the wanted records.
func TestFolderOfTheOldClusterIsNamed(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("orders")
		s.produce(s.cl, "orders", "0")
		first := s.minute()
		restored := s.replace(restore.Options{At: first}).NewCluster
		s.release("all=true") // then only the object store knows of the restore
		s.create("later")
		s.produce(s.cl, "later", "0")
		second := s.minute()

		o := restore.Options{
			FS: vfs.NewCrashableMem(), Archive: layout.New(s.store), Dir: inproc.DataDir,
			Node: 1,
		}
		_, err := restore.Restore(s.ctx, o)
		testkit.GoldenErr(s.t, "two clusters", err, testkit.MaskValue(restored, "<restored>"),
			testkit.MaskValue(s.old.ID(), "<old>"), testkit.MaskValue(layout.LocalText(first), "<first>"),
			testkit.MaskValue(layout.LocalText(second), "<second>"), testkit.MaskPadding)

		o.From, o.At = restored, first
		_, err = restore.Restore(s.ctx, o)
		s.mentions(hint.Of(err), "--cluster "+s.old.ID())
		s.mentions(s.Post(1, "/v1/topics/orders/restore?as=copy&at="+layout.RecoveryPointText(first), nil),
			"--cluster "+s.old.ID())

		var answer string
		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots/forget?topic=orders", &answer))
		s.mentions(answer, "other_clusters", s.old.ID())
		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots/forget?topic=later", &answer))
		if strings.Contains(answer, s.old.ID()) {
			s.t.Errorf("the old cluster had no such topic: %s", answer)
		}
	})
}

// Rule M27 of mirrors.
func TestDrillLeavesTheSourceOfAMirrorAlone(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s, source := newSite(r, 1), r.Kafka("old", kafkamodel.Options{})
		post := func(path string) { testkit.NoErr(s.t, s.Post(1, "/v1/mirrors/old"+path, nil)) }
		orders, open := source.CreateTopic("orders", 1), kafkamodel.Producer{ID: 7, Transactional: true}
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
		s.replace(restore.Options{})
		later := source.CreateTopic("later", 1)
		later.Partition(0).Append("a=0", "b=1")
		time.Sleep(time.Minute)
		s.commit("billing", "later", 1)
		s.commit("billing", "carts", 1)
		s.mentions(s.Client().ProduceSync(s.t.Context(), &kgo.Record{Topic: "carts"}).FirstErr(), "POLICY_VIOLATION")
		time.Sleep(time.Minute)
		var status api.Mirror
		testkit.NoErr(s.t, s.Get(1, "/v1/mirrors/old", &status))
		s.mentions(status, "chronik cluster resume-retention")
		for _, topic := range status.Topics {
			status.Problems = append(status.Problems, topic.Topic+": "+topic.Problem+topic.Failure)
		}
		s.says("problems", status.Problems)
		if got := source.Committed("billing", "carts", 0); got.At != -1 || len(orders.Settings()) > 0 {
			s.t.Fatalf("the source has the offset %+v and the settings %v", got, orders.Settings())
		}
		if got := source.Committed("billing", "later", 0); got.At != -1 {
			s.t.Errorf("the source has the offset %+v in a topic that is newer than the backup", got)
		}
		s.mentions(s.Post(1, "/v1/mirrors/old/promote?topic=orders", nil), "--close-source=false")
		post("/promote?topic=orders&close_source=true")
		s.release("topic=carts")
		time.Sleep(time.Minute)
		if got := source.Committed("billing", "carts", 0); got.At != 1 || len(orders.Settings()) == 0 {
			s.t.Errorf("on request: the source has the offset %+v and the settings %v", got, orders.Settings())
		}
	})
}
