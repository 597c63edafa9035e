//go:build integration

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/coordinator/share/sharestate"
)

const (
	sharesEvery = 10 // seeds
	shareGroup  = "workers"
	// deliveryLimit is the number of tries of a record. unseenTries of them may end before any check sees them.
	deliveryLimit = 10
	unseenTries   = 3
	// poisonEvery: members always release one of so many records.
	poisonEvery = 50
	// consecutiveBad: they always reject so many records before it, so that neighbours await their dead-letter records
	// together.
	consecutiveBad = 4
	// catchUp is the time for the records that are left at the end. Members are slow, and a long fault leaves many.
	catchUp = 3 * convergence
)

// delivery is one try of a record.
type delivery struct {
	recordPosition
	try int
}

// shares is a share group whose members come and go. They accept most records, and release or reject some.
type shares struct {
	*crew
	deadLetters *deadLetters // nil: the group has no dead-letter topic

	mu sync.Mutex
	// decided are the records that a member has accepted or rejected. stored are those for which it got no error.
	decided, stored map[recordPosition]bool
	accepted        map[recordPosition]bool
	rejected        map[delivery]bool
	// tries is the highest number of a try that was seen.
	tries map[recordPosition]int
	// checked is the offset below which the records are finished for a good reason.
	checked [partitions]int64
	// term is the newest one of the shard, and latest the progress that its leader had last.
	term   ident.Term
	latest [partitions]*sharestate.State
}

// newShares returns nil if the run has no share group.
func newShares(w *world) *shares {
	if !w.has("shares", sharesEvery) {
		return nil
	}
	return &shares{
		crew: newCrew(w), deadLetters: newDeadLetters(w),
		decided: map[recordPosition]bool{}, stored: map[recordPosition]bool{},
		accepted: map[recordPosition]bool{}, rejected: map[delivery]bool{}, tries: map[recordPosition]int{},
	}
}

// prepare stores the settings of the group.
func (s *shares) prepare() bool {
	return s.w.configureGroup(shareGroup, []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		{Name: "share.auto.offset.reset", Value: new("earliest")},
		{Name: "share.record.lock.duration.ms", Value: new("15000")},
		{Name: "share.delivery.count.limit", Value: new(strconv.Itoa(deliveryLimit))},
	}) && (s.deadLetters == nil || s.deadLetters.prepare())
}

func (s *shares) start() {
	for i := range 2 {
		s.repeat(fmt.Sprint("worker-", i), crashEvery, s.work)
	}
}

// work is the life of a member.
func (s *shares) work(ctx context.Context, p *program, rng *rand.Rand) {
	var refused atomic.Bool
	cl := p.client(kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(500*time.Millisecond),
		kgo.ShareMaxRecords(int32(1+rng.IntN(30))),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if results.Error() != nil {
				refused.Store(true)
			}
		}))
	defer cl.Close()
	for ctx.Err() == nil {
		records := cl.PollFetches(ctx).Records()
		if len(records) == 0 {
			continue
		}
		time.Sleep(time.Duration(rng.IntN(150)) * time.Millisecond)
		refused.Store(false)
		var decided []recordPosition
		for _, r := range records {
			how := s.decide(r, rng)
			if how != kgo.AckRelease {
				decided = append(decided, recordPosition{r.Partition, r.Offset})
			}
			r.Ack(how)
		}
		if cl.FlushAcks(ctx) != nil || refused.Load() {
			s.w.count("share acknowledgements failed", 1)
			continue
		}
		s.confirm(decided)
	}
}

