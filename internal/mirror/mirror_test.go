//go:build integration

package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

// Rule M2.
func TestMirrorBeginsFarAboveTheEpochsOfTheSource(t *testing.T) {
	pairOptions{before: func(x *pair) { x.p.RaiseEpoch(2_000_000) }}.run(t, func(x *pair) {
		orders := x.old.Topic("orders")
		orders.AddPartitions(1)
		orders.Partition(1).RaiseEpoch(5_000_000)
		orders.Partition(1).Append("a=1")
		x.equalAt("orders", 1)
		got := x.describe("orders", false)
		if got.Partitions[0].LeaderEpoch < 3_000_000 || got.Partitions[1].LeaderEpoch < 6_000_000 {
			x.t.Fatalf("the partitions are %+v", got.Partitions)
		}
		if got.TopicID != orders.ID {
			x.t.Fatalf("the copy has the id %x, the source has %x", got.TopicID, orders.ID)
		}
	})
}

func TestMirrorFollowsTheLogStart(t *testing.T) {
	pairOptions{before: func(x *pair) {
		x.p.Append("a", "b")
		x.p.Append("c", "d", "e")
		x.p.MoveStart(3) // within a batch
	}}.run(t, func(x *pair) {
		x.p.MoveStart(4)
		x.equal()
		x.p.AppendAs(openWriter, "f")
		x.equal()
		x.paused(func() {
			x.p.Commit(openWriter)
			x.p.RaiseEpoch(1)
			x.p.MoveStart(x.p.Append("g", "h") + 1)
		})
		x.equal()
		x.paused(func() { x.p.MoveStart(x.p.Append("i") + 1) })
		x.equal()
		x.neverStopped()
	})
}

func TestMirrorHasTheTransactionsOfTheSource(t *testing.T) {
	eachFlavour(t, func(x *pair) {
		other := kafkamodel.Producer{ID: 8, Transactional: true}
		x.p.AppendAs(openWriter, "d=1")
		x.p.AppendAs(other, "e=1")
		x.p.Abort(other)
		x.equal()
		x.p.AppendAs(other, "f=1")
		x.p.Commit(openWriter)
		x.p.Commit(other)
		x.equal()
	})
}

// Rule M9.
func TestMirrorEndsWithinAJoinedBatch(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.paused(func() {
			x.p.Append("d=1", "e=1")
			x.p.Join(0, 5)
		})
		x.equal()
	})
}

func TestNewTopicsAndSettingsFollow(t *testing.T) {
	pairOptions{
		source: kafkamodel.Options{Settings: map[string]string{"retention.ms": "1234567", "min.insync.replicas": "2"}},
		params: []string{"topics=o*", "exclude=old-*"}, settings: []string{"leader.replication.throttled.replicas=*"},
	}.run(t, func(x *pair) {
		for _, name := range []string{"offers", "old-offers", "carts"} {
			x.old.CreateTopic(name, 1).Partition(0).Append("a=1")
		}
		x.equalAt("offers", 0)
		if status, _ := x.status(); len(status.Topics) != 2 {
			x.t.Fatalf("the topics are %+v", status.Topics)
		}
		x.old.Topic("orders").Set("max.message.bytes", "5000")
		time.Sleep(6 * time.Minute)
		asked := []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"},
		}
		resp, err := x.Request(1, &kmsg.DescribeConfigsRequest{Version: 2, Resources: asked})
		must(x.t, err)
		want := map[string]string{
			"retention.ms": "1234567", "max.message.bytes": "5000", "leader.replication.throttled.replicas": "",
		}
		for _, c := range resp.(*kmsg.DescribeConfigsResponse).Resources[0].Configs {
			if value, ok := want[c.Name]; ok && c.Value != nil && *c.Value == value {
				delete(want, c.Name)
			}
		}
		if len(want) > 0 {
			x.t.Fatalf("the copy lacks %v", want)
		}
	})
}

