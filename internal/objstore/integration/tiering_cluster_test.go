//go:build integration

package integration

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// tieringSite is a cluster of three nodes with the tiered topic "t". Each record of its only partition fills a segment.
type tieringSite struct {
	*inproc.Env
	c      *inproc.Cluster
	store  *buckettest.Mem
	client *kgo.Client
}

// withTieringSite runs a test. The topic has one further setting.
func withTieringSite(t *testing.T, name, value string, test func(*tieringSite)) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		s := &tieringSite{Env: r, store: buckettest.NewMem()}
		// The capture of a backup would keep files for a while.
		s.c = r.ClusterWithStore("a", 3, s.store, map[string]string{"object_store.upload_interval": "365d"})
		s.client = s.c.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		configs := map[string]*string{"remote.storage.enable": new("true"), "segment.bytes": new("1500"), name: &value}
		_, err := kadm.NewClient(s.client).CreateTopic(r.T.Context(), 1, 3, configs, "t")
		testkit.NoErr(s.T, err)
		time.Sleep(time.Second) // the size of the segments is an entry
		test(s)
	})
}

func (s *tieringSite) produce(records int) {
	s.T.Helper()
	for range records {
		testkit.NoErr(s.T, s.client.ProduceSync(s.T.Context(), &kgo.Record{Value: make([]byte, 1000)}).FirstErr())
	}
}

func (s *tieringSite) leader() int {
	s.T.Helper()
	id, err := s.c.Leader("t", 0)
	testkit.NoErr(s.T, err)
	return id
}

// files counts the files of segments below a directory of a node.
func (s *tieringSite) files(node int, dir string) (n int) {
	names, _ := vfs.List(s.c.Disk(node), dir) // it may have been removed meanwhile
	for _, name := range names {
		if strings.HasSuffix(name, ".seg") {
			n++
		} else if st, err := s.c.Disk(node).Stat(dir + "/" + name); err == nil && st.IsDir() {
			n += s.files(node, dir+"/"+name)
		}
	}
	return n
}

// awaitFiles waits until the nodes have so many files of segments.
func (s *tieringSite) awaitFiles(limit time.Duration, want int, nodes ...int) {
	s.T.Helper()
	s.Eventually(limit, "the files are removed", func() error {
		for _, node := range nodes {
			if n := s.files(node, "data/replicas"); n != want {
				return fmt.Errorf("node %d has %d files, want %d", node, n, want)
			}
		}
		return nil
	})
}

// problem returns the problem of that kind, or nil. The verdict of the web console must have it, too.
func (s *tieringSite) problem(kind string) *api.Problem {
	s.T.Helper()
	var h api.Health
	var o api.Overview
	testkit.NoErr(s.T, errors.Join(s.c.Get(1, "/v1/health", &h), s.c.Get(1, "/v1/overview", &o)))
	at := slices.IndexFunc(h.Problems, func(p api.Problem) bool { return p.Kind == kind })
	shown := slices.ContainsFunc(o.Problems, func(p api.ShortProblem) bool { return p.Kind == kind })
	if shown != (at >= 0) {
		s.T.Errorf("the problems are %+v, and the console shows %+v", h.Problems, o.Problems)
	}
	if at < 0 {
		return nil
	}
	return &h.Problems[at]
}

// TestQuietPartition: all files go although no further record comes, and operators see where the records are.
func TestQuietPartition(t *testing.T) {
	withTieringSite(t, "local.retention.ms", "5000", func(s *tieringSite) {
		s.produce(5)
		s.awaitFiles(3*time.Second, 5, 1, 2, 3)
		s.awaitFiles(7*time.Second, 1, 1, 2, 3)
		s.awaitFiles(12*time.Second, 0, 1, 2, 3)
		var got api.TopicStorage
		var list struct{ Topics []adminapi.Topic }
		testkit.NoErr(s.T, errors.Join(s.c.Get(2, "/v1/topics/t/storage", &got), s.c.Get(2, "/v1/topics", &list)))
		if !got.Tiered || got.AllDiskBytes != 0 || got.RemoteBytes < 5000 || got.Partitions[0].LocalStartOffset != 5 {
			s.T.Errorf("the storage is %+v", got)
		}
		if got.Requests.Put < 10 || got.RequestDollars <= 0 || got.MonthlyDollars <= 0 {
			s.T.Errorf("the costs are %+v", got)
		}
		if sum := list.Topics[0].Totals; sum.RemoteBytes != got.RemoteBytes || sum.SizeBytes != 0 || sum.Records != 5 {
			s.T.Errorf("the list of topics has %+v", sum)
		}
		changes := []kadm.AlterConfig{
			{Name: "remote.storage.enable", Value: new("false")}, {Name: "cleanup.policy", Value: new("compact")},
		}
		_, err := operate.New(s.client, nil).AlterTopic(s.T.Context(), "t", changes, false)
		testkit.GoldenErr(s.T, "compaction of remote segments", err)
	})
}

