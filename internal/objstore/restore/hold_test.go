//go:build integration

package restore_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/objstore/restore"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

const day = 24 * time.Hour

// begins checks the log start of a topic.
func (s *site) begins(topic string, want int64) {
	s.t.Helper()
	if got, _ := testkit.Must(s.adm.ListStartOffsets(s.ctx, topic)).Lookup(topic, 0); got.Offset != want {
		s.t.Errorf("%s begins at offset %d, want %d", topic, got.Offset, want)
	}
}

func (s *site) set(topic, name, value string) {
	ops := []kadm.AlterConfig{{Name: name, Value: &value}}
	testkit.NoErr(s.t, testkit.Must(s.adm.AlterTopicConfigs(s.ctx, ops, topic))[0].Err)
}

func (s *site) release(query string) (r api.Release) {
	s.t.Helper()
	testkit.NoErr(s.t, s.Post(1, "/v1/cluster/release?"+query, &r))
	return r
}

// problem returns the verdict, and the problem of a kind; the zero value if there is none.
func (s *site) problem(kind string) (healthy bool, _ api.Problem) {
	var h api.Health
	testkit.NoErr(s.t, s.Get(1, "/v1/health", &h))
	if k := slices.IndexFunc(h.Problems, func(p api.Problem) bool { return p.Kind == kind }); k >= 0 {
		return h.Healthy, h.Problems[k]
	}
	return h.Healthy, api.Problem{}
}

// rescues are the ways in which a site that has been down comes back. at is its last recovery point.
var rescues = map[string]func(s *site, at time.Time){
	"restore":      func(s *site, _ time.Time) { s.replace(restore.Options{}) },
	"restore --at": func(s *site, at time.Time) { s.replace(restore.Options{At: at}) },
	"recover": func(s *site, _ time.Time) {
		testkit.Must(restore.Recover(s.ctx, restore.RecoverOptions{FS: s.Disk(1), Dir: inproc.DataDir}))
		s.restart()
	},
}

func (s *site) restart() {
	s.Crash(s.Running()...)
	s.Start(1)
	s.AwaitReady()
	s.connect()
}

// down stops the site and its client for a time.
func (s *site) down(d time.Duration) {
	s.cl.Close()
	s.Crash(1)
	time.Sleep(d)
}

// Records and offsets that are older than their retention stay until the release, which counts them before.
func TestRestoreKeepsOldRecordsUntilTheRelease(t *testing.T) {
	for name, rescue := range rescues {
		t.Run(name, func(t *testing.T) {
			withSite(t, func(s *site) {
				s.create("orders")
				s.produce(s.cl, "orders", "0", "1", "2")
				s.commit("billing", "orders", 1)
				s.fill("cold")
				at := s.minute()
				s.down(8 * day)
				rescue(s, at)
				s.restart()
				time.Sleep(11 * time.Minute)
				s.begins("orders", 0)
				s.begins("cold", 0)
				if got := s.committed("billing", "orders"); got != 1 {
					s.t.Errorf("the committed offset is %d", got)
				}
				healthy, note := s.problem("held")
				if !healthy || note.Level != api.LevelNote {
					s.t.Fatalf("healthy %v: %+v", healthy, note)
				}
				s.mentions(note, "cold, orders", s.old.ID(), "chronik cluster resume-retention")
				if name == "restore" {
					s.checkRelease()
				}
			})
		})
	}
}

func (s *site) checkRelease() {
	dry := s.release("all=true&dry_run=true")
	if len(dry.Topics) != 2 || len(dry.Uncounted) > 0 {
		s.t.Fatalf("%+v", dry)
	}
	remote, orders := dry.Topics[0], dry.Topics[1]
	if remote.RemovedRecords != 6 || remote.RemovedBytes < 30_000 || orders.RemovedRecords != 3 {
		s.t.Errorf("%+v", dry)
	}
	if remote.ExpiredOffsets != 0 || orders.ExpiredOffsets != 1 {
		s.t.Errorf("%+v", dry)
	}
	s.says("unknown topic", s.Post(1, "/v1/cluster/release?topic=orders&topic=odrers", nil))
	s.mentions(s.Post(1, "/v1/cluster/release", nil), "400", "all=true")
	if got := s.release("topic=orders"); !slices.Equal(got.Topics, dry.Topics[1:]) {
		s.t.Errorf("the release says %+v, and its dry run %+v", got, dry)
	}
	time.Sleep(10 * time.Minute)
	s.begins("orders", 3)
	s.begins("cold", 0)
	if got := s.committed("billing", "orders"); got != -1 {
		s.t.Errorf("the committed offset is %d after the release", got)
	}
	s.release("all=true")
	time.Sleep(time.Minute)
	s.begins("cold", 6)
	if _, note := s.problem("held"); note.Kind != "" || len(s.release("all=true").Topics) > 0 {
		s.t.Errorf("after the release: %+v", note)
	}
}