// Rule M21.
func TestMetadataCreatesNoTopicThatBelongsToTheSource(t *testing.T) {
	pairOptions{source: kafkamodel.Options{AutoCreate: true}}.run(t, func(x *pair) {
		time.Sleep(5 * time.Second) // the next survey is far away
		x.old.CreateTopic("carts", 2).Partition(1).Append("a=1")
		x.describe("carts", true)
		x.equalAt("carts", 1)
		must(x.t, kerr.ErrorForCode(x.describe("own", true).ErrorCode))
		if asked := x.old.AutoCreationAsked(); len(asked) > 0 {
			x.t.Fatalf("the source was asked to create %q", asked)
		}
		x.r.Net.Cut(inproc.Everyone, x.old.Addrs()...)
		x.describe("unknown", true)
		if code := x.describe("unknown", false).ErrorCode; code != kerr.UnknownTopicOrPartition.Code {
			x.t.Fatalf("without the source, a new topic has the error %d", code)
		}
	})
}

// Rule M24.
func TestAddressThatLeadsToAnotherClusterIsNotCopied(t *testing.T) {
	pairOptions{source: kafkamodel.Options{Flavour: kafkamodel.Kafka22}}.run(t, func(x *pair) {
		other := x.r.Kafka("other", kafkamodel.Options{Flavour: kafkamodel.Kafka22})
		other.CreateTopic("orders", 1).Partition(0).Append("w", "x", "y", "z")
		leadTo := func(target string) {
			x.r.Net.Redirect(x.Host(1), x.old.Addr(1), target)
			x.r.Net.Cut(x.Host(1), x.old.Addr(1))
			x.r.Net.Heal(x.Host(1), x.old.Addr(1))
		}
		leadTo(other.Addr(1))
		x.waits()
		time.Sleep(time.Minute)
		x.endsAt(3)
		x.old.Down(1)
		x.old.Up(1)
		x.r.Net.Redirect(x.Host(1), "real:9092", x.old.Addr(1))
		x.do("alter", "resolve=old-1=real")
		x.p.Append("d=1")
		x.equal()
	})
}

func TestMirrorNeedsNoFetchSession(t *testing.T) {
	eachFlavour(t, func(x *pair) {
		for _, slots := range []int{10, 0, 10} {
			x.old.LimitSessions(slots)
			x.old.ForgetSessions()
			x.p.Append("d=1")
			x.equal()
		}
	})
}

// lastIndexes returns the last index of each Raft log of orders on node 1.
func (x *pair) lastIndexes() (all []uint64) {
	var got api.Replicas
	must(x.t, x.Get(1, "/v1/replicas", &got))
	for _, r := range got.Replicas {
		if r.Topic == "orders" {
			all = append(all, r.LastIndex)
		}
	}
	slices.Sort(all)
	return all
}

func TestQuietPartitionsCostLittle(t *testing.T) {
	pairOptions{before: func(x *pair) { x.old.Topic("orders").AddPartitions(19) }}.run(t, func(x *pair) {
		time.Sleep(15 * time.Second)
		var fetches, named atomic.Int64
		x.old.Hook(func(c kafkamodel.Call) kafkamodel.Action {
			if req, ok := c.Request.(*kmsg.FetchRequest); ok {
				fetches.Add(1)
				named.Add(int64(len(req.Topics)))
			}
			return kafkamodel.Action{}
		})
		before := x.lastIndexes()
		time.Sleep(time.Minute)
		if after := x.lastIndexes(); len(before) < 20 || !slices.Equal(before, after) {
			x.t.Fatalf("the logs of the groups ended at %v, and end at %v", before, after)
		}
		if fetches.Load() == 0 || fetches.Load() > 125 || named.Load() > 0 {
			x.t.Fatalf("%d fetches in a minute have named %d topics", fetches.Load(), named.Load())
		}
	})
}