// decide checks a delivered record, and chooses its acknowledgement.
func (s *shares) decide(r *kgo.Record, rng *rand.Rand) kgo.AckStatus {
	at, try := recordPosition{r.Partition, r.Offset}, int(r.DeliveryCount())
	s.w.check.read(at, string(r.Value))
	if try < 1 || try > deliveryLimit {
		s.w.fail("a record has a limited number of tries", "%v comes with number %d", at, try)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tries[at] = max(s.tries[at], try)
	n := rng.IntN(20)
	if r.Offset%poisonEvery == poisonEvery-1 || n < 2 {
		return kgo.AckRelease
	}
	s.decided[at] = true
	if n == 2 || r.Offset%poisonEvery >= poisonEvery-1-consecutiveBad {
		s.rejected[delivery{at, try}] = true
		return kgo.AckReject
	}
	s.accepted[at] = true
	return kgo.AckAccept
}

// confirm notes acknowledgements that were answered without an error. The shard must have them now (rule Q2).
func (s *shares) confirm(all []recordPosition) {
	s.w.count("share acknowledgements", int64(len(all)))
	s.mu.Lock()
	for _, at := range all {
		s.stored[at] = true
	}
	s.mu.Unlock()
	s.step()
}

// step checks the group and its progress as the coordinators have them.
func (s *shares) step() {
	if s == nil {
		return
	}
	shards := s.w.shards()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sh := range shards {
		s.term = max(s.term, sh.term)
	}
	for _, sh := range shards {
		if g, _ := sh.NextGenGroup(shareGroup); g != nil {
			s.w.checkEpochs(sh, g)
		}
		for _, pp := range sh.AllShareState() {
			p, ok := s.w.partitionOf(pp.Partition)
			if !ok {
				continue
			}
			s.checkFinished(p, pp.State)
			if sh.leads && sh.term == s.term {
				s.checkStored(sh, p, pp.State)
			}
		}
	}
}

// partitionOf returns the partition of the load that a group holds.
func (w *world) partitionOf(g ident.RaftGroupID) (int32, bool) {
	for _, n := range w.nodes {
		for _, r := range n.replicas() {
			if r.Group() == g {
				return r.Spec().Partition, r.Spec().Topic == topic
			}
		}
	}
	return 0, false
}

// checkFinished checks that each finished record was accepted, rejected, tried too often or deleted. It notes the
// records that need a dead-letter record.
func (s *shares) checkFinished(p int32, progress *sharestate.State) {
	deleted := s.w.load.deletedTo(p)
	runs := append([]sharestate.Run{{First: s.checked[p], End: progress.Start, FailedDeliveries: sharestate.Finished}},
		slices.Collect(progress.Runs.From(0))...)
	for _, run := range runs {
		for offset := run.First; offset < run.End; offset++ {
			switch at := (recordPosition{p, offset}); {
			case run.AwaitsDeadLetter():
				s.deadLetters.owe(at)
			case run.FailedDeliveries != sharestate.Finished:
				s.tries[at] = max(s.tries[at], int(run.FailedDeliveries))
			case offset < deleted:
			case !s.decided[at] && s.tries[at] < deliveryLimit-unseenTries:
				s.w.fail("no record is finished without a reason", "%v after %d tries: %+v", at, s.tries[at], progress)
			default:
				s.deadLetters.owe(at)
			}
		}
	}
	s.checked[p] = max(s.checked[p], progress.Start)
}

// checkStored checks that the newest leader of the shard has all progress that members or its predecessors have seen.
func (s *shares) checkStored(sh shard, p int32, progress *sharestate.State) {
	if was := s.latest[p]; was != nil && (progress.Start < was.Start || progress.Number != was.Number) {
		s.w.fail("progress never goes back", "node %d, partition %d: %+v after %+v", sh.node, p, progress, was)
	}
	s.latest[p] = progress
	for at := range s.stored {
		switch {
		case at.partition != p:
		case at.offset < progress.Start:
			delete(s.stored, at)
		case progress.Lag(at.offset, at.offset+1) > 0 && !awaitsDeadLetter(progress, at.offset):
			s.w.fail("an answered acknowledgement is stored", "node %d lacks %v: %+v", sh.node, at, progress)
		}
	}
}

func awaitsDeadLetter(progress *sharestate.State, offset int64) bool {
	return slices.ContainsFunc(progress.Runs.Between(offset, offset+1), sharestate.Run.AwaitsDeadLetter)
}

// end waits until the group has finished all acknowledged records, and checks their dead-letter records.
func (s *shares) end() {
	s.w.await("the share group has finished all records", catchUp, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		for p, checked := range s.checked {
			if end := s.w.load.endOf(int32(p)); checked < end {
				return fmt.Errorf("partition %d: %+v, the end is %d", p, s.latest[p], end)
			}
		}
		return nil
	})
	s.finish()
	if s.deadLetters != nil && s.w.await("no dead-letter record waits", convergence, s.deadLettersWritten) {
		s.checkDeadLetters()
	}
}

func (s *shares) deadLettersWritten() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p, progress := range s.latest {
		if progress.WaitingDeadLetters() > 0 {
			return fmt.Errorf("partition %d: %+v", p, progress)
		}
	}
	return nil
}
