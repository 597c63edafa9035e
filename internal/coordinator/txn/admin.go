package txn

import (
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/txnmarker"
)

// Names of the states of a transactional id in Kafka's answers.
const (
	StateEmpty          = "Empty"
	StateOngoing        = "Ongoing"
	StatePrepareCommit  = "PrepareCommit"
	StatePrepareAbort   = "PrepareAbort"
	StateCompleteCommit = "CompleteCommit"
	StateCompleteAbort  = "CompleteAbort"
)

// States has all of them.
var States = []string{
	StateEmpty, StateOngoing, StatePrepareCommit, StatePrepareAbort, StateCompleteCommit, StateCompleteAbort,
}

// State returns Kafka's name for the state.
func (t *Txn) State() string {
	switch {
	case t.Phase == PhaseOpen:
		return StateOngoing
	case t.Phase == PhaseCommitting:
		return StatePrepareCommit
	case t.Phase == PhaseAborting:
		return StatePrepareAbort
	case t.Number.IsZero():
		return StateEmpty
	case t.Committed:
		return StateCompleteCommit
	}
	return StateCompleteAbort
}

// Status is the state of a transactional id.
type Status struct {
	*Txn
	// Age is the time for which it has been in this state.
	Age time.Duration
	// Left has the participants in which the transaction has not ended.
	Left []ident.RaftGroupID
}

// hangsAfter is how long the end of a transaction may take after its timeout or its decision.
const hangsAfter = 10 * time.Second

// Hangs reports whether the transaction should have ended by now.
func (s Status) Hangs() bool {
	if s.Phase == PhaseOpen {
		return s.Age > time.Duration(s.TimeoutMs)*time.Millisecond+hangsAfter
	}
	return len(s.Left) > 0 && s.Age > hangsAfter
}

// statuses returns the state of some transactional ids.
func (c *Coordinator) statuses(of func(*state) iter.Seq[*Txn]) ([]Status, error) {
	var err error
	left := map[txnmarker.Number][]ident.RaftGroupID{} // with an item for each transaction whose markers were sent
	// before the view, so that a later decision counts as left in all participants
	c.shard.Do(func() {
		err = c.err()
		for n := range c.marking {
			left[n] = nil
		}
		for g, o := range c.markers {
			for _, m := range o.waiting {
				left[m.Number] = append(left[m.Number], g)
			}
		}
	})
	if err != nil {
		return nil, err
	}
	now := c.sm.Now()
	var all []Status
	for t := range of(c.sm.view()) {
		s := Status{Txn: t, Age: time.Duration(max(now-t.SinceMs, 0)) * time.Millisecond, Left: t.Participants}
		if groups, sent := left[t.Number]; sent && t.Phase.Decided() {
			if s.Left = slices.Sorted(slices.Values(groups)); len(s.Left) == 0 { // the log may learn it a second later
				s.Txn = t.settled(t.SinceMs)
				s.Left = s.Participants
			}
		}
		all = append(all, s)
	}
	return all, nil
}

// List returns all transactional ids of the shard, in order.
func (c *Coordinator) List() ([]Status, error) { return c.statuses((*state).all) }

// Unsettled returns the transactions that are open or have not ended in all participants, the oldest first.
func (c *Coordinator) Unsettled() ([]Status, error) {
	all, err := c.statuses((*state).unsettled)
	return slices.DeleteFunc(all, func(s Status) bool { return len(s.Left) == 0 }), err
}

// Describe returns a transactional id.
func (c *Coordinator) Describe(id string) (Status, error) {
	found, err := c.statuses(func(st *state) iter.Seq[*Txn] {
		return func(yield func(*Txn) bool) {
			if t := st.txn(id); t != nil {
				yield(t)
			}
		}
	})
	switch {
	case err != nil:
		return Status{}, err
	case len(found) == 0:
		return Status{}, kerr.TransactionalIDNotFound
	}
	return found[0], nil
}

// Err returns nil while the Coordinator serves, else Kafka's error for requests.
func (c *Coordinator) Err() error {
	var err error
	c.shard.Do(func() { err = c.err() })
	return err
}

// Stats counts the transactions that end. All coordinators of a node may share one.
type Stats struct {
	Commits  atomic.Uint64
	Aborts   atomic.Uint64 // with those after a timeout
	Timeouts atomic.Uint64
}

// count counts a transaction once, after its decision was applied.
func (c *Coordinator) count(t *Txn) {
	switch {
	case t.coordinator != int32(c.term): // an earlier leader has counted it
	case t.Committed:
		c.opt.Stats.Commits.Add(1)
	default:
		c.opt.Stats.Aborts.Add(1)
	}
}

// expire aborts a transaction that lasts too long. After an error, the next look at all transactions repeats it.
func (c *Coordinator) expire(t *Txn) {
	c.shard.Propose(encodeExpire(c.sm.Now(), &expireEntry{id: t.ID, number: t.Number}),
		func(res raftgroup.Result, err error) {
			c.shard.Do(func() {
				r, ok := res.(result)
				if !ok || err != nil || r.txn == nil || c.err() != nil {
					return
				}
				// else the client has ended it
				if r.txn.Number == t.Number && r.txn.Phase == PhaseAborting && c.marking[t.Number] == nil {
					c.opt.Stats.Timeouts.Add(1)
				}
				c.follow(r.txn)
			})
		})
}
