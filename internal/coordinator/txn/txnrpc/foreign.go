package txnrpc

import (
	"context"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/txn"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// After a failover or a restore, only the partitions know which transactions of the other cluster are here. Their
// leaders read the logs from the end, for a limited time in each call, and keep what they find. So a client that repeats
// its commit continues the search, and all producers of a job share it.
//
// The batches decide, and not the markers: with KIP-890, a marker has the epoch of the producer's next transaction.

const (
	// searchTime is how long a node reads for one call.
	searchTime = time.Second
	// A window is a range of offsets that is read from its start. The next
	// one ends where it begins, and is twice as long.
	firstWindow, largestWindow = 1 << 10, 1 << 20
	searchReadBytes            = 1 << 20
	// The search ends after maxSearchBytes of a partition, and after maxFoundTxns of a node. Older transactions count as
	// lost.
	maxSearchBytes = 16 << 30
	maxFoundTxns   = 1 << 20
	// keepFound is the time without a call after which a node forgets its findings.
	keepFound = 10 * time.Minute
)

// methodFind asks a node for the transaction of another cluster's producer in partitions that it leads.
var methodFind = peers.Method[findRequest, findAnswer]{Name: "txn.find", Timeout: 5 * time.Second}

type findRequest struct {
	ProducerID int64               `json:"producer_id"`
	Epoch      int16               `json:"epoch"`
	Partitions []ident.RaftGroupID `json:"partitions"`
}

type findAnswer struct {
	// Committed and Aborted: a partition has batches of the transaction with this outcome.
	Committed bool `json:"committed,omitempty"`
	Aborted   bool `json:"aborted,omitempty"`
	// Checked counts the partitions whose aborted transactions are known. Searched counts those that were read to the end
	// of the search.
	Checked  int `json:"checked,omitempty"`
	Searched int `json:"searched,omitempty"`
}

// AddMethods lets the node answer the questions of other nodes.
func (l *Link) AddMethods(methods peers.Methods) { methodFind.Handle(methods, l.serveFind) }

// HasCommitted is the txn.Options.HasCommitted of this node.
func (l *Link) HasCommitted(ctx context.Context, p txn.Producer) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*methodFind.Timeout)
	defer cancel()

	if err := l.opt.ReadMetadata(ctx); err != nil {
		return false, err
	}
	var partitions []ident.RaftGroupID
	for t := range l.opt.Metadata.Image().Topics() {
		for _, one := range t.Partitions {
			partitions = append(partitions, one.RaftGroup)
		}
	}

	request := func(led []ident.RaftGroupID) findRequest { return findRequest{p.ID, p.Epoch, led} }
	return judge(methodFind.AskLeaders(ctx, l.opt.Self, partitions, request), len(partitions))
}

// judge combines the answers about some partitions. A failover or a restore can abort a transaction in one partition
// although another has committed it, so a commit counts only if all partitions are checked.
func judge(replies []peers.Reply[findAnswer], partitions int) (committed bool, err error) {
	checked, searched := 0, 0
	for _, r := range replies {
		if r.Answer.Aborted {
			return false, nil
		}
		if r.Err != nil {
			err = fmt.Errorf("node %d: %w", r.Node, r.Err)
		}
		committed = committed || r.Answer.Committed
		checked, searched = checked+r.Answer.Checked, searched+r.Answer.Searched
	}

	switch {
	case err != nil:
		return false, err
	case checked < partitions:
		return false, fmt.Errorf("%d of %d partitions are not available", partitions-checked, partitions)
	case !committed && searched < partitions:
		return false, fmt.Errorf("the search continues in %d of %d partitions", partitions-searched, partitions)
	}
	return committed, nil
}

func (l *Link) serveFind(ctx context.Context, req findRequest) (findAnswer, error) {
	img, logs := l.opt.Metadata.Image(), map[ident.RaftGroupID]searchedLog{}
	for _, g := range req.Partitions {
		t, _ := img.TopicOf(g)
		p := l.opt.Partitions.Get(g)
		if t == nil || p == nil {
			continue
		}
		// After a failover, a partition has yet to abort the open transactions of the source.
		isCuttingOver := p.IsMirror() && !t.Mirroring.Live()
		if leads, _ := p.Leader(); leads && !p.Awaiting() && !isCuttingOver {
			logs[g] = p
		}
	}
	return l.foreign.find(ctx, txn.Producer{ID: req.ProducerID, Epoch: req.Epoch}, logs)
}

// searchedLog is the part of a partition.Partition that the search reads.
type searchedLog interface {
	HasTransactions() bool
	IsMirror() bool
	LogStartOffset() int64
	LastStable() int64
	LocalAborted() ([]segment.Aborted, error)
	Read(offset int64, maxBytes int) (partition.ReadResult, error)
	ReadCommitted(offset int64, maxBytes int) (partition.ReadResult, error)
}

// foreignSearch has the findings of a node.
type foreignSearch struct {
	ownsProducerID func(id int64) bool
	// turn has one place, for the call that uses the fields below. A wait for a mutex could not be cancelled.
	turn   chan struct{}
	logs   map[ident.RaftGroupID]*logSearch
	found  int // the transactions in logs
	usedAt time.Time
}

