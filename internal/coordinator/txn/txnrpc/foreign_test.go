package txnrpc

import (
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// memoryLog is a partition with one record in each batch. A read returns 100 batches and takes 10 ms.
type memoryLog struct {
	batches  [][]byte
	aborted  []segment.Aborted
	start    int64
	isMirror bool
	fetching bool
}

const ownProducer = 1

func (l *memoryLog) add(batch []byte) {
	binary.BigEndian.PutUint64(batch, uint64(len(l.batches)))
	l.batches = append(l.batches, batch)
}

// transaction adds a record of a producer, and a marker with an epoch.
func (l *memoryLog) transaction(p txn.Producer, markerEpoch int16, commit bool) {
	first := int64(len(l.batches))
	b := record.Builder{Transactional: true}
	b.SetProducer(p.ID, p.Epoch, 0)
	b.Append(record.Record{Value: []byte("v")})
	l.add(testkit.Must(b.Build()))
	l.add(record.EndMarker(record.Marker{ProducerID: p.ID, Epoch: markerEpoch, Commit: commit, First: first}))
	if !commit {
		l.aborted = append(l.aborted, segment.Aborted{ProducerID: p.ID, First: first, Marker: first + 1})
	}
}

func (l *memoryLog) ownTransactions(n int) {
	for range n {
		l.transaction(txn.Producer{ID: ownProducer}, 0, true)
	}
}

func (l *memoryLog) HasTransactions() bool                    { return len(l.batches) > 0 }
func (l *memoryLog) IsMirror() bool                           { return l.isMirror }
func (l *memoryLog) LogStartOffset() int64                    { return l.start }
func (l *memoryLog) LastStable() int64                        { return int64(len(l.batches)) }
func (l *memoryLog) LocalAborted() ([]segment.Aborted, error) { return l.aborted, nil }

func (l *memoryLog) Read(offset int64, _ int) (res partition.ReadResult, _ error) {
	res.Data = l.batches[offset]
	return res, nil
}

func (l *memoryLog) ReadCommitted(offset int64, _ int) (res partition.ReadResult, _ error) {
	if l.fetching {
		return res, partition.ErrFetching
	}
	time.Sleep(10 * time.Millisecond)
	res.Data = slices.Concat(l.batches[offset:min(offset+100, l.LastStable())]...)
	res.Aborted = slices.DeleteFunc(slices.Clone(l.aborted), func(a segment.Aborted) bool { return a.Marker < offset })
	return res, nil
}

// searcher returns a function that asks one node with these partitions, and says what the coordinator concludes.
func searcher(t *testing.T, partitions ...*memoryLog) func(id int64, epoch int16) string {
	search, logs := newForeignSearch(func(id int64) bool { return id == ownProducer }), map[ident.RaftGroupID]searchedLog{}
	for i, l := range partitions {
		logs[ident.RaftGroupID(i)] = l
	}
	return func(id int64, epoch int16) string {
		answer, err := search.find(t.Context(), txn.Producer{ID: id, Epoch: epoch}, logs)
		return verdict(len(logs), peers.Reply[findAnswer]{Answer: answer, Err: err})
	}
}

func verdict(partitions int, replies ...peers.Reply[findAnswer]) string {
	switch committed, err := judge(replies, partitions); {
	case err != nil:
		return "unknown"
	case committed:
		return "here"
	}
	return "lost"
}

func expectVerdict(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("the transaction is %s, want %s", got, want)
	}
}

func TestSearchTellsLostTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a, b memoryLog
		a.transaction(txn.Producer{ID: 10, Epoch: 3}, 3, true)
		a.transaction(txn.Producer{ID: 11, Epoch: 3}, 4, true) // KIP-890
		a.transaction(txn.Producer{ID: 12, Epoch: 3}, 4, false)
		a.transaction(txn.Producer{ID: 12, Epoch: 5}, 5, true)
		find := searcher(t, &b, &a)

		expectVerdict(t, find(10, 3), "here")
		expectVerdict(t, find(10, 4), "lost")
		expectVerdict(t, find(11, 3), "here")
		expectVerdict(t, find(11, 4), "lost") // only the marker of the one before has this epoch
		expectVerdict(t, find(12, 3), "lost")
		expectVerdict(t, find(12, 5), "here")
		expectVerdict(t, find(13, 0), "lost")
	})
}

// A failover has aborted the transaction in the partition that lacked its marker, long ago.
func TestPartlyAbortedTransactionIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a, b memoryLog
		p := txn.Producer{ID: 10, Epoch: 3}
		a.transaction(p, 3, true)
		b.transaction(p, 3, false)
		b.ownTransactions(2000)
		expectVerdict(t, searcher(t, &a, &b)(10, 3), "lost")
	})
}

func TestLongSearchContinuesInTheNextCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := memoryLog{start: 2}
		l.transaction(txn.Producer{ID: 9}, 0, true) // retention has removed it
		l.transaction(txn.Producer{ID: 10}, 0, true)
		l.ownTransactions(8000)
		find := searcher(t, &l)

		expectVerdict(t, find(10, 0), "unknown")
		l.fetching = true
		expectVerdict(t, find(10, 0), "unknown")
		l.fetching = false
		expectVerdict(t, find(10, 0), "here")
		expectVerdict(t, find(9, 0), "lost")
	})
}

func TestSearchBeginsAgainAfterTheCutover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := memoryLog{isMirror: true}
		l.transaction(txn.Producer{ID: 9}, 0, true)
		find := searcher(t, &l)
		expectVerdict(t, find(10, 0), "lost")

		l.transaction(txn.Producer{ID: 10}, 0, true)
		l.isMirror = false
		expectVerdict(t, find(10, 0), "here")
	})
}

func TestVerdictNeedsAllPartitions(t *testing.T) {
	found := peers.Reply[findAnswer]{Answer: findAnswer{Committed: true, Checked: 1}}
	nothing := peers.Reply[findAnswer]{Answer: findAnswer{Checked: 1, Searched: 1}}
	aborted := peers.Reply[findAnswer]{Answer: findAnswer{Aborted: true, Checked: 1}}
	old := peers.Reply[findAnswer]{Err: peers.ErrOldRelease}

	expectVerdict(t, verdict(2, found, nothing), "here")
	expectVerdict(t, verdict(2, found), "unknown")
	expectVerdict(t, verdict(2, nothing), "unknown")
	expectVerdict(t, verdict(2, found, old), "unknown")
	expectVerdict(t, verdict(3, found, old, aborted), "lost")
}
