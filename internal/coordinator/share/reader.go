package share

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chronik/internal/cluster/groupconfig"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
)

// Errors beside those of the packages partition and sharing.
var (
	ErrNoShareGroup = errors.New("the group is no share group")
	ErrReset        = fmt.Errorf("the offsets of the share group were reset: %w", sharestate.ErrNotLocked)
	ErrNoRenewals   = errors.New("the share group renews no locks: share.renew.acknowledge.enable is false")
)

const (
	// askAgainAfter is the age at which a Reader renews the shard's answer.
	askAgainAfter = 10 * time.Second
	// searchAgainAfter is the pause after a search in the object store has failed.
	searchAgainAfter = time.Second
)

// Reader is a share session in a partition. It holds the locks. One goroutine at a time may call its methods.
type Reader struct {
	q      *queue
	holder sharestate.Holder
	member string
	hash   MemberHash
	wake   func()
	closed atomic.Bool
	leaves bool // the member itself ends the session
	// wakeup: another node has records for the member. gotRecords: the last Take has returned some.
	wakeup, gotRecords atomic.Bool

	// The other fields are under the queue's lock.
	fetching bool // between Begin and Rest
	waits    bool // it is in the queue's line
	called   bool // it was woken as the first in line, and has not read since
	asking   bool // a question is on its way to the shard
	// searching: openLater runs. searchErr is the error of its last search, from the time searchedAt.
	searching  bool
	searchErr  error
	searchedAt int64
	// standing is the shard's last answer, from the time answeredAt.
	standing   standing
	answeredAt int64
}

type standing uint8

const (
	unknown standing = iota
	isMember
	noMember
	noShareGroup
)

// Leads reports whether the leadership for which the Reader was opened lasts.
func (r *Reader) Leads() bool { return r.q.leads() }

// Begin begins a request for records, with the present settings of the group. Rest must follow.
func (r *Reader) Begin(settings groupconfig.Settings) {
	r.q.mu.Lock()
	defer r.q.mu.Unlock()
	r.q.settings, r.fetching = settings, true
	delete(r.q.absent, r)
	switch {
	case r.standing != isMember:
		r.standing = unknown
	case !r.asking && r.q.state != nil && r.q.all.now()-r.answeredAt > int64(askAgainAfter):
		r.ask(sharestate.Open, r.q.state.Number(), -1)
	}
}

// Rest ends a request for records. The next Reader in line gets the records that this one was woken for.
func (r *Reader) Rest() {
	r.q.mu.Lock()
	defer r.q.mu.Unlock()
	r.fetching = false
	r.q.leaveLine(r)
	r.q.noteAbsent(r)
	if r.called {
		r.called = false
		r.q.wakeNext()
	} else {
		r.q.wakeAbsent() // the response may have had no room for this partition
	}
}

// Pause is for a partition that the session does not fetch any more. The locks stay. It reports whether there are any.
func (r *Reader) Pause() (holds bool) {
	r.q.mu.Lock()
	defer r.q.mu.Unlock()
	r.standing = unknown // the client may leave the group meanwhile
	delete(r.q.absent, r)
	r.gotRecords.Store(false)
	return r.q.state != nil && r.q.state.Holds(r.holder)
}

// Leave comes before Close if the member itself ends the session, and so works on no record any more.
func (r *Reader) Leave() { r.leaves = true }

// Close releases the records of the Reader, as releaseLocks describes. With order by key, that needs Leave (rule Q17).
func (r *Reader) Close() {
	q := r.q
	r.closed.Store(true)
	q.all.mu.Lock() // so that no goroutine begins after Close
	defer q.all.mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	releases := r.leaves || !q.scheduling.OrderByKey
	if releases && q.state != nil && q.state.Holds(r.holder) {
		q.left = append(q.left, r.holder)
		q.releaseLocks()
	}

	delete(q.members, r.holder)
	delete(q.absent, r)
	delete(q.all.readers[r.hash], r)
	if len(q.all.readers[r.hash]) == 0 {
		delete(q.all.readers, r.hash)
	}
	q.readers.Add(-1)
}

// ask sends a question to the shard. The lock is held.
func (r *Reader) ask(kind sharestate.Kind, number uint64, offset int64) {
	r.asking = true
	r.q.outbox.add(item{q: r.q, reader: r, update: sharestate.Update{
		Kind: kind, Group: r.q.group, Partition: r.q.partition, Member: r.member, Number: number, Offset: offset,
	}})
}

// answered takes the shard's answer to a question.
func (r *Reader) answered(a sharestate.Answer) {
	q := r.q
	q.mu.Lock()
	defer q.mu.Unlock()
	r.asking, r.standing, r.answeredAt = false, isMember, q.all.now()
	switch a.Code {
	case sharestate.Same:
	case sharestate.Other:
		if a.State == nil || q.state == nil || q.state.Number() != a.State.Number {
			q.replace(a.State)
		}
	case sharestate.NoMember:
		r.standing = noMember
	case sharestate.NoShareGroup:
		r.standing = noShareGroup
	}
	if r.standing != isMember {
		q.leaveLine(r)
		q.wakeNext()
	}
	r.wake()
}

