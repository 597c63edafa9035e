//go:build integration

package integration

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/param"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// waitTimeout is the limit for everything that must happen.
const waitTimeout = 2 * time.Minute

// shop is a cluster with an object store.
type shop struct {
	*inproc.Cluster
	t      *testing.T
	r      *inproc.Env
	store  *buckettest.Mem
	client *kgo.Client
	admin  *kadm.Client
}

func withShop(t *testing.T, nodes int, test func(*shop)) {
	t.Helper()
	inproc.Run(t, testnode.Start, func(r *inproc.Env) { test(newShop(r, "shop", nodes, buckettest.NewMem())) })
}

func newShop(r *inproc.Env, name string, nodes int, store *buckettest.Mem) *shop {
	settings := map[string]string{"group.partitions": "2"}
	s := &shop{Cluster: r.ClusterWithStore(name, nodes, store, settings), t: r.T, r: r, store: store}
	s.connect()
	return s
}

func (s *shop) connect() {
	s.client = s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.admin = kadm.NewClient(s.client)
}

// tiered are the settings of a topic whose segments are small, and become remote at once.
var tiered = []string{"remote.storage.enable=true", "local.retention.bytes=1", "segment.bytes=1048576"}

func (s *shop) create(topic string, partitions int32, settings ...string) {
	s.t.Helper()
	configs, err := param.ParseConfigs(settings)
	testkit.NoErr(s.t, err)
	_, err = s.admin.CreateTopic(context.Background(), partitions, -1, configs, topic)
	testkit.NoErr(s.t, err)
}

func (s *shop) delete(topic string) {
	s.t.Helper()
	_, err := s.admin.DeleteTopic(context.Background(), topic)
	testkit.NoErr(s.t, err)
	s.client.PurgeTopicsFromClient(topic)
}

// write appends n small records, each in a batch of its own.
func (s *shop) write(topic string, partition int32, n int) {
	s.t.Helper()
	for i := range n {
		r := &kgo.Record{Topic: topic, Partition: partition, Value: fmt.Appendf(nil, "%s %d", topic, i)}
		testkit.NoErr(s.t, s.client.ProduceSync(context.Background(), r).FirstErr())
		time.Sleep(time.Millisecond) // so that the times differ
	}
}

// fill appends n records of which no two fit into a segment, and waits until all but the last are remote.
func (s *shop) fill(topic string, partition int32, n int) {
	s.t.Helper()
	client := s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	time.Sleep(time.Second) // the partition learns the size of its segments
	var last *kgo.Record
	for i := range n {
		last = &kgo.Record{Topic: topic, Partition: partition, Value: []byte(strings.Repeat(fmt.Sprint(i%10), 530_000))}
		testkit.NoErr(s.t, client.ProduceSync(context.Background(), last).FirstErr())
	}
	s.r.Eventually(waitTimeout, "remote segments", func() error {
		return expectLocalStart(s.admin, topic, partition, last.Offset)
	})
}

func expectLocalStart(client *kadm.Client, topic string, partition int32, want int64) error {
	local, err := client.ListLocalLogStartOffsets(context.Background(), topic)
	if got := local[topic][partition].Offset; err == nil && got != want {
		err = fmt.Errorf("the local records begin at %d, not at %d", got, want)
	}
	return err
}

// commit sets the offsets of a group in the partitions from 0 on.
func (s *shop) commit(group, topic string, offsets ...int64) {
	s.t.Helper()
	var all kadm.Offsets
	for p, at := range offsets {
		all.Add(kadm.Offset{Topic: topic, Partition: int32(p), At: at, LeaderEpoch: -1, Metadata: "of " + group})
	}
	testkit.NoErr(s.t, s.admin.CommitAllOffsets(context.Background(), group, all))
}

// offsets returns the committed offsets of a group in a topic, which need not exist.
func (s *shop) offsets(group, topic string) map[int32]int64 {
	s.t.Helper()
	all, err := s.admin.FetchOffsets(context.Background(), group)
	testkit.NoErr(s.t, err)
	got := map[int32]int64{}
	for p, o := range all[topic] {
		got[p] = o.At
	}
	return got
}

func (s *shop) expectOffsets(group, topic string, offsets ...int64) {
	s.t.Helper()
	want := map[int32]int64{}
	for p, at := range offsets {
		want[int32(p)] = at
	}
	if got := s.offsets(group, topic); !maps.Equal(got, want) {
		s.t.Fatalf("%s has the offsets %v in %s, want %v", group, got, topic, want)
	}
}