// logSearch is the progress in one partition.
type logSearch struct {
	// ofMirror: the partition was still mirrored when the search began, so it has got further transactions since.
	ofMirror bool
	// lastAbort has the offset of each producer's last abort marker.
	lastAbort map[int64]int64
	// committed has the outcome of each transaction that was read. It is false if any batch of the epoch was aborted.
	committed map[txn.Producer]bool
	// The present window is [from, to), and next is the first offset in it that was not read. All later ones were.
	from, next, to int64
	bytes          int64
	ended          bool
}

func newForeignSearch(ownsProducerID func(int64) bool) *foreignSearch {
	return &foreignSearch{
		ownsProducerID: ownsProducerID, turn: make(chan struct{}, 1), logs: map[ident.RaftGroupID]*logSearch{},
	}
}

// forgetIfIdle frees the findings after keepFound.
func (f *foreignSearch) forgetIfIdle() {
	select {
	case f.turn <- struct{}{}:
		if time.Since(f.usedAt) >= keepFound {
			clear(f.logs)
			f.found = 0
		}
		<-f.turn
	default:
	}
}

// find reads the logs in turn, until it finds the transaction, has read all, or searchTime is over.
func (f *foreignSearch) find(
	ctx context.Context, p txn.Producer, logs map[ident.RaftGroupID]searchedLog,
) (a findAnswer, err error) {
	until := time.Now().Add(searchTime) // a call that has waited for so long answers with the findings of the others
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
	case <-ctx.Done():
		return a, ctx.Err()
	}
	f.usedAt = time.Now()

	open := map[*logSearch]searchedLog{}
	for g, log := range logs {
		if !log.HasTransactions() {
			a.Checked, a.Searched = a.Checked+1, a.Searched+1
			continue
		}
		s, err := f.searchIn(g, log)
		if err == nil {
			err = s.checkLastAbort(log, p)
		}
		if err != nil {
			return findAnswer{}, fmt.Errorf("partition of Raft group %d: %w", g, err)
		}
		a.Checked++
		open[s] = log
	}

	for {
		for s := range open {
			committed, found := s.committed[p]
			a.Committed, a.Aborted = a.Committed || committed, a.Aborted || (found && !committed)
			if s.ended {
				a.Searched++
				delete(open, s)
			}
		}
		if a.Committed || a.Aborted || len(open) == 0 || time.Now().After(until) {
			return a, nil
		}
		if err := f.readEach(open, until); err != nil {
			return findAnswer{}, err
		}
	}
}

// searchIn returns the search in a partition, and begins it if necessary.
func (f *foreignSearch) searchIn(g ident.RaftGroupID, log searchedLog) (*logSearch, error) {
	old, isMirror := f.logs[g], log.IsMirror()
	if old != nil && old.ofMirror == isMirror {
		return old, nil
	}

	end := log.LastStable()
	aborted, err := log.LocalAborted()
	if err != nil {
		return nil, err
	}
	s := &logSearch{ofMirror: isMirror, lastAbort: map[int64]int64{}, committed: map[txn.Producer]bool{}}
	s.from, s.next, s.to = end-firstWindow, end-firstWindow, end
	for _, a := range aborted {
		if !f.ownsProducerID(a.ProducerID) {
			s.lastAbort[a.ProducerID] = a.Marker
		}
	}

	if old != nil {
		f.found -= len(old.committed)
	}
	f.logs[g] = s
	return s, nil
}

// checkLastAbort notes the transaction as aborted if a failover or a restore has done that, however many records the
// partition has got since. Such a marker is the producer's last one, and has the epoch of its batches.
func (s *logSearch) checkLastAbort(log searchedLog, p txn.Producer) error {
	marker, ok := s.lastAbort[p.ID]
	if !ok || marker < log.LogStartOffset() {
		return nil
	}
	res, err := log.Read(marker, 1)
	defer res.Release()
	for b := range res.All() {
		if b.ProducerID() == p.ID && b.ProducerEpoch() == p.Epoch {
			s.committed[p] = false
		}
	}
	return err
}

// readEach reads once in each partition, unless the time is over.
func (f *foreignSearch) readEach(open map[*logSearch]searchedLog, until time.Time) error {
	for s, log := range open {
		if time.Now().After(until) {
			break
		}
		switch err := f.read(s, log); {
		case errors.Is(err, partition.ErrFetching):
			delete(open, s) // the next call finds the remote records in the cache
		case err != nil:
			return err
		}
	}
	return nil
}

// read reads the next batches of the window, or moves on to the window before it.
func (f *foreignSearch) read(s *logSearch, log searchedLog) error {
	start := log.LogStartOffset()
	s.next = max(s.next, start)
	if s.next >= s.to {
		s.ended = s.from <= start || s.bytes >= maxSearchBytes || f.found >= maxFoundTxns
		s.from, s.to = s.from-min(2*(s.to-s.from), largestWindow), s.from
		s.next = s.from
		return nil
	}

	res, err := log.ReadCommitted(s.next, searchReadBytes)
	if err != nil {
		return err
	}
	defer res.Release()

	if len(res.Data) == 0 { // compaction has removed all later records
		s.next = s.to
	}
	for b, aborted := range res.All() {
		s.next, s.bytes = b.NextOffset(), s.bytes+int64(b.Size())
		if !b.IsTransactional() || b.IsControl() || f.ownsProducerID(b.ProducerID()) {
			continue
		}

		p := txn.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
		soFar, seen := s.committed[p]
		if !seen {
			f.found++
		}
		s.committed[p] = !aborted && (soFar || !seen)
	}
	return nil
}
