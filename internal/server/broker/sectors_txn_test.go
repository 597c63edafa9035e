//go:build integration

package broker

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/inproc"
)

// withTransactions gives t a checkpoint of transactions, of which every second one is aborted. A bad sector at one of
// the aborted values takes its marker.
func withTransactions(t *testing.T, test func(s *sectorSite, aborted [][]byte)) {
	withSectorSite(t, 3, smallValue, func(s *sectorSite) {
		cl := s.Client(append(usualOptions(), kgo.TransactionalID("id"),
			kgo.ProducerBatchCompression(kgo.NoCompression()))...)
		var aborted [][]byte
		for i := range 7 {
			value, commits := testkit.Noise(uint64(100+i), 3000-i%2*2900), i%2 == 0
			testkit.NoErr(s.t, cl.BeginTransaction())
			testkit.NoErr(s.t, cl.ProduceSync(s.t.Context(), &kgo.Record{Topic: "t", Value: value}).FirstErr())
			testkit.NoErr(s.t, cl.EndTransaction(s.t.Context(), kgo.TransactionEndTry(commits)))
			if commits {
				s.values = append(s.values, value)
			} else {
				aborted = append(aborted, value)
			}
		}
		cl.Close()

		time.Sleep(time.Second)
		for node := 1; node <= 3; node++ {
			s.takeCheckpoint(node, s.group())
		}
		s.add(1, smallValue)
		time.Sleep(time.Second)
		test(s, aborted)
	})
}

// wantCommitted writes a record within 10 s, and then reads the committed ones from each node.
func (s *sectorSite) wantCommitted() {
	s.t.Helper()
	s.add(1, smallValue)
	s.awaitNoProblems()

	for node := 1; node <= 3; node++ {
		(&txnCluster{trio: s.trio}).lead(s.group(), node)
		cl := s.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		var got [][]byte
		for len(got) < len(s.values) {
			fetched := cl.PollFetches(s.t.Context())
			testkit.NoErr(s.t, fetched.Err())
			fetched.EachRecord(func(r *kgo.Record) { got = append(got, r.Value) })
		}
		cl.Close()
		if !slices.EqualFunc(got, s.values, bytes.Equal) {
			s.t.Fatalf("node %d has %d committed records, want %d", node, len(got), len(s.values))
		}
	}
}

func TestCorruptMarkersOnAllNodes(t *testing.T) {
	withTransactions(t, func(s *sectorSite, aborted [][]byte) {
		s.Crash(1, 2, 3)
		s.zero(1, ".seg", aborted[0], 1024)
		s.zero(2, ".seg", aborted[0], 1024)
		s.zero(3, ".seg", aborted[2], 1024)
		s.Start(1, 2, 3)
		s.wantCommitted()
		s.wantReplaced(0)
	})
}

func TestCorruptMarkerWaitsForItsCopy(t *testing.T) {
	withTransactions(t, func(s *sectorSite, aborted [][]byte) {
		s.Crash(1, 2, 3)
		s.zero(1, ".seg", aborted[1], 1024)
		s.zero(2, ".seg", aborted[1], 1024)
		s.Start(1, 2)
		time.Sleep(20 * time.Second)

		all := s.problems()
		at := slices.IndexFunc(all, func(p api.Problem) bool { return p.Kind == finding.CorruptMajority.Name })
		if at < 0 {
			s.t.Fatalf("health has %+v", all)
		}
		testkit.Golden(s.t, "problem", all[at].Text+"\n"+all[at].Advice)

		s.Start(3)
		s.awaitNoProblems()
		s.wantCommitted()
		s.wantReplaced(0)
	})
}

// loseIndexes removes the index files of a stopped node, as a power cut may.
func (s *sectorSite) loseIndexes(node int) {
	s.t.Helper()
	for _, name := range filesBelow(s.Disk(node), inproc.DataDir) {
		if strings.HasSuffix(name, ".idx") {
			testkit.NoErr(s.t, s.Disk(node).Remove(name))
		}
	}
}

// It could not trim their entries, and so would fill the Raft log of its node.
func TestLeaderThatAwaitsARepairRefusesWrites(t *testing.T) {
	withTransactions(t, func(s *sectorSite, aborted [][]byte) {
		g := s.group()
		s.Stop(1, 2, 3)
		for node := 1; node <= 3; node++ {
			s.zero(node, ".seg", aborted[1], 1024)
			s.loseIndexes(node)
		}
		s.Start(1, 2, 3)

		var last []ident.Index
		for range 4 {
			testkit.WantErr(s.t, s.send("t", []byte("v"), 20*time.Second), context.DeadlineExceeded)
			last = append(last, s.parts(testkit.Must(s.Leader("t", 0))).host.Replica(g).Status().LastIndex)
		}
		if last[3] != last[1] {
			s.t.Errorf("the log has grown: %v", last)
		}
	})
}

// The entry that deletes the corrupt segment lies behind the one at which the replica waits.
func TestCorruptMarkerThatThePeersHaveDeleted(t *testing.T) {
	withTransactions(t, func(s *sectorSite, aborted [][]byte) {
		s.Crash(3)
		s.zero(3, ".seg", aborted[1], 1024)
		s.add(1, smallValue)
		all := kadm.Offsets{"t": {0: {Topic: "t", At: -1}}}
		testkit.NoErr(s.t, testkit.Must(kadm.NewClient(s.Client()).DeleteRecords(s.t.Context(), all)).Error())
		s.values = nil
		time.Sleep(5 * time.Second) // the follower applies it, too

		s.Start(3)
		s.wantCommitted()
		s.wantReplaced(1)
	})
}