// ask sends a request below /v1/topics to the first node that runs.
func (s *shop) ask(path string) (got api.Cloned, err error) {
	return got, s.Post(s.Running()[0], "/v1/topics/"+path, &got)
}

func (s *shop) copy(path string) api.Cloned {
	s.t.Helper()
	got, err := s.ask(path)
	testkit.NoErr(s.t, err)
	return got
}

func (s *shop) refuses(path string, status int, data ...string) {
	s.t.Helper()
	_, err := s.ask(path)
	e, ok := errors.AsType[*inproc.StatusError](err)
	lacks := func(part string) bool { return !strings.Contains(e.Text, part) }
	if !ok || e.Status != status || slices.ContainsFunc(data, lacks) {
		s.t.Fatalf("%s: %v, want status %d with %q", path, err, status, data)
	}
	golden(s.t, path, e.Text, testkit.MaskPattern(`records: \d+\)`, "records: <n>)")) // topics are ordered by id
}

// golden compares a message with the test's golden file.
func golden(t *testing.T, step, text string, masks ...testkit.Mask) {
	t.Helper()
	testkit.GoldenStep(t, step, text, append([]testkit.Mask{testkit.MaskIDs, testkit.MaskTimes}, masks...)...)
}

// recoveryPoint lets the next full minute pass, and returns it as the parameter at reads it.
func (s *shop) recoveryPoint() string {
	at := time.Now().Truncate(time.Minute).Add(time.Minute)
	time.Sleep(time.Until(at) + 5*time.Second)
	return at.UTC().Format(time.RFC3339)
}

// log returns all records of a partition, also the remote ones.
func (s *shop) log(topic string, partition int32) (log inproc.Log) {
	s.t.Helper()
	s.r.Eventually(waitTimeout, "the records of "+topic, func() (err error) {
		log, err = s.Read(topic, partition)
		if n := int64(len(log.Records)); err == nil && n != log.End-log.Start {
			err = fmt.Errorf("%d records between the offsets %d and %d", n, log.Start, log.End)
		}
		return err
	})
	return log
}

// expectBeginning checks that a partition has the records of want, and so many more.
func (s *shop) expectBeginning(topic string, partition int32, want inproc.Log, more int64) inproc.Log {
	s.t.Helper()
	got := s.log(topic, partition)
	if got.Start != want.Start || got.End != want.End+more {
		s.t.Fatalf("%s-%d has the offsets %d to %d, want %d to %d", topic, partition, got.Start, got.End, want.Start,
			want.End+more)
	}
	testkit.NoErr(s.t, inproc.Compare(got, want, inproc.Prefix))
	return got
}

// copied reports whether the origin of a topic was cleared.
func (s *shop) copied(topic string) bool {
	for line := range strings.Lines(s.r.Logs()) {
		if strings.Contains(line, "copied all segments of a topic") && strings.HasSuffix(line, "topic="+topic+"\n") {
			return true
		}
	}
	return false
}

func (s *shop) awaitCopied(topic string) {
	s.t.Helper()
	s.await("the copy of "+topic, func() bool { return s.copied(topic) })
}

func (s *shop) await(goal string, reached func() bool) {
	s.t.Helper()
	s.r.Eventually(waitTimeout, goal, func() error {
		if !reached() {
			return errors.New("not yet")
		}
		return nil
	})
}

// folder returns the beginning of the names of a partition's objects.
func (s *shop) folder(topic string, partition int) string {
	cluster := testnode.Broker(s.Cluster, s.Running()[0]).Source().Cluster()
	return fmt.Sprintf("%s/groups/%d/", cluster.ClusterID, cluster.Topic(topic).Partitions[partition].RaftGroupID)
}

// lose removes the objects whose names have a prefix.
func (s *shop) lose(prefix string) {
	for _, name := range s.store.Names(prefix) {
		s.store.Lose(name)
	}
}

// metric returns the sum of a metric of all running nodes.
func (s *shop) metric(name string) (sum float64) {
	s.t.Helper()
	for _, id := range s.Running() {
		var text string
		testkit.NoErr(s.t, s.Get(id, "/metrics", &text))
		var value float64
		_, rest, _ := strings.Cut(text, "\n"+name+" ")
		_, err := fmt.Sscan(rest, &value)
		testkit.NoErr(s.t, err)
		sum += value
	}
	return sum
}
