//go:build integration

package restore_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
)

// These tests hold rule P12: no offset is ahead of its output.

// pipeline creates the topics in and out. Its result writes a record to the first, and lets the group copier copy it
// to the second in a transaction. open runs before the commit.
func (s *site) pipeline() func(value string, open ...func()) {
	s.create("in")
	s.create("out")
	member := s.Client(kgo.ConsumerGroup("copier"), kgo.ConsumeTopics("in"), kgo.DisableAutoCommit())
	producer := s.Client(kgo.TransactionalID("copier"), kgo.TransactionTimeout(10*time.Minute),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	return func(value string, open ...func()) {
		s.produce(s.cl, "in", value)
		testkit.NoErr(s.t, member.PollFetches(s.ctx).Err())
		testkit.NoErr(s.t, producer.BeginTransaction())
		s.produce(producer, "out", value)
		for _, do := range open {
			do()
		}
		testkit.NoErr(s.t, inproc.CommitPolledInTxn(s.ctx, member, producer))
		testkit.NoErr(s.t, producer.EndTransaction(s.ctx, kgo.TryCommit))
		time.Sleep(time.Second)
	}
}

// upload makes backups between the recovery points, as a new leader does.
func (s *site) upload(topics ...string) {
	for _, topic := range topics {
		testkit.NoErr(s.t, s.Post(1, "/v1/snapshots?upload=true&topic="+topic, nil))
	}
}

func (s *site) copierIsAt(want int64) {
	s.t.Helper()
	if got := s.committed("copier", "in"); got != want {
		s.t.Errorf("the group is at offset %d, want %d", got, want)
	}
}

func asJSON(rep *restore.Report) string { return string(testkit.Must(json.Marshal(rep))) }

// loseNotesOfRequests leaves the store as if nobody had asked for its backups.
func (s *site) loseNotesOfRequests() {
	for _, name := range s.store.Names(s.old.ID() + "/requested/") {
		s.store.Lose(name)
	}
}

func TestOffsetsAfterTheLastRecoveryPoint(t *testing.T) {
	withSite(t, func(s *site) {
		step := s.pipeline()
		step("a")
		at := s.minute()
		step("b")
		s.commit("young", "in", 1)
		s.upload("in")
		s.lose()
		s.loseNotesOfRequests()
		s.loseAfter("out-0", at)
		s.mentions(asJSON(testkit.Must(s.try(restore.Options{Newest: true}))),
			`"groups":["copier","young"],"partitions":["out-0"]`)
		rep := s.replace(restore.Options{})
		s.says("notes", rep.Notes)
		if !rep.BackupAt.Equal(at) || rep.Ahead != nil || len(rep.Losses) > 0 {
			s.t.Errorf("want the date %v and no harm: %s", at, asJSON(rep))
		}
		s.reads("in", "a", "b")
		s.reads("out", "a")
		s.copierIsAt(1)
	})
}

func TestTransactionsAfterTheLastRecoveryPoint(t *testing.T) {
	withSite(t, func(s *site) {
		step := s.pipeline()
		step("a")
		s.minute()
		step("b")
		s.upload("out")
		s.loseNotesOfRequests()
		s.mentions(asJSON(s.replace(restore.Options{})), `"group":"out-0","from_offset":2,"next_offset":4`, "--newest")
		s.reads("out", "a")
		s.copierIsAt(1)
	})
}

func TestBackupOnRequestComesBack(t *testing.T) {
	for _, topic := range []string{"", "in", "out"} {
		withSite(t, func(s *site) {
			step := s.pipeline()
			step("a")
			s.minute()
			step("b")
			s.upload(topic)
			s.replace(restore.Options{})
			s.reads("in", "a", "b")
			s.reads("out", "a", "b")
			s.copierIsAt(2)
		})
	}
}

// The offsets of the recovery point belong to the earlier topic of that name.
func TestTopicCreatedAgainAfterTheLastRecoveryPoint(t *testing.T) {
	withSite(t, func(s *site) {
		s.create("in")
		s.produce(s.cl, "in", "old")
		s.commit("copier", "in", 1)
		s.minute()
		testkit.Must(s.adm.DeleteTopic(s.ctx, "in"))
		s.create("in")
		s.connect()
		s.produce(s.cl, "in", "new")
		s.upload("in")
		s.loseNotesOfRequests()
		s.replace(restore.Options{})
		s.reads("in", "new")
		s.copierIsAt(0)
	})
}

// The output is captured while a transaction is open, and the other groups after the next one.
func TestRecoveryPointThatSplitsATransaction(t *testing.T) {
	withSite(t, func(s *site) {
		step := s.pipeline()
		step("a")
		var early time.Time
		step("b", func() { early = s.minute() })
		step("c")
		at := s.minute()
		s.lose()
		points := testkit.Must(s.old.RecoveryPoints(s.ctx))
		groups := testkit.Must(s.old.ReadRecoveryPoint(s.ctx, points[len(points)-1])).RaftGroups
		s.loseAfter("out-0", early)
		refs, _ := s.backups("out-0")
		groups[refs[0].RaftGroup] = refs[0].Index
		s.renote(at, groups)
		s.mentions(asJSON(testkit.Must(s.try(restore.Options{At: at}))), "split_transactions",
			`"groups":["copier"],"partitions":["out-0"]`)
		s.replace(restore.Options{})
		s.reads("out", "a")
		s.copierIsAt(1)
	})
}

// renote replaces the notes of a recovery point.
func (s *site) renote(at time.Time, groups map[ident.RaftGroupID]ident.Index) {
	for _, name := range s.store.Names(fmt.Sprintf("%s/moments/%d", s.old.ID(), at.UnixMilli())) {
		s.store.Lose(name)
	}
	testkit.NoErr(s.t, s.old.NoteRecoveryPoint(s.ctx, layout.Note{
		At: at, Node: 1, Every: time.Minute, Keep: day, Total: len(groups), RaftGroups: groups,
	}))
}

func TestOlderBackupNamesTheLossAndTheGroups(t *testing.T) {
	withSite(t, func(s *site) {
		step := s.pipeline()
		step("a")
		s.commit("idle", "in", 1)
		first := s.minute()
		step("b")
		second := s.minute()
		s.lose()
		_, ms := s.backups("out-0")
		last := ms[0].Files[1].Extents[len(ms[0].Files[1].Extents)-1]
		s.store.Flip(fmt.Sprintf("%s/groups/%d/objects/%s", s.old.ID(), ms[0].RaftGroup,
			ms[0].Objects[last.Object].Sum), int(last.Off))
		for _, o := range []restore.Options{{}, {DryRun: true}, {At: second, AllowOlder: true}} {
			s.mentions(asJSON(testkit.Must(s.try(o))), `"group":"out-0","from_offset":2,"next_offset":4`,
				`"groups":["copier"],"partitions":["out-0"]`, `"backup_at":"`+layout.RecoveryPointText(first))
		}
	})
}

func TestRecoveryNamesTheGroups(t *testing.T) {
	withSite(t, func(s *site) {
		s.pipeline()("a")
		s.minute()
		s.Stop(1)
		testkit.NoErr(s.t, s.Disk(1).RemoveAll(inproc.DataDir+"/raftlog"))
		rep := testkit.Must(restore.Recover(s.ctx, restore.RecoverOptions{FS: s.Disk(1), Dir: inproc.DataDir}))
		s.mentions(asJSON(rep), `"groups":["copier"],"partitions":["in-0","out-0"]`)
	})
}

func TestRecoveryPointOutlastsAForgottenTopic(t *testing.T) {
	withSite(t, func(s *site) {
		for _, topic := range []string{"orders", "secret", "deleted"} {
			s.create(topic)
			s.produce(s.cl, topic, "a")
		}
		at := s.minute()
		s.produce(s.cl, "orders", "b")
		s.produce(s.cl, "secret", "b")
		testkit.Must(s.adm.DeleteTopic(s.ctx, "deleted"))
		s.minute()
		for _, topic := range []string{"secret", "deleted"} {
			testkit.NoErr(s.t, s.Post(1, "/v1/snapshots/forget?topic="+topic, nil))
		}
		rep := s.replace(restore.Options{At: at})
		s.says("notes", rowOf(s.t, rep, "secret-0").Notes)
		s.reads("orders", "a")
		s.reads("secret", "a", "b")
		s.reads("deleted")
	})
}
