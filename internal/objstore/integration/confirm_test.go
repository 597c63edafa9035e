//go:build integration

package integration

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/confirm"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
)

// This file has clusters whose disks are put back at their own addresses (decision 69).

// addExpiring adds a record, a superseded record and an offset, which all go when the cluster has been down for long.
func (h *history) addExpiring() {
	t := h.r.T
	client := h.Client()
	defer client.Close()
	admin := kadm.NewClient(client)
	for topic, configs := range map[string]map[string]*string{
		"old": {"retention.ms": new("3600000")},
		"compacted": {
			"cleanup.policy": new("compact"), "min.compaction.lag.ms": new("3600000"),
			"max.compaction.lag.ms": new("3600000"),
		},
	} {
		testkit.Must(admin.CreateTopic(t.Context(), 1, int16(len(h.nodes)), configs, topic))
		for range 2 {
			record := &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("v")}
			testkit.NoErr(t, client.ProduceSync(t.Context(), record).FirstErr())
		}
	}

	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	testkit.NoErr(t, admin.CommitAllOffsets(t.Context(), "billing", offsets))
}

// wantExpiring checks the data of addExpiring, after each job that removes it has had its turn.
func (h *history) wantExpiring(kept bool) {
	t := h.r.T
	t.Helper()
	time.Sleep(11 * time.Minute)
	client := h.Client()
	defer client.Close()
	offsets := testkit.Must(kadm.NewClient(client).FetchOffsets(t.Context(), "billing"))

	got := fmt.Sprint(len(testkit.Must(h.Read("old", 0)).Records), len(testkit.Must(h.Read("compacted", 0)).Records),
		len(offsets))
	if want := map[bool]string{true: "2 2 1", false: "0 1 0"}[kept]; got != want {
		t.Fatalf("the numbers of old records, compacted records and offsets are %s, want %s", got, want)
	}
}

// putBack lets the cluster write a later history, and then gives it its present disks again. It is down for two hours.
func (h *history) putBack() {
	was := h.snapshot("snapshot")
	h.write("x")
	h.Kill(h.nodes...)
	h.records = was.records
	for _, id := range h.nodes {
		h.Node(id).Disk = was.Disk(id)
	}
	time.Sleep(2 * time.Hour)
	h.link.changed = nil
}

// wantWait checks the level of the problem about the wait, "" for none, and the command in its advice.
func (h *history) wantWait(level, command string) api.Health {
	h.r.T.Helper()
	var got api.Health
	testkit.NoErr(h.r.T, h.Get(1, "/v1/health", &got))
	var p api.Problem
	if at := slices.IndexFunc(got.Problems, func(p api.Problem) bool { return p.Kind == "unconfirmed" }); at >= 0 {
		p = got.Problems[at]
	}
	if p.Level != level || !strings.Contains(p.Advice, command) {
		h.r.T.Fatalf("want the level %q and %q: %+v", level, command, got.Problems)
	}
	return got
}

func (h *history) confirmRestored() error { return h.Post(1, "/v1/cluster/confirm-restored", nil) }

func (h *history) resumeRetention() error { return h.Post(1, "/v1/cluster/release?all=true", nil) }

func (h *history) wantRefusal(what string, err error, text string) {
	h.r.T.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		h.r.T.Errorf("%s: %v, want %q", what, err, text)
	}
}