func TestMaxRateHoldsOnlyForFirstCopies(t *testing.T) {
	fill := func(x *pair) {
		for range 300 {
			x.p.Append(strings.Repeat("x", 10_000))
		}
	}
	pairOptions{params: []string{"max_rate=100000"}, before: fill}.start(t, func(x *pair) {
		time.Sleep(20 * time.Second)
		if end := x.log().End; end < 150 || end > 220 {
			x.t.Fatalf("%d batches of 10 kB were copied in 20 s", end)
		}
		x.equal()
		time.Sleep(10 * time.Second)
		x.paused(func() {
			fill(x)
			time.Sleep(15 * time.Second)
			x.endsAt(300)
			slow := kafkamodel.Action{Delay: 100 * time.Millisecond}
			x.old.Hook(func(kafkamodel.Call) kafkamodel.Action { return slow })
		})
		time.Sleep(5 * time.Second)
		x.endsAt(600)
	})
}

func TestNodeWithoutTheSourceHandsOver(t *testing.T) {
	pairOptions{nodes: 3}.run(t, func(x *pair) {
		time.Sleep(20 * time.Second)
		first := x.leaderNode()
		x.r.Net.Cut(x.Host(first), x.old.Addrs()...)
		x.p.Append("d=1")
		x.equal()
		time.Sleep(10 * time.Second)
		before := x.describe("orders", false).Partitions[0]
		time.Sleep(6 * time.Minute)
		if after := x.describe("orders", false).Partitions[0]; after.LeaderEpoch != before.LeaderEpoch {
			x.t.Fatalf("the partition was %+v, and is %+v", before, after)
		}
	})
}

func TestFullDiskFollowsOnlyTheLogStart(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		free := func(n uint64) {
			x.Disk(1).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: n, UsedBytes: 1<<40 - n})
			time.Sleep(time.Second)
		}
		free(3 << 19)
		x.p.Append("d=1")
		x.p.MoveStart(2)
		x.waits()
		time.Sleep(30 * time.Second)
		if got := x.log(); got.Start != 2 || got.End != 3 {
			x.t.Fatalf("the copy has the offsets %d to %d", got.Start, got.End)
		}
		free(1 << 39)
		x.equal()
	})
}

func TestMirrorLogsInAgainInTime(t *testing.T) {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "old.properties"),
		[]byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=ann\nsasl.password=pw\n"), 0o600))
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		old := r.Kafka("old", kafkamodel.Options{
			Users:           map[string]string{"ann": "pw"},
			SessionLifetime: 20 * time.Second,
		})
		x := &pair{t: r.T, old: old, p: old.CreateTopic("orders", 1).Partition(0)}
		x.site = newSite(r, 1, map[string]string{"mirror.clients": dir})
		x.create(old.Addrs(), "open=true")
		time.Sleep(2 * time.Minute)
		x.p.Append("a=1")
		x.equal()
		if strings.Contains(r.Logs(), "mirror waits") {
			r.T.Fatal("a request has failed")
		}
	})
}

func TestChainOfMirrors(t *testing.T) {
	pairOptions{}.run(t, func(x *pair) {
		x.p.AppendAs(openWriter, "d=1")
		far := &pair{t: x.t, old: x.old, site: &site{x.r.Cluster("far", 1, nil), x.r}}
		far.create(x.Addrs())
		far.equal()
		x.p.RaiseEpoch(1)
		x.p.Abort(openWriter)
		x.p.MoveStart(1)
		x.Crash(1)
		x.Start(1)
		far.equal()
		x.neverStopped()

		var circle api.MirrorPlan
		must(x.t, x.Post(1, "/v1/mirrors/back?replace=true&from="+far.Addr(1), &circle))
		if len(circle.Topics) > 0 || !strings.Contains(fmt.Sprint(circle.Skipped), "orders") {
			x.t.Fatalf("the plan of a circle is %+v", circle)
		}
	})
}

