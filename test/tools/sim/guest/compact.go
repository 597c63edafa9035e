//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"

	"chronik/internal/base/api"
)

// compaction is the load of a compacted topic: a client writes and deletes a few keys, passes run all the time, and a
// reader reads from the start. One of compactionEvery runs has it.
type compaction struct {
	w  *world
	wg sync.WaitGroup

	mu sync.Mutex
	// log has every record that was acknowledged or read, by offset.
	log map[int64]keyed
	// unanswered has, for each key, the newest tombstone whose commit got no answer. If it did commit, passes may remove
	// it, and the values before it, before any reader has seen it.
	unanswered map[string]int64
	// content is that of the replicas, by applied index.
	content map[uint64]content
	// revivals are for end to judge.
	revivals []revival
}

// keyed is a record: a key and a value, which is empty for a tombstone.
type keyed struct{ key, value string }

const (
	keys            = "keys" // the compacted topic; it has one partition
	compactionEvery = 5
	keyCount        = 12
	// In the part backfill, one of onceEvery batches has a key that is never written again, so its record stays.
	onceEvery = 10
	onceKey   = "once-"
	// tombstonesStay is delete.retention.ms. A reader that needs less never ends with a deleted value.
	tombstonesStay = 6 * time.Second
)

func newCompaction(w *world) *compaction {
	if !w.has("compaction", compactionEvery) {
		return nil
	}
	return &compaction{w: w, log: map[int64]keyed{}, unanswered: map[string]int64{}, content: map[uint64]content{}}
}

var compacted = map[string]string{
	"cleanup.policy": "compact", "segment.bytes": "4096", "min.cleanable.dirty.ratio": "0.01",
	"max.compaction.lag.ms": "1000",
	"delete.retention.ms":   fmt.Sprint(tombstonesStay.Milliseconds()),
}

func (c *compaction) start(ctx context.Context) {
	cl := c.w.client(kgo.DefaultProduceTopic(keys), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProduceRequestTimeout(2*time.Second))
	c.wg.Go(func() {
		defer cl.Close()
		c.write(ctx, cl)
	})
	c.wg.Go(func() { c.writeTransactions(ctx) })
	go c.passes(ctx)
	go c.compare(ctx)
	go func() {
		rng := c.w.rand("reader of keys")
		for ctx.Err() == nil {
			c.read(ctx, time.Duration(rng.IntN(300))*time.Millisecond)
			time.Sleep(2 * step)
		}
	}()
}

func (c *compaction) write(ctx context.Context, cl *kgo.Client) {
	rng := c.w.rand("keys")
	for n := 0; ctx.Err() == nil; n++ {
		batch := make([]*kgo.Record, 1+rng.IntN(4))
		for i := range batch {
			batch[i] = c.record(rng, n, i)
		}
		if c.w.backfill != nil && n%onceEvery == 0 {
			batch[0] = kgo.KeyStringRecord(fmt.Sprint(onceKey, n), fmt.Sprint(n))
		}
		for _, res := range cl.ProduceSync(context.Background(), batch...) {
			if res.Err != nil {
				continue
			}
			c.saw(res.Record)
			c.w.count("keys acked", 1)
			if strings.HasPrefix(string(res.Record.Key), onceKey) {
				c.w.check.copies.follow(res.Record)
			}
		}
		time.Sleep(time.Duration(5+rng.IntN(60)) * time.Millisecond)
	}
}

// writeTransactions writes keys in transactions, of which it aborts half. An aborted record supersedes nothing.
func (c *compaction) writeTransactions(ctx context.Context) {
	rng := c.w.rand("keys in transactions")
	for n := 0; ctx.Err() == nil; n++ {
		life, cancel := context.WithTimeout(ctx, time.Duration(500+rng.IntN(4000))*time.Millisecond)
		cl := c.w.client(append(transactional("keys", kversion.Stable()), kgo.DefaultProduceTopic(keys))...)
		for c.transaction(life, cl, rng, n) == nil {
			time.Sleep(time.Duration(rng.IntN(300)) * time.Millisecond)
		}
		cancel()
		cl.Close()
	}
}

func (c *compaction) transaction(ctx context.Context, cl *kgo.Client, rng *rand.Rand, n int) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	batch := make([]*kgo.Record, 1+rng.IntN(4))
	for i := range batch {
		batch[i] = c.record(rng, -n, i)
	}
	if err := cl.ProduceSync(ctx, batch...).FirstErr(); err != nil {
		return err
	}
	commit := rng.IntN(2) > 0
	if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(commit)); err != nil {
		if commit {
			c.noteUnanswered(batch)
		}
		return err
	}
	if commit {
		for _, r := range batch {
			c.saw(r)
		}
		c.w.count("keys committed", int64(len(batch)))
	}
	return nil
}

// noteUnanswered notes the tombstones of a transaction that may have committed.
func (c *compaction) noteUnanswered(batch []*kgo.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range batch {
		if r.Value == nil {
			c.unanswered[string(r.Key)] = r.Offset
		}
	}
}

func (c *compaction) record(rng *rand.Rand, n, i int) *kgo.Record {
	// some are rare, so that their last record is old
	r := &kgo.Record{Key: fmt.Appendf(nil, "key-%d", rng.IntN(1+rng.IntN(keyCount)))}
	if rng.IntN(6) > 0 {
		r.Value = fmt.Appendf(nil, "%d.%d/%s", n, i, strings.Repeat("chronik ", 1+rng.IntN(10)))
		c.w.large.pad(r, rng, 15)
	}
	return r
}