func TestPutBackClusterWaits(t *testing.T) {
	withHistory(t, 3, func(a *history) {
		a.addExpiring()
		a.putBack()
		a.start()

		// The nodes have not looked into the store yet.
		const advice = "cluster confirm restored"
		admin := kadm.NewClient(a.Client())
		deleted, _ := admin.DeleteTopic(a.r.T.Context(), "old") // the response has the error, too
		a.wantRefusal("an early topic delete", errors.New(deleted.ErrMessage), "put back")

		a.produce("bb")
		time.Sleep(time.Minute)
		if got := a.wantWait(api.LevelNote, "confirm restored"); !got.Healthy || got.Backup.State != api.BackupAtRisk {
			t.Errorf("%+v", got)
		}

		// The wait is in the metadata, so it needs no store after a restart.
		a.Crash(a.nodes...)
		a.link.down.Store(true)
		a.start()
		time.Sleep(5 * time.Minute)
		a.link.down.Store(false)
		a.wantExpiring(true)
		a.wantWait(api.LevelWarning, "confirm restored")

		a.wantRefusal("backup now", a.backUp(), advice)
		a.wantRefusal("backup forget", a.Post(1, "/v1/snapshots/forget?topic=t", nil), advice)
		a.wantRefusal("topic compact", a.Post(1, "/v1/topics/compacted/compact", nil), advice)
		a.wantRefusal("resume-retention", a.resumeRetention(), advice)
		admin = kadm.NewClient(a.Client())
		deleted, _ = admin.DeleteTopic(a.r.T.Context(), "old")
		a.wantRefusal("topic delete", errors.New(deleted.ErrMessage), advice)
		var all kadm.Offsets
		all.AddOffset("old", 0, -1, -1)
		emptied := testkit.Must(admin.DeleteRecords(a.r.T.Context(), all))
		a.wantRefusal("topic empty", emptied.Error(), "OPERATION_NOT_ATTEMPTED")
		_, err := admin.DeleteGroup(a.r.T.Context(), "billing")
		a.wantRefusal("DeleteGroups", err, "OPERATION_NOT_ATTEMPTED")
		_, err = admin.DeleteOffsets(a.r.T.Context(), "billing", kadm.TopicsSet{"t": {0: {}}})
		a.wantRefusal("OffsetDelete", err, "OPERATION_NOT_ATTEMPTED")
		_, err = operate.New(a.Client(), nil).DeleteGroup(a.r.T.Context(), "billing", true)
		a.wantRefusal("the dry run of group delete", err, "put back")
		if len(a.link.changed) > 0 {
			t.Errorf("the cluster has changed %v", a.link.changed)
		}
		a.wantRecords(a.Cluster)

		testkit.NoErr(t, a.confirmRestored())
		a.wantExpiring(true)
		a.wantWait("", "")
		a.want(api.BackupComplete, api.LevelNote)
		a.wantRestored(a.id)

		testkit.NoErr(t, a.resumeRetention())
		a.wantExpiring(false)
	})
}

// The cluster version of release 0.10 can store the wait, but not the pause after it.
func TestPutBackDuringAHold(t *testing.T) {
	withHistory(t, 1, func(a *history) {
		testkit.NoErr(t, a.Post(1, "/v1/cluster/upgrade/hold?release=0.10", nil))
		a.addExpiring()
		a.putBack()
		a.start()
		a.wantExpiring(true)

		a.wantRefusal("the confirmation", a.confirmRestored(), "--resume-retention")
		testkit.NoErr(t, a.Post(1, "/v1/cluster/confirm-restored?resume_retention=true", nil))
		a.wantExpiring(false)
		a.wantRestored(a.id)
	})
}

func TestPutBackWithoutAStore(t *testing.T) {
	for _, held := range []bool{false, true} {
		withHistory(t, 1, func(a *history) {
			if held {
				testkit.NoErr(t, a.Post(1, "/v1/cluster/upgrade/hold?release=0.10", nil))
			}
			a.addExpiring()
			a.putBack()
			a.Configure(func(cfg *config.Config) { cfg.ObjectStore.URL = "" })
			testkit.NoErr(t, confirm.WriteNote(a.Disk(1), inproc.DataDir))
			a.start()
			time.Sleep(time.Minute)
			a.Crash(1)
			a.start()
			a.wantExpiring(true)

			if held {
				testkit.NoErr(t, a.Post(1, "/v1/cluster/confirm-restored?resume_retention=true", nil))
			}
			testkit.NoErr(t, a.resumeRetention())
			a.Crash(1)
			a.start()
			a.wantExpiring(false)
		})
	}
}

// After a start of all nodes, only the store or the operator can say that no disk was put back.
func TestRetentionWaitsForTheStore(t *testing.T) {
	for name, end := range map[string]func(*history){
		"the store returns":    func(a *history) { a.link.down.Store(false) },
		"the operator resumes": func(a *history) { testkit.NoErr(a.r.T, a.resumeRetention()) },
	} {
		t.Run(name, func(t *testing.T) {
			withHistory(t, 3, func(a *history) {
				a.addExpiring()
				a.Stop(a.nodes...)
				time.Sleep(2 * time.Hour)
				a.link.down.Store(true)
				a.start()
				a.wantExpiring(true)
				a.wantWait(api.LevelNote, "resume-retention")

				end(a)
				a.wantExpiring(false)
				a.wantWait("", "")

				// A node that restarts alone learns it from the others.
				a.link.down.Store(true)
				for _, id := range a.nodes {
					a.Stop(id)
					a.Start(id)
					a.AwaitReady()
					time.Sleep(5 * time.Second)
				}
				time.Sleep(time.Minute)
				a.wantWait("", "")
			})
		})
	}
}

