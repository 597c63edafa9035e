package txn

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/storage/txnmarker"
)

// partitions are participants that keep the rules of package partition. Values are written in transactions.
type partitions struct {
	t  *testing.T
	mu sync.Mutex
	// of has a partition's part of each producer id.
	of map[ident.RaftGroupID]map[int64]*part
	// outcomes has the partitions in which each value was committed or aborted.
	outcomes map[string]map[ident.RaftGroupID]bool
}

type part struct {
	ended txnmarker.Number
	open  txnmarker.Number
	value string
}

func (p *partitions) part(g ident.RaftGroupID, producer int64) *part {
	if p.of[g] == nil {
		p.of[g] = map[int64]*part{}
	}
	if p.of[g][producer] == nil {
		p.of[g][producer] = &part{}
	}
	return p.of[g][producer]
}

// write returns false if the transaction has ended.
func (p *partitions) write(g ident.RaftGroupID, producer int64, n txnmarker.Number, value string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	in := p.part(g, producer)
	if !n.After(in.ended) {
		return false
	}
	if !in.open.IsZero() && in.open != n {
		p.t.Errorf("partition %d: %s is written in %v while %v is open", g, value, n, in.open)
	}
	in.open, in.value = n, value
	return true
}

func (p *partitions) mark(g ident.RaftGroupID, ms []txnmarker.Marker) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range ms {
		in := p.part(g, m.ProducerID)
		if !m.After(in.ended) {
			continue
		}
		if !in.open.IsZero() {
			if in.open != m.Number {
				p.t.Errorf("partition %d: the marker of %v ends %v", g, m.Number, in.open)
			}
			if p.outcomes[in.value] == nil {
				p.outcomes[in.value] = map[ident.RaftGroupID]bool{}
			}
			p.outcomes[in.value][g] = m.Commit
		}
		in.ended, in.open = m.Number, txnmarker.Number{}
	}
}

// randomClient runs transactions one after another.
type randomClient struct {
	*world
	*partitions
	rand    *rand.Rand
	id      string
	version int16 // of EndTxn
	Producer
	// written has the partitions of each value, committed the values whose commit was answered.
	written   map[string][]ident.RaftGroupID
	committed []string
}