// saw checks that an offset has its own record, and never another.
func (c *compaction) saw(r *kgo.Record) {
	now := keyed{string(r.Key), string(r.Value)}
	c.mu.Lock()
	defer c.mu.Unlock()
	if was, ok := c.log[r.Offset]; ok && was != now {
		c.w.fail("an offset has its own record or none", "%s offset %d was %.40v, is %.40v", keys, r.Offset, was, now)
	}
	c.log[r.Offset] = now
}

// passes compacts the topic again and again.
func (c *compaction) passes(ctx context.Context) {
	rng := c.w.rand("passes")
	for ctx.Err() == nil {
		_ = c.w.compactKeys(ctx) // it may fail while faults are active
		time.Sleep(time.Duration(200+rng.IntN(1000)) * time.Millisecond)
	}
}

// compactKeys asks every node to compact the topic. Only the leader does it.
func (w *world) compactKeys(ctx context.Context) error {
	err := errors.New("no node leads the topic")
	for _, n := range w.nodes {
		src := n.source()
		if src == nil {
			continue
		}
		life, cancel := context.WithTimeout(ctx, 5*time.Second)
		done, failed := src.Compact(life, keys, -1, true)
		cancel()
		if failed != nil {
			err = failed
		}
		for _, p := range done.Partitions {
			err = nil
			if p.State != api.CompactionClean {
				err = fmt.Errorf("node %d: the topic is %s %s", n.id, p.State, p.Reason)
			}
			if p.Last != nil && p.Last.SegmentsBefore > 0 {
				w.count("passes", 1)
			}
		}
	}
	return err
}

// ends returns the last stable offset and the end of the topic.
func ends(ctx context.Context, cl *kgo.Client) (stable, end int64, err error) {
	adm := kadm.NewClient(cl)
	committed, err := adm.ListCommittedOffsets(ctx, keys)
	if err = errors.Join(err, committed.Error()); err != nil {
		return 0, 0, err
	}
	all, err := adm.ListEndOffsets(ctx, keys)
	return committed[keys][0].Offset, all[keys][0].Offset, errors.Join(err, all.Error())
}

// read reads the topic from its start to its end, and returns the last value of each key, with its offset. It returns
// nil if it did not get there in time. After each answer of the node it pauses, so that passes overtake it.
func (c *compaction) read(ctx context.Context, pause time.Duration) map[string]int64 {
	ctx, cancel := context.WithTimeout(ctx, tombstonesStay*3/4) // the leaders' clocks may differ a little
	defer cancel()
	cl := c.w.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{keys: {0: kgo.NewOffset().AtStart()}}),
		kgo.FetchMaxWait(time.Second), kgo.FetchMaxBytes(4<<10), c.w.racks.option(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords()) // the last record may be a marker
	defer cl.Close()
	end, _, err := ends(ctx, cl)
	if err != nil || end == 0 {
		time.Sleep(step)
		return nil
	}
	state, last := map[string]int64{}, int64(-1)
	for last < end-1 { // the last record always stays
		fs := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		fs.EachRecord(func(r *kgo.Record) {
			last = r.Offset
			if r.Attrs.IsControl() {
				return
			}
			c.saw(r)
			state[string(r.Key)] = r.Offset
			if r.Value == nil {
				delete(state, string(r.Key))
			}
		})
		time.Sleep(pause)
	}
	c.w.count("complete reads of keys", 1)
	c.judge(state, last)
	return state
}

// A revival is a value that a complete reader ended with, although it had been deleted before.
type revival struct {
	key             string
	at, deleted, to int64 // the value, its tombstone, and the end of the reader
}

// judge checks the state of a complete reader, which has read up to an offset. A deleted value may be in it if the key
// has a newer one behind that offset: then a pass has removed the tombstone, too. Not all of these records are known
// yet.
func (c *compaction) judge(state map[string]int64, to int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for off, r := range c.log {
		if at, ok := state[r.key]; ok && r.value == "" && at < off && off <= to {
			c.revivals = append(c.revivals, revival{r.key, at, off, to})
		}
	}
}

// end checks that the last record of each key is there, and that no reader ended with a deleted value.
func (c *compaction) end() {
	var state map[string]int64
	cl := c.w.client()
	defer cl.Close()
	c.w.await("the compacted topic is read", convergence, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if stable, end, err := ends(ctx, cl); err != nil || stable != end {
			return fmt.Errorf("it is stable up to %d of %d: %w", stable, end, err)
		}
		if err := c.w.compactKeys(ctx); err != nil {
			return err
		}
		if state = c.read(context.Background(), 0); state == nil {
			return fmt.Errorf("not within %v", tombstonesStay)
		}
		return nil
	})
	c.mu.Lock()
	defer c.mu.Unlock()
	latest := map[string]int64{}
	for off, r := range c.log {
		latest[r.key] = max(latest[r.key], off)
	}
	for _, r := range c.revivals {
		if latest[r.key] <= r.to {
			c.w.fail("a reader never ends with a deleted value", "%s: %.40v at %d, deleted at %d", keys, c.log[r.at],
				r.at, r.deleted)
		}
	}
	for key, off := range latest {
		at, ok := state[key]
		if !ok && c.log[off].value != "" && c.unanswered[key] > off {
			c.w.count("keys deleted by a commit without an answer", 1)
			continue
		}
		if c.log[off].value != "" && (!ok || at != off) {
			c.w.fail("the last record of each key stays", "%s: %.40v at %d is gone, there is %d", keys, c.log[off], off,
				at)
		}
	}
}