// open asks the shard for the membership and the share-partition state. If the leader has no state, it proposes a
// beginning (rule Q4).
func (r *Reader) open() error {
	q := r.q
	q.mu.Lock()
	reset, known := q.settings.Reset, q.state != nil
	if known {
		r.ask(sharestate.Open, q.state.Number(), -1)
	}
	q.mu.Unlock()
	if known {
		return nil
	}
	if reset.To == groupconfig.ByDuration && q.replica.LocalStartOffset() > q.replica.LogStartOffset() {
		return r.openLater(reset)
	}
	offset, err := q.beginning(reset)
	if err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	r.ask(sharestate.Open, 0, offset)
	return nil
}

// openLater searches the beginning on a goroutine of its own. The search may wait for the object store, and the request
// must serve its other partitions meanwhile.
func (r *Reader) openLater(reset groupconfig.Reset) error {
	q := r.q
	q.all.mu.Lock() // so that no search begins after Close
	defer q.all.mu.Unlock()
	q.mu.Lock()
	defer q.mu.Unlock()
	meanwhile := cmp.Or(r.searchErr, partition.ErrFetching)
	pauses := r.searchErr != nil && q.all.now()-r.searchedAt < int64(searchAgainAfter)
	if r.searching || pauses || q.all.life.Err() != nil {
		return meanwhile
	}
	r.searching = true
	q.all.searches.Go(func() {
		offset, err := q.beginning(reset)
		q.mu.Lock()
		defer q.mu.Unlock()
		r.searching, r.searchErr, r.searchedAt = false, err, q.all.now()
		if err != nil {
			r.wake()
			return
		}
		r.ask(sharestate.Open, 0, offset)
	})
	return meanwhile
}

// beginning returns the offset at which a group without share-partition state begins. In a new partition the shard
// takes offset 0 in its place (rule Q10).
func (q *queue) beginning(reset groupconfig.Reset) (int64, error) {
	end := q.replica.HighWatermark()
	switch reset.To {
	case groupconfig.Earliest:
		return q.replica.LogStartOffset(), nil
	case groupconfig.ByDuration:
		found, err := q.replica.OffsetForTimestamp(max(0, q.all.opt.Wall().Add(-reset.Ago).UnixMilli()))
		if err != nil || found.Offset >= 0 {
			return found.Offset, err
		}
	case groupconfig.Latest:
	}
	return end, nil
}

// restart makes the share-partition state begin anew if it reaches beyond the end of the log (rule Q8).
func (r *Reader) restart(ctx context.Context, state *sharestate.Queue) error {
	q := r.q
	if err := q.replica.ReadIndex(ctx); err != nil {
		return err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if end := q.replica.HighWatermark(); q.state == state && state.End() > end {
		r.ask(sharestate.Restart, state.Number(), min(state.Start(), end))
		q.replace(nil)
	}
	return nil
}

// Receipt stands for acknowledgements on their way to the shard.
type Receipt struct {
	q      *queue
	state  *sharestate.Queue // nil if there are only renewals
	mark   uint64
	renews bool
}

// Acknowledge ends and renews locks, as sharestate.Queue.Renew describes, and sends the change to the shard at once
// (rule Q2). Renewals alone store nothing. They do not depend on the shard, not even for rule Q5: a job goes on
// while the shard has no leader, or while its member joins the group again.
func (r *Reader) Acknowledge(ranges []sharestate.Range, settings groupconfig.Settings) (Receipt, error) {
	renews := func(r sharestate.Range) bool { return r.AckType == sharestate.Renew }
	ends := func(r sharestate.Range) bool { return !renews(r) }
	if !settings.RenewAllowed && slices.ContainsFunc(ranges, renews) {
		return Receipt{}, ErrNoRenewals
	}
	q := r.q
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.state == nil {
		return Receipt{}, sharestate.ErrNotLocked
	}
	q.settings = settings
	until := q.all.now() + int64(settings.LockDuration)
	renewed, err := q.state.Renew(r.holder, ranges, until, q.limits())
	if renewed > 0 {
		q.all.renewed.Add(renewed)
		q.renewedUntil.Store(until)
	}
	switch {
	case err != nil:
		return Receipt{}, err
	case !slices.ContainsFunc(ranges, ends):
		return Receipt{q: q, renews: true}, nil
	}

	q.noteAbsent(r)
	q.acks.awaited = q.state.Mark()
	q.flush()
	return Receipt{q, q.state, q.state.Mark(), renewed > 0}, nil
}

// Wait returns nil once the acknowledgements are stored, and no other leader can have missed them (rules Q2 and Q20).
// It returns at once for the zero Receipt. After an error they may still be stored.
func (c Receipt) Wait(ctx context.Context) error {
	if c.q == nil {
		return nil
	}
	confirmed, err := c.awaitStored(ctx)
	if err != nil || (confirmed && !c.renews) {
		return err
	}

	err = c.q.confirm(ctx)
	if err != nil && !errors.Is(err, partition.ErrNotLeader) {
		return context.DeadlineExceeded // clients know no other cause here
	}
	return err
}

// awaitStored waits for the shard. confirmed reports that queue.confirmAcks has covered the acknowledgements, too.
func (c Receipt) awaitStored(ctx context.Context) (confirmed bool, err error) {
	for c.state != nil {
		c.q.mu.Lock()
		stored, dropped := c.state.IsStored(c.mark), c.q.state != c.state
		confirmed = !dropped && c.q.acks.confirmed >= c.mark
		answered := c.q.answered.Wait()
		c.q.mu.Unlock()

		switch {
		case stored:
			return confirmed, nil
		case dropped:
			return false, ErrReset
		}
		select {
		case <-answered:
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
	return false, nil
}