// TestNoDeletionWithoutASurvey: only the listing of the folders fails, so the cluster goes on writing.
func TestNoDeletionWithoutASurvey(t *testing.T) {
	withHistory(t, 1, func(a *history) {
		for _, restart := range []bool{false, true} {
			a.link.blind.Store(true)
			time.Sleep(40 * time.Second)
			if restart {
				a.Stop(1)
				a.start()
			}

			a.link.deleted.Store(0)
			for range 3 { // each backup makes an older token needless
				a.write("a")
			}
			a.wantRefusal("backup forget", a.Post(1, "/v1/snapshots/forget?topic=t", nil), "other histories")
			if n := a.link.deleted.Load(); n > 0 {
				t.Errorf("%d objects are deleted; restart: %v", n, restart)
			}

			a.link.blind.Store(false)
			testkit.NoErr(t, a.Post(1, "/v1/snapshots/forget?topic=t", nil))
			if a.link.deleted.Load() == 0 {
				t.Error("nothing is deleted after a survey")
			}
		}
	})
}

// TestPutBackClusterSparesTheSource has a mirror that writes offsets back and forwards writes, and a rollback copy.
func TestPutBackClusterSparesTheSource(t *testing.T) {
	withHistory(t, 1, func(a *history) {
		t := a.r.T
		source := a.r.Kafka("source", kafkamodel.Options{})
		orders, payments := source.CreateTopic("orders", 1).Partition(0), source.CreateTopic("payments", 1).Partition(0)
		orders.Append("a", "b", "c")
		payments.Append("a")
		testkit.NoErr(t, a.Post(1, "/v1/mirrors/old?forward=true&"+url.Values{"from": source.Addrs()}.Encode(), nil))
		time.Sleep(time.Minute)
		testkit.NoErr(t, a.Post(1, "/v1/mirrors/old/promote/keep-source?topic=payments&keep_seconds=2000000", nil))
		time.Sleep(time.Minute)

		use := func(offset int64) (forwarded error) {
			client := a.Client(kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
			defer client.Close()
			var offsets kadm.Offsets
			offsets.AddOffset("orders", 0, offset, -1)
			testkit.NoErr(t, kadm.NewClient(client).CommitAllOffsets(a.r.T.Context(), "billing", offsets))
			testkit.NoErr(t, client.ProduceSync(a.r.T.Context(), &kgo.Record{Topic: "payments"}).FirstErr())
			forwarded = client.ProduceSync(a.r.T.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
			time.Sleep(time.Minute)
			return forwarded
		}
		wantSource := func(want string) {
			t.Helper()
			got := fmt.Sprint(source.Committed("billing", "orders", 0).At, len(orders.Records()), len(payments.Records()))
			if got != want {
				t.Fatalf("the offset and the numbers of records in the source are %s, want %s", got, want)
			}
		}
		testkit.NoErr(t, use(1))
		wantSource("1 4 2")

		a.putBack()
		orders.MoveStart(2)
		a.start()
		if use(3) == nil {
			t.Error("a write is forwarded")
		}
		wantSource("1 2 2")

		testkit.NoErr(t, a.confirmRestored())
		time.Sleep(time.Minute)
		wantSource("1 2 2")
		if log := testkit.Must(a.Read("orders", 0)); len(log.Records) != 4 {
			t.Errorf("the mirror has followed the log start of its source: %+v", log)
		}
	})
}

// The copy of a stopped cluster has the newest token. Only its addresses show what it is.
func TestCopyElsewhereSendsNothing(t *testing.T) {
	withHistory(t, 1, func(a *history) {
		a.addExpiring()
		a.Stop(1)
		b := a.snapshot("b")
		time.Sleep(2 * time.Hour)
		b.Start(1)
		time.Sleep(11 * time.Minute)
		if len(b.link.changed) > 0 {
			t.Errorf("the copy has changed %v", b.link.changed)
		}

		// With the note, the data that has survived the wait stays.
		b.Stop(1)
		testkit.NoErr(t, confirm.WriteNote(b.Disk(1), inproc.DataDir))
		b.start()
		b.wantExpiring(true)
	})
}