// An operator learns that the hold fills the disk, and can free space without a release.
func TestOperatorChangesAHeldTopic(t *testing.T) {
	withSite(t, func(s *site) {
		topics := []string{"raised", "lowered", "bounded", "cut"}
		for _, topic := range topics {
			s.create(topic, "segment.bytes", "8192", "retention.ms", fmt.Sprint(day.Milliseconds()))
		}
		time.Sleep(time.Second) // the settings reach the partitions
		for _, topic := range topics {
			s.produce(s.cl, topic, slices.Repeat([]string{strings.Repeat("x", 5000)}, 3)...)
		}
		s.minute()
		s.down(3 * day)
		s.replace(restore.Options{})
		s.create("new", "retention.ms", "1000")
		s.produce(s.cl, "new", "0")
		s.set("raised", "retention.ms", fmt.Sprint(2*day.Milliseconds()))
		s.set("lowered", "retention.ms", "3600000")
		s.set("bounded", "retention.bytes", "9000")
		testkit.Must(s.adm.DeleteRecords(s.ctx, kadm.Offsets{"cut": {0: {Topic: "cut", At: 2}}}))
		time.Sleep(time.Minute)
		for topic, start := range map[string]int64{"raised": 0, "lowered": 3, "bounded": 1, "cut": 2, "new": 1} {
			s.begins(topic, start)
		}
		s.Disk(1).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 10})
		time.Sleep(time.Minute)
		_, full := s.problem("disk_full")
		s.says("advice", full.Advice)
	})
}

func TestHeldTopicIsCompactedOnlyOnRequest(t *testing.T) {
	withSite(t, func(s *site) {
		topics := []string{"asked", "held"}
		for _, topic := range topics {
			s.create(topic, "cleanup.policy", "compact", "min.compaction.lag.ms", "3600000", "delete.retention.ms", "1")
			for _, r := range []*kgo.Record{
				kgo.KeyStringRecord("a", "0"), {Key: []byte("a")}, kgo.KeyStringRecord("b", "2"),
			} {
				r.Topic = topic
				testkit.NoErr(s.t, s.cl.ProduceSync(s.ctx, r).FirstErr())
			}
		}
		s.minute()
		s.down(day)
		s.replace(restore.Options{})
		time.Sleep(3 * time.Minute)
		s.reads("held", "0", "", "2")
		var done api.Compactions
		testkit.NoErr(s.t, s.Post(1, "/v1/topics/asked/compact?wait=true", &done))
		if p := done.Partitions[0]; p.Reason != "" || p.Last == nil || p.Last.BytesAfter >= p.Last.BytesBefore {
			s.t.Errorf("%+v", p)
		}
		if got := s.release("topic=held"); !got.Topics[0].Compacted {
			s.t.Errorf("%+v", got)
		}
		time.Sleep(3 * time.Minute)
		s.reads("held", "2")
	})
}

// The nodes that join keep the records, too, and the release counts those of all leaders.
func TestReleaseCountsOnAllNodes(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newSite(r, 3)
		testkit.Must(s.adm.CreateTopic(s.ctx, 3, 3, nil, "orders"))
		cl := s.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		s.produce(cl, "orders", "0", "1", "2")
		cl.Close()
		s.minute()
		s.Crash(2, 3)
		s.down(8 * day)
		for _, id := range []int{2, 3} {
			testkit.NoErr(s.t, s.Disk(id).RemoveAll(inproc.DataDir))
		}
		s.replace(restore.Options{})
		s.Start(2, 3)
		s.AwaitReady()
		time.Sleep(time.Minute)
		s.Stop(1)
		time.Sleep(time.Minute)
		var got api.Release
		testkit.NoErr(s.t, s.Post(2, "/v1/cluster/release?all=true", &got))
		if len(got.Uncounted) > 0 || got.Topics[0].Records != 3 || got.Topics[0].RemovedRecords != 3 {
			s.t.Errorf("%+v", got)
		}
	})
}

// A held copy keeps the records that its source has removed. If it cannot go on with them, it waits.
func TestHeldMirrorKeepsItsRecords(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := newSite(r, 1)
		source := r.Kafka("old", kafkamodel.Options{Brokers: 1})
		near, far := source.CreateTopic("near", 1).Partition(0), source.CreateTopic("far", 1).Partition(0)
		near.Append("a=0", "b=1")
		far.Append("a=0", "b=1")
		testkit.NoErr(s.t, s.Post(1, "/v1/mirrors/old?from="+source.Addr(1), nil))
		s.minute()
		s.minute()
		s.down(time.Hour)
		near.Append("c=2")
		near.MoveStart(2)
		far.Append("c=2")
		far.Append("d=3")
		far.MoveStart(3)
		s.replace(restore.Options{})
		time.Sleep(2 * time.Minute)
		s.reads("near", "0", "1", "2")
		s.reads("far", "0", "1")
		_, waits := s.problem("mirror_waits")
		s.mentions(waits, "chronik cluster resume-retention far")
		if got := s.release("all=true").Topics; got[0].RemovedRecords != 2 || got[1].RemovedRecords != 2 {
			s.t.Errorf("%+v", got)
		}
		time.Sleep(time.Minute)
		s.reads("near", "2")
		s.reads("far", "3")
	})
}