// repeat sends a request until its answer is final, or for a minute.
func repeat[T any](c *randomClient, request func(*Coordinator, func(T)), code func(T) error) (T, error) {
	for began := time.Now(); ; {
		answers := make(chan T, 1)
		c.world.mu.Lock()
		leader := c.leader()
		c.world.mu.Unlock()
		request(leader, func(answer T) { answers <- answer })
		answer := <-answers
		if err := code(answer); (!IsElsewhere(err) && !errors.Is(err, kerr.ConcurrentTransactions)) ||
			time.Since(began) > time.Minute {
			return answer, err
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func (c *randomClient) begin() {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = &c.id, 2000
	resp, err := repeat(c, func(l *Coordinator, reply func(*kmsg.InitProducerIDResponse)) {
		l.Init(c.world.t.Context(), req, reply)
	},
		func(resp *kmsg.InitProducerIDResponse) error { return kerr.ErrorForCode(resp.ErrorCode) })
	if err != nil {
		c.world.t.Errorf("%s: %v", c.id, err)
	}
	c.Producer = Producer{resp.ProducerID, resp.ProducerEpoch}
}

// transact writes a value to some partitions and ends the transaction. After an error the client starts again.
func (c *randomClient) transact(value string) error {
	for range 1 + c.rand.IntN(3) {
		g := ident.RaftGroupID(1 + c.rand.IntN(4))
		got, err := repeat(c, func(l *Coordinator, reply func(outcome)) {
			e := Enlist{
				TransactionalID: c.id, ProducerID: c.ID, Epoch: c.Epoch, RaftGroups: []ident.RaftGroupID{g}, Add: true,
			}
			l.Enlist(c.world.t.Context(), e, func(t txnmarker.TxnRef,
				err error,
			) {
				reply(outcome{txnRef: t, err: err})
			})
		}, func(o outcome) error { return o.err })
		if err != nil {
			return err
		}
		if c.rand.IntN(20) == 0 {
			time.Sleep(3 * time.Second) // it lasts too long
		}
		if !c.write(g, c.ID, got.txnRef.Number, value) {
			return errors.New("written too late")
		}
		if !slices.Contains(c.written[value], g) {
			c.written[value] = append(c.written[value], g)
		}
	}
	req := kmsg.NewPtrEndTxnRequest()
	req.Version = c.version
	req.TransactionalID = c.id
	req.ProducerID = c.ID
	req.ProducerEpoch = c.Epoch
	req.Commit = c.rand.IntN(4) > 0
	resp, err := repeat(c, func(l *Coordinator, reply func(*kmsg.EndTxnResponse)) {
		l.End(c.world.t.Context(), req, reply)
	},
		func(resp *kmsg.EndTxnResponse) error { return kerr.ErrorForCode(resp.ErrorCode) })
	if err == nil && req.Commit {
		c.committed = append(c.committed, value)
	}
	if err == nil && c.version >= newEpochs {
		c.Producer = Producer{resp.ProducerID, resp.ProducerEpoch}
	}
	return err
}

// TestRandomFaults runs clients while leaders change, answers are lost, and markers are lost, repeated and late. Each
// transaction has one outcome in all its partitions, and an answered commit is one.
func TestRandomFaults(t *testing.T) {
	for seed := range uint64(20) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			p := &partitions{
				t: t, of: map[ident.RaftGroupID]map[int64]*part{}, outcomes: map[string]map[ident.RaftGroupID]bool{},
			}
			faults := rand.New(rand.NewPCG(seed, 0))
			var calm bool
			w.participant = func(g ident.RaftGroupID, ms []txnmarker.Marker) (err error) {
				w.mu.Lock()
				dice := faults.IntN(10)
				if calm {
					dice = 9
				}
				w.mu.Unlock()
				switch dice {
				case 0:
					return errors.New("lost")
				case 1:
					p.mark(g, ms)
					return errors.New("the answer is lost")
				case 2:
					late := slices.Clone(ms)
					time.AfterFunc(time.Second, func() { p.mark(g, late) })
				}
				p.mark(g, ms)
				return nil
			}
			ctx, stop := context.WithCancel(t.Context())
			var clients, nemesis sync.WaitGroup
			nemesis.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					time.Sleep(150 * time.Millisecond)
					w.set(func() { w.lose = i%5 == 0 })
					if i%7 == 0 {
						w.elect((w.lead + 1) % 3)
					}
				}
				w.set(func() { w.lose, calm = false, true })
			})
			all := make([]*randomClient, 4)
			for i := range all {
				c := &randomClient{
					world:      w,
					partitions: p,
					rand:       rand.New(rand.NewPCG(seed, uint64(i+1))),
					id:         fmt.Sprint("client", i),
					version:    int16(4 + i%2),
					written:    map[string][]ident.RaftGroupID{},
				}
				all[i] = c
				clients.Go(func() {
					c.begin()
					for n := range 40 {
						if err := c.transact(fmt.Sprintf("%s-%d", c.id, n)); err != nil {
							c.begin()
						}
					}
				})
			}
			clients.Wait()
			stop()
			nemesis.Wait()
			time.Sleep(time.Minute)
			synctest.Wait()
			for _, c := range all {
				if len(c.committed) < 5 {
					t.Errorf("seed %d: %s committed only %d transactions", seed, c.id, len(c.committed))
				}
				for value, groups := range c.written {
					commit := p.outcomes[value][groups[0]]
					for _, g := range groups {
						if got, ended := p.outcomes[value][g]; !ended || got != commit {
							t.Errorf("seed %d: %s in partition %d: ended %v, committed %v, elsewhere %v", seed, value,
								g, ended, got, commit)
						}
					}
					if slices.Contains(c.committed, value) && !commit {
						t.Errorf("seed %d: the answered commit of %s is lost", seed, value)
					}
				}
			}
			if st := w.nodes[0].sm.view(); st.busy.Len() > 0 {
				t.Errorf("seed %d: %d transactions are not settled", seed, st.busy.Len())
			}
		})
	}
}
