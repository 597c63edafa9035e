//go:build long

package chaos

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/check"
)

// copies follows an output that has each record of the load once.
type copies struct {
	*copying
	along func(ends [copyPartitions]int64) map[int32][]check.Copy // the reader along the way
}

func followCopies(c *copying) follower { return &copies{c, c.readAsync()} }

// complete returns nil when the group has committed the end of the load.
func (c *copies) complete(adm *kadm.Client) error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	got, err := adm.FetchOffsets(ctx, c.out)
	if err != nil {
		return err
	}
	for p := range c.e.l.parts {
		if o, _ := got.Lookup(c.e.l.o.topic, int32(p)); o.At != int64(c.e.l.parts[p].sent) {
			return fmt.Errorf("%s: %s: offset %d of %d is committed (%w); the last client that ended: %s", c.kind,
				c.e.l.name(p), o.At, c.e.l.parts[p].sent, o.Err, c.lastError())
		}
	}
	return nil
}

// read reads the committed records of the output until ctx ends or, if ends is set, up to there.
func (c *copying) read(ctx context.Context, ends <-chan [copyPartitions]int64) (map[int32][]check.Copy, error) {
	cl := c.e.c.Client(kgo.ConsumeTopics(c.out), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		// the last record of a partition may be a marker
		kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond))
	defer cl.Close()
	seen := map[int32][]check.Copy{}
	var next, end [copyPartitions]int64
	for known := false; ; {
		select {
		case end, known = <-ends:
			ends = nil
		default:
		}
		if known && next == end {
			return seen, nil
		}
		poll, cancel := context.WithTimeout(ctx, time.Second)
		fs := cl.PollFetches(poll)
		cancel()
		if ctx.Err() != nil {
			return seen, fmt.Errorf("a reader of %s got to %v of %v", c.out, next, end)
		}
		for _, r := range fs.Records() {
			next[r.Partition] = r.Offset + 1
			if r.Attrs.IsControl() {
				continue
			}
			cp := check.Copy{Offset: r.Offset}
			if _, err := fmt.Sscan(string(r.Value), &cp.Txn, &cp.Index, &cp.Size, &cp.Input); err != nil {
				return seen, fmt.Errorf("record %q: %w", r.Value, err)
			}
			seen[r.Partition] = append(seen[r.Partition], cp)
		}
	}
}

// readAsync starts a reader of the copies. The returned function waits until it has read up to the given ends.
func (c *copying) readAsync() func([copyPartitions]int64) map[int32][]check.Copy {
	ctx, cancel := context.WithCancel(context.Background())
	ends, done := make(chan [copyPartitions]int64, 1), make(chan struct{})
	var seen map[int32][]check.Copy
	go func() {
		defer close(done)
		var err error
		if seen, err = c.read(ctx, ends); err != nil && !c.e.t.Failed() {
			c.e.t.Error(err)
		}
	}()
	c.e.t.Cleanup(func() { cancel(); <-done })
	return func(end [copyPartitions]int64) map[int32][]check.Copy {
		ends <- end
		limit := time.AfterFunc(time.Minute, cancel)
		defer limit.Stop()
		<-done
		return seen
	}
}

// judge checks that each record of the load was copied exactly once.
func (c *copies) judge(adm *kadm.Client) {
	e := c.e
	e.t.Helper()
	end, took := c.settled(adm)
	h := check.Transactions{Name: c.out, Committed: c.committed, Readers: map[string]map[int32][]check.Copy{
		"the reader along the way": c.along(end), "the last reader": c.readAsync()(end),
	}}
	for p := range e.l.parts {
		for n := range e.l.parts[p].sent {
			h.Inputs = append(h.Inputs, fmt.Sprintf("%d@%d", p, n))
		}
	}
	e.l.violate(h.Check()...)
	commits := 0
	for committed := range maps.Values(c.committed) {
		if committed {
			commits++
		}
	}
	e.t.Logf("%s: %d records, %d commits, %d aborts, %d instances; the last transactions ended after %v; the last "+
		"error: %.300s",
		c.kind, len(h.Inputs), commits, len(c.committed)-commits, c.starts, took, c.lastError())
	if commits == 0 {
		e.t.Errorf("%s committed nothing", c.kind)
	}
}