// TestRandomMirror disturbs both sides. The copy is always a beginning of the source, and never stops.
func TestRandomMirror(t *testing.T) {
	seeds := 3
	if os.Getenv("CHRONIK_FULL") != "" {
		seeds = 40
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			o := pairOptions{nodes: 3, source: kafkamodel.Options{
				Brokers: 3,
				Flavour: kafkamodel.Flavour(seed / 2 % 2),
			}}
			o.nodeSettings, o.settings = drawReplicas(seed)
			var lenient []inproc.Leniency
			if seed%2 == 1 {
				o.settings, lenient = append(o.settings, "cleanup.policy=compact"), []inproc.Leniency{inproc.Compacted}
			}
			o.run(t, func(x *pair) {
				w := &walk{pair: x, random: rand.New(rand.NewPCG(uint64(seed), 0)), compacts: lenient != nil}
				for range 60 {
					w.write()
					w.disturb()
					time.Sleep(time.Duration(w.random.IntN(1500)) * time.Millisecond)
					if here, err := x.Read("orders", 0); err == nil { // else it has no leader at present
						must(x.t, inproc.Compare(inproc.LogOf(x.p), here, append(lenient, inproc.Prefix)...))
					}
				}
				w.heal()
				x.equal(lenient...)
				x.neverStopped()
			})
		})
	}
}

// walk makes the steps of TestRandomMirror.
type walk struct {
	*pair
	random   *rand.Rand
	compacts bool
	open     [2]bool // the producers with an open transaction
}

func (w *walk) record() string { return fmt.Sprintf("k%d=%d", w.random.IntN(8), w.random.Int()) }

func (w *walk) write() {
	for range w.random.IntN(4) {
		i := w.random.IntN(len(w.open))
		producer := kafkamodel.Producer{ID: int64(i + 1), Transactional: true}
		switch n := w.random.IntN(6); {
		case n < 2:
			w.p.Append(w.record(), w.record())
		case n < 4 || !w.open[i]:
			w.p.AppendAs(producer, w.record(), w.record())
			w.open[i] = true
		case n == 4:
			w.p.Commit(producer)
			w.open[i] = false
		default:
			w.p.Abort(producer)
			w.open[i] = false
		}
	}
}

func (w *walk) disturb() {
	node, state := 1+w.random.IntN(3), w.p.State()
	switch w.random.IntN(16) {
	case 0, 1:
		w.p.MoveLeader(int32(node))
	case 2, 3:
		if w.compacts {
			w.p.Compact(kafkamodel.Cleaning{})
		}
	case 4:
		w.p.MoveStart(state.Start + w.random.Int64N(state.Stable-state.Start+1))
	case 5:
		w.old.Throttle(time.Second)
	case 6:
		w.r.Net.Hang(w.Host(node), w.old.Addr(state.Leader))
	case 7:
		w.r.Net.Cut(w.Host(node), w.old.Addrs()...)
	case 8:
		w.old.ForgetSessions()
	case 9:
		down := [][]int{{node}, {node}, {1, 2, 3}}[w.random.IntN(3)]
		w.Crash(down...)
		w.Start(down...)
	default:
		w.heal()
	}
}

func (w *walk) heal() {
	w.old.Throttle(0)
	w.r.Net.Heal(inproc.Everyone, w.old.Addrs()...)
}

// TestRemoteRecordsOfAMirror: the console's search and verify read records that are only in the object store.
func TestRemoteRecordsOfAMirror(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, store, old := r.T, buckettest.NewMem(), r.Kafka("old", kafkamodel.Options{})
		old.CreateTopic("t", 1).Partition(0).Append("a=1", "b=2", "c=3")
		s := &site{r.ClusterWithStore("site", 1, store, nil), r}
		s.create(old.Addrs())
		r.Eventually(time.Minute, "the copy", func() error { return s.Compare(old, "t", 0) })
		changed, err := kadm.NewClient(s.Client()).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
			{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.ms", Value: new("1")},
		}, "t")
		must(t, err)
		must(t, changed[0].Err)
		r.Eventually(3*time.Minute, "all records are remote", func() error {
			var got api.TopicStorage
			if err := s.Get(1, "/v1/topics/t/storage", &got); err != nil || got.DiskBytes > 0 || got.RemoteBytes == 0 {
				return fmt.Errorf("%+v, %w", got, err)
			}
			return nil
		})
		type found struct {
			Records  []struct{ Offset int64 }
			Errors   []adminapi.PartitionError
			Warnings []string
		}
		search := func() (page found) {
			t.Helper()
			must(t, s.Get(1, "/v1/topics/t/records?from=earliest", &page))
			return page
		}

		store.Fault(func(_ buckettest.Op, name string) error {
			if strings.Contains(name, "/segments/") {
				return errors.New("out of order")
			}
			return nil
		})
		golden(t, "the first search", search().Warnings...)
		time.Sleep(30 * time.Second)
		if got := s.verified("t"); got.Records != 0 || !strings.Contains(got.Error, "out of order") {
			t.Errorf("the verification lacks the error of the store: %+v", got)
		}
		golden(t, "the second search", fmt.Sprint(search().Errors))

		store.Fault(nil)
		time.Sleep(3 * time.Minute) // the node forgets the failure
		s.checkVerified("t", 3, "")
		if got := search(); len(got.Records) != 3 {
			t.Errorf("the search answers %+v", got)
		}
	})
}

