//go:build integration

package integration

import (
	"context"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/storage/record"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

const (
	day = 24 * time.Hour
	// A month has whole weeks, so that segments and retention are in the same phase at each of its ends.
	daysInMonth = 28
	// waking is the part of a day that the nodes live through. The date skips the rest.
	waking = 65 * time.Second
)

func TestLongSteadyLoadKeepsItsCosts(t *testing.T) {
	testkit.Long(t)
	liveThrough(t, 3)
}

func TestFull_SteadyLoadKeepsItsCosts(t *testing.T) {
	testkit.Full(t)
	liveThrough(t, 15)
}

// liveThrough runs the same load each day, and compares the costs of the last month with those of the second.
func liveThrough(t *testing.T, months int) {
	inproc.Run(t, startAging, func(r *inproc.Env) {
		s := newYearSite(r)
		var costs []map[string]int64
		for range months {
			costs = append(costs, s.month())
		}

		second, last := costs[1], costs[months-1]
		for _, name := range slices.Sorted(maps.Keys(last)) {
			var row []int64
			for _, c := range costs {
				row = append(row, c[name])
			}
			r.T.Logf("%s: %v", name, row)
			if last[name] > second[name]+second[name]/10 {
				r.T.Errorf("%s: %d in the second month, %d in the last", name, second[name], last[name])
			}
		}
	})
}

// yearSite is a cluster with backups in a versioned bucket, and one lasting topic of each kind.
type yearSite struct {
	*agingSite
	versioned *versionedStore
}

func newYearSite(r *inproc.Env) *yearSite {
	store := &versionedStore{Mem: buckettest.NewMem(), markers: map[string]bool{}}
	s := &yearSite{versioned: store}
	s.agingSite = newAgingSite(r, store.Mem, store)

	for name, settings := range map[string]map[string]string{
		"events":  {},
		"undated": {},
		"table":   {"cleanup.policy": "compact", "delete.retention.ms": fmt.Sprint(waking.Milliseconds())},
		"tiered":  {"remote.storage.enable": "true", "local.retention.ms": "86400000", "retention.ms": "1209600000"},
	} {
		topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 3}
		for setting, value := range settings {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: setting, Value: &value})
		}
		req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 60_000}
		req.Topics = append(req.Topics, topic)
		s.succeeds(testkit.Must(s.Request(1, req)).(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode)
	}
	return s
}

// month returns the medians of what the cluster holds at the end of a week, and the sums of what it does. A peak says
// less: the store is cleaned only weekly here, so a segment that expires just after a pass stays for a further week.
func (s *yearSite) month() map[string]int64 {
	costs, before := map[string]int64{}, s.versioned.work()
	weeks := map[string][]int64{}
	for n := range daysInMonth {
		s.day(n)
		if n%7 == 6 {
			for name, now := range s.holdings() {
				weeks[name] = append(weeks[name], now)
			}
		}
	}
	for name, held := range weeks {
		slices.Sort(held)
		costs[name] = held[len(held)/2]
	}
	for name, sum := range s.versioned.work() {
		costs[name] = sum - before[name]
	}
	return costs
}

func (s *yearSite) day(n int) {
	if n%7 == 0 {
		// A new leader goes by the store's dates, so it cleans there. The nodes' own timers do not follow the date.
		for id := 1; id <= 3; id++ {
			s.Stop(id)
			s.Start(id)
			s.AwaitReady()
		}
		time.Sleep(15 * time.Second)
		s.findLeaders()
		s.wave(3)
	}
	if n == 0 {
		time.Sleep(15 * time.Minute) // only so long after its start, a node removes old recovery points
	}

	now := s.date().UnixMilli()
	s.write("events", now, 0)
	s.write("undated", record.NoTimestamp, 0)
	s.write("tiered", now, 0)
	s.write("table", now, n%7*10)
	testkit.NoErr(s.r.T, s.Post(1, "/v1/snapshots?nodes=all&upload=true", new(any)))

	time.Sleep(waking)
	s.skipped.Add(int64(day - waking))
}

// write writes ten keys of 10 kB each, of which the last one is deleted.
func (s *yearSite) write(topic string, ms int64, firstKey int) {
	var b record.Builder
	for key := range 10 {
		r := record.Record{Timestamp: ms, Key: fmt.Append(nil, firstKey+key), Value: make([]byte, 10_000)}
		if key == 9 {
			r.Key, r.Value = fmt.Append(nil, "deleted at ", ms), nil
		}
		b.Append(r)
	}
	resp := testkit.Must(s.Request(testkit.Must(s.Leader(topic, 0)), &kmsg.ProduceRequest{
		Version: 12, Acks: -1, TimeoutMillis: 10_000, Topics: []kmsg.ProduceRequestTopic{{
			Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: testkit.Must(b.Build())}},
		}},
	})).(*kmsg.ProduceResponse)
	s.succeeds(resp.Topics[0].Partitions[0].ErrorCode)
}

// holdings measures all nodes together, and the store.
func (s *yearSite) holdings() map[string]int64 {
	synctest.Wait()
	h := map[string]int64{"goroutines": int64(runtime.NumGoroutine())}
	for _, id := range s.Running() {
		addFiles(h, s.Disk(id), inproc.DataDir)
	}
	delete(h, "bytes of Raft logs") // raftlog.max_bytes bounds them
	for _, name := range s.store.Names("") {
		h["objects"]++
		h["bytes of objects"] += int64(len(s.store.Bytes(name)))
	}

	host, _ := testnode.Broker(s.Cluster, 1).RaftGroups()
	backups := layout.New(s.store)
	folder := testkit.Must(backups.Cluster(testkit.Must(backups.Clusters(s.r.T.Context()))[0]))
	for _, r := range host.Replicas() {
		spec := r.Spec()
		m, err := folder.Newest(s.r.T.Context(), spec.Group, nil)
		if err == nil && spec.Kind != ident.KindPartition {
			h["bytes of "+spec.Topic] += m.Bytes()
		}
	}
	return h
}

// versionedStore keeps a delete marker for each deleted name, as S3 does with versioning and without a lifecycle rule.
type versionedStore struct {
	*buckettest.Mem
	mu      sync.Mutex
	markers map[string]bool
	passed  int64
}

func (v *versionedStore) Delete(ctx context.Context, name string) error {
	v.mu.Lock()
	v.markers[name] = true
	v.mu.Unlock()
	return v.Mem.Delete(ctx, name)
}

// List counts the markers in the folders that each backup lists. The others need the manual's lifecycle rule.
func (v *versionedStore) List(ctx context.Context, from string, fn func(bucket.Object) error) error {
	dir, after := bucket.SplitFrom(from)
	v.mu.Lock()
	for name := range v.markers {
		if strings.HasSuffix(dir, "/fence/") && strings.HasPrefix(name, dir) && name > dir+after {
			v.passed++
		}
	}
	v.mu.Unlock()
	return v.Mem.List(ctx, from, fn)
}

func (v *versionedStore) work() map[string]int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	return map[string]int64{
		"passed delete markers": v.passed,
		"reads of the store":    int64(v.Calls(buckettest.OpRead)),
		"listings of the store": int64(v.Calls(buckettest.OpList)),
		"writes to the store":   int64(v.Calls(buckettest.OpPut) + v.Calls(buckettest.OpPutIfAbsent)),
	}
}
