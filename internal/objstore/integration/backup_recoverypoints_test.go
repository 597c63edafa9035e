//go:build integration

package integration

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// backupSite is a cluster in virtual time with the topic orders.
type backupSite struct {
	*inproc.Cluster
	t      *testing.T
	store  *buckettest.Mem
	client *kgo.Client
	parts  int32
}

func newBackupSite(
	r *inproc.Env, nodes int, parts int32, settings map[string]string, configs map[string]*string,
) *backupSite {
	s := &backupSite{t: r.T, store: buckettest.NewMem(), parts: parts}
	s.Cluster = r.ClusterWithStore("site", nodes, s.store, settings)
	s.client = s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	testkit.Must(kadm.NewClient(s.client).CreateTopic(r.T.Context(), parts, int16(nodes), configs, "orders"))
	return s
}

// produce writes a record into each partition.
func (s *backupSite) produce(size int) {
	for p := range s.parts {
		r := &kgo.Record{Topic: "orders", Partition: p, Value: make([]byte, size)}
		testkit.NoErr(s.t, s.client.ProduceSync(s.t.Context(), r).FirstErr())
	}
}

// sleepUntil waits for a second of the next minute.
func sleepUntil(second time.Duration) {
	time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + second*time.Second)))
}

func (s *backupSite) folder() *layout.Cluster {
	a := layout.New(s.store)
	return testkit.Must(a.Cluster(testkit.Must(a.Clusters(s.t.Context()))[0]))
}

// wantRecoveryPoint checks that the last full minute has all groups, and so many records in each partition.
func (s *backupSite) wantRecoveryPoint(records int64) {
	s.t.Helper()
	ctx, c := s.t.Context(), s.folder()
	all := func(context.Context, *layout.Cover) ([]string, error) { return nil, nil }
	cover := testkit.Must(c.ChooseRecoveryPoint(ctx, time.Now(), all))
	for _, g := range testkit.Must(c.RaftGroups(ctx)) {
		if !cover.Covers(g) {
			s.t.Fatalf("group %d is missing at %s", g, cover.At)
		}
		m := testkit.Must(cover.Backup(ctx, g))
		for _, corruption := range testkit.Must(layout.NewVerifier(c).Verify(ctx, m)).Corruption {
			s.t.Error(corruption)
		}
		if m.Kind == ident.KindPartition && m.NextOffset != records {
			s.t.Errorf("%s has %d records, want %d", m.Name, m.NextOffset, records)
		}
	}
}

// TestBusyMinute: a minute costs two writes for each busy partition and one for each node, and no checkpoint. Audits
// and fencing tokens add a few requests for any number of partitions. A node that is cut off vouches for nothing,
// although it still reaches the store.
func TestBusyMinute(t *testing.T) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, s := r.T, newBackupSite(r, 3, 6, nil, nil)
		s.produce(100)
		sleepUntil(59)
		sleepUntil(30)
		var mu sync.Mutex
		got := map[string]int{}
		s.store.Fault(func(op buckettest.Op, name string) error {
			mu.Lock()
			defer mu.Unlock()
			switch dir := path.Base(path.Dir(name)); {
			case strings.Contains(name, "/groups/1/") && (op == buckettest.OpPut || op == buckettest.OpPutIfAbsent):
				got["of the metadata"]++
			case dir != "nodes":
				got[fmt.Sprint(op, " ", dir)]++
			}
			return nil
		})
		s.produce(100)
		sleepUntil(1)
		s.produce(100)
		time.Sleep(29 * time.Second)
		s.store.Fault(nil)
		mu.Lock()
		for _, audit := range []string{"list objects", "read manifests"} {
			if got[audit] > 3*4 {
				t.Errorf("%d times %s, and each node may audit four groups", got[audit], audit)
			}
			delete(got, audit)
		}
		// Each node may draw a token, and so may the backup of the metadata that follows. Two nodes may store the same.
		for request, most := range map[string]int{
			"put-if-absent fence": 8, "delete fence": 8, "list fence": 25, "read fence": 70, "list .": 3 * 2,
		} {
			if got[request] > most {
				t.Errorf("%d times %s, want at most %d", got[request], request, most)
			}
			delete(got, request)
		}
		if n := got["of the metadata"]; n > 3*2 {
			t.Errorf("%d writes for the metadata", n)
		}
		delete(got, "of the metadata")
		want := map[string]int{"put objects": 6, "put-if-absent manifests": 6, "put moments": 3}
		if !maps.Equal(got, want) {
			t.Errorf("requests: %v, want %v", got, want)
		}
		mu.Unlock()
		s.wantRecoveryPoint(2)
		if strings.Count(r.Logs(), "Creating snapshot") > 3 { // each node takes a first one of the metadata
			t.Error("a replica took a checkpoint")
		}

		sleepUntil(30)
		cut := testkit.Must(s.Leader("orders", 0))
		for _, id := range slices.DeleteFunc(s.Running(), func(id int) bool { return id == cut }) {
			r.Net.Hang(s.Host(cut), s.RaftAddr(id))
			r.Net.Hang(s.Host(id), s.RaftAddr(cut))
		}
		sleepUntil(30)
		s.wantRecoveryPoint(3)
		at := time.Now().Truncate(time.Minute).UnixMilli()
		if notes := s.store.Names(fmt.Sprintf("%s/moments/%d-%d-", s.folder().ID(), at, cut)); len(notes) > 0 {
			t.Errorf("the node that is cut off has written %v", notes)
		}
	})
}

// TestFull_DaysOfCleaning: the remote segments that retention has removed leave the store after a day and some hours.
// The others stay.
func TestFull_DaysOfCleaning(t *testing.T) {
	testkit.Full(t)
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		t, s := r.T, newBackupSite(r, 1, 1, map[string]string{
			"object_store.keep": "1h", "object_store.upload_interval": "1h", "snapshot.retention_count": "1",
			"raft.heartbeat_interval": "5s", "raft.election_timeout": "10s",
		}, map[string]*string{
			"remote.storage.enable": new("true"), "segment.bytes": new("1048576"), "local.retention.bytes": new("1"),
		})
		indexes := func() int {
			return len(slices.DeleteFunc(s.store.Names(""), func(n string) bool { return path.Base(n) != "index" }))
		}
		time.Sleep(time.Minute) // the partition gets the size of its segments from an entry
		for range 6 {
			s.produce(900_000)
		}
		time.Sleep(2 * time.Hour)
		offsets := kadm.Offsets{}
		offsets.AddOffset("orders", 0, 3, -1)
		testkit.NoErr(t, testkit.Must(kadm.NewClient(s.client).DeleteRecords(t.Context(), offsets)).Error())
		time.Sleep(26 * time.Hour)
		if n := indexes(); n != 5 {
			t.Fatalf("%d remote segments are in the store after a day", n)
		}
		time.Sleep(9 * time.Hour)
		if n := indexes(); n != 2 {
			t.Fatalf("%d remote segments are in the store", n)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		consumer := s.Client(kgo.ConsumeTopics("orders"))
		for read := 0; read < 3; {
			fetches := consumer.PollFetches(ctx)
			testkit.NoErr(t, fetches.Err())
			read += fetches.NumRecords()
		}
	})
}