// weekLater lists the notes of deleted groups as if they were eight days older.
type weekLater struct{ *buckettest.Mem }

func (w weekLater) List(ctx context.Context, dir string, fn func(bucket.Object) error) error {
	return w.Mem.List(ctx, dir, func(o bucket.Object) error {
		if strings.Contains(o.Name, "/deleted/") && path.Base(o.Name) != "latest" {
			o.Modified = o.Modified.Add(-8 * 24 * time.Hour)
		}
		return fn(o)
	})
}

// TestDeletedTopicLeavesTheStore: rule W4. Each start of the node brings a search.
func TestDeletedTopicLeavesTheStore(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, store := r.T, weekLater{buckettest.NewMem()}
		site := r.ClusterWithStore("site", 1, store, nil)
		client := site.Client(kgo.AllowAutoTopicCreation())
		must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "gone"}, &kgo.Record{Topic: "kept"}).FirstErr())
		count := func(part string) int { return strings.Count(fmt.Sprint(store.Names("")), part) }
		await := func(goal string, reached func() bool) {
			r.Eventually(3*time.Minute, goal, func() error {
				if !reached() {
					return errors.New(strings.Join(store.Names(""), "\n"))
				}
				return nil
			})
		}
		await("both topics are stored", func() bool { return count("/topics/") == 2 && count("/deleted/first") == 1 })
		_, err := kadm.NewClient(client).DeleteTopic(t.Context(), "gone")
		must(t, err)
		site.Stop(1)
		site.Start(1)
		await("the topic is noted", func() bool { return count("/deleted/") == 3 })
		site.Stop(1)
		site.Start(1)
		await("the topic is gone", func() bool { return count("/deleted/") == 2 && count("/topics/") == 1 })
		var topics map[string]any
		must(t, site.Post(1, "/v1/snapshots/forget?dry_run=true&topic=kept", &topics))
		if topics["stored_bytes"] == nil {
			t.Errorf("the dry run lacks the size: %v", topics)
		}
		if err := site.Post(1, "/v1/snapshots/forget?dry_run=true&topic=gone", nil); err == nil {
			t.Error("the store still has a snapshot of the deleted topic")
		}
	})
}

// share accepts all records of a topic in the share group "jobs", and returns their values.
func (x *takeover) share(topic string) (values []string) {
	x.t.Helper()
	earliest := []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: "share.auto.offset.reset", Value: new("earliest")},
	}
	resp, err := x.Request(1, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "jobs", Configs: earliest},
		},
	})
	must(x.t, err)
	must(x.t, kerr.ErrorForCode(resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode))
	client := x.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			values = append(values, string(r.Value))
			r.Ack(kgo.AckAccept)
		})
	}
	return values
}

func TestShareGroupReadsAMirrorAndGoesOnAfterTheCutover(t *testing.T) {
	takeoverOptions{}.run(t, func(x *takeover) {
		if got := x.share("orders"); !slices.Equal(got, []string{"a", "b"}) {
			x.t.Fatalf("the copy: %q", got)
		}
		x.orders.Partition(0).Append("c")
		x.promote()
		x.expectStored(x.send(sent{value: "own"}), 3)
		if got := x.share("orders"); !slices.Equal(got, []string{"c", "own"}) {
			x.t.Fatalf("after the cutover: %q", got)
		}
	})
}