// TestFullFollower: a node that takes no entries frees the segments that are remote on the others (rule S29).
func TestFullFollower(t *testing.T) {
	withTieringSite(t, "local.retention.bytes", "1000", func(s *tieringSite) {
		s.store.ReadOnly(true)
		s.produce(8)
		time.Sleep(api.OverdueSeconds*time.Second + time.Second)
		if p := s.problem(finding.Overdue.Name); p == nil || !strings.Contains(p.Text, "read-only") {
			s.T.Errorf("with a store that is read-only: %+v", p)
		}
		full := s.leader()%3 + 1
		s.c.Disk(full).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, UsedBytes: 1 << 40})
		time.Sleep(time.Second)
		testkit.NoErr(s.T, s.client.ProduceSync(s.T.Context(), &kgo.Record{Value: make([]byte, 100_000)}).FirstErr())
		s.awaitFiles(0, 8, full)
		s.store.ReadOnly(false)
		s.awaitFiles(30*time.Second, 1, 1, 2, 3)
		s.c.Disk(full).TestingSetDiskUsage(vfs.DiskUsage{TotalBytes: 1 << 40, AvailBytes: 1 << 39, UsedBytes: 1 << 39})
		s.Eventually(30*time.Second, "all have the same records", func() error {
			var want, got api.Digest
			const path = "/v1/digest?topic=t&partition=0"
			err := errors.Join(s.c.Get(full%3+1, path, &want), s.c.Get(full, path, &got))
			if err != nil || got != want || got.Records != 9 {
				return fmt.Errorf("%+v, want %+v: %w", got, want, err)
			}
			return nil
		})
	})
}

// TestNodeWithAnotherStore: the preferred leader uses another store. The others lead instead (rule S30).
func TestNodeWithAnotherStore(t *testing.T) {
	withTieringSite(t, "local.retention.bytes", "1000", func(s *tieringSite) {
		s.produce(3)
		s.awaitFiles(5*time.Second, 1, 1, 2, 3)
		wrong, other := s.leader(), buckettest.NewMem()
		restart := func(store *buckettest.Mem) {
			s.c.Stop(wrong)
			s.c.Store = store
			s.c.Start(wrong)
			s.c.AwaitReady()
			time.Sleep(15 * time.Second) // leaderships return to preferred leaders within this time
		}
		restart(other)
		if s.leader() == wrong || strings.Contains(s.Logs(), "handing over leaderships: other nodes") {
			s.T.Errorf("the leadership has returned to node %d", wrong)
		}
		p := s.problem(finding.WrongStore.Name)
		if p == nil || !slices.Equal(p.Nodes, []int32{int32(wrong)}) {
			s.T.Fatalf("the problem is %+v", p)
		}
		golden(s.T, "advice", p.Advice, testkit.MaskPattern(`[A-Z2-7]{26}`, "<store>"))
		elect := kadm.TopicsSet{"t": {0: {}}}
		_, err := kadm.NewClient(s.client).ElectLeaders(s.T.Context(), kadm.ElectPreferredReplica, elect)
		testkit.NoErr(s.T, err)
		s.produce(3)
		s.awaitFiles(10*time.Second, 1, 1, 2, 3)
		written := strings.Contains(fmt.Sprint(other.Names("")), "/segments/")
		if s.leader() == wrong || written || !strings.Contains(s.Logs(), "handing over leaderships: other nodes") {
			s.T.Errorf("node %d leads, and the other store has %v", s.leader(), other.Names(""))
		}
		restart(s.store)
		if p := s.problem(finding.WrongStore.Name); p != nil || s.leader() != wrong {
			s.T.Errorf("with the right store again, node %d leads: %+v", s.leader(), p)
		}
	})
}
