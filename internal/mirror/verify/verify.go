// Package verify compares the records of a partition with those in another cluster, as consumers get them. It serves
// mirrors, and the drills of backups.
package verify

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/bytepool"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/source"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// Topic compares the partitions of a topic that this node leads with those of the source.
func Topic(ctx context.Context, opt *link.Options, m *metadata.Mirror, t *metadata.Topic) ([]api.Verified, error) {
	src, err := opt.Connect(m)
	if err != nil {
		return nil, err
	}
	defer src.Close()
	all := []api.Verified{}
	for _, mp := range t.Partitions {
		p := opt.Partitions.Get(mp.RaftGroup)
		if p == nil || mp.FirstTerm == 0 {
			continue
		}
		if leads, _ := p.Leader(); !leads {
			continue
		}
		there := &sourceLog{src: src, copy: t.Mirroring, key: source.Key{Topic: t.Name, Partition: mp.Partition}}
		there.compacted = opt.TopicValues(t.Configs).Compact
		c := comparison{
			result: api.Verified{Partition: mp.Partition}, compacted: there.compacted,
			sides: [2]*cursor{
				{name: "here", bounds: readHere(p), read: readHere(p)},
				{name: "in the source", bounds: there.read, read: there.readRecords},
			},
		}
		if err := c.run(ctx, p.MirroredEnd(mp.FirstTerm)); err != nil {
			c.result.Error = err.Error()
		}
		there.close()
		all = append(all, c.result)
	}
	return all, nil
}

// verifyBytes is the size of one read.
const verifyBytes = 4 << 20

// chunk is the result of a read with read_committed. If the offset lies before the log start, it has no batches.
type chunk struct {
	batches       []byte
	aborted       []segment.Aborted
	start, stable int64
}

func readHere(p *partition.Partition) func(context.Context, int64) (chunk, error) {
	return func(ctx context.Context, offset int64) (chunk, error) {
		res, err := link.ReadWaiting(ctx, p, func() (partition.ReadResult, error) {
			return p.ReadCommitted(offset, verifyBytes)
		})
		defer bytepool.Put(res.Buffer)
		if errors.Is(err, partition.ErrOffsetOutOfRange) {
			err = nil
		}
		return chunk{bytes.Clone(res.Data), res.Aborted, res.LogStartOffset, res.LastStableOffset}, err
	}
}

// sourceLog reads a partition of the source.
type sourceLog struct {
	src  *source.Client
	copy *metadata.Mirroring
	key  source.Key
	conn *source.Conn
	// compacted: the log may end with a gap. wait is that of a fetch.
	compacted bool
	wait      time.Duration
}

func (s *sourceLog) close() {
	if s.conn != nil {
		_ = s.conn.Close() // nothing is on its way
	}
	s.conn = nil
}

// readRecords is read, but it takes an answer without records for a gap only as rule M7 allows.
func (s *sourceLog) readRecords(ctx context.Context, offset int64) (chunk, error) {
	for until := time.Now().Add(source.GapAfter); ; s.wait = source.LongerWait(s.wait) {
		got, err := s.read(ctx, offset)
		switch over := time.Now().After(until); {
		case err != nil || len(got.batches) > 0 || offset < got.start || offset >= got.stable:
			return got, err
		case over && s.compacted:
			return got, nil
		case over:
			return got, errors.New(source.StalledText)
		case !task.Sleep(ctx, source.RetryAfter):
			return got, ctx.Err()
		}
	}
}

// read goes on after errors for a while, because the source's leaders may change.
func (s *sourceLog) read(ctx context.Context, offset int64) (chunk, error) {
	for until := time.Now().Add(link.AskTimeout); ; {
		got, err := s.fetch(ctx, offset)
		if err == nil || errors.Is(err, link.ErrDeleted) || source.Forbidden(err) || time.Now().After(until) {
			return got, err
		}
		s.close()
		if !task.Sleep(ctx, source.RetryAfter) {
			return got, err
		}
	}
}

func (s *sourceLog) connect(ctx context.Context) error {
	layout, err := s.src.Layout(ctx, []string{s.key.Topic})
	t := layout.Topics[s.key.Topic]
	switch err = cmp.Or(err, link.CheckIdentity(s.copy, t)); {
	case err != nil:
		return err
	case int(s.key.Partition) >= len(t.Leaders):
		return link.ErrRenewed
	case t.Leaders[s.key.Partition].Addr == "":
		return kerr.LeaderNotAvailable
	}
	s.conn, err = s.src.Dial(ctx, t.Leaders[s.key.Partition].Addr)
	return err
}

func (s *sourceLog) fetch(ctx context.Context, offset int64) (chunk, error) {
	if s.conn == nil {
		if err := s.connect(ctx); err != nil {
			return chunk{}, err
		}
	}
	ask := source.Ask{Key: s.key, ID: s.copy.SourceID, Offset: offset, Epoch: -1}
	lim := source.Limits{
		Wait: max(s.wait, source.FetchWait), Bytes: verifyBytes, PartitionBytes: verifyBytes, Committed: true,
	}
	got, err := source.FetchOne(ctx, s.conn, ask, lim)
	for err == nil && got.Throttle > 0 && len(got.Answers[0].Batches) == 0 {
		task.Sleep(ctx, min(got.Throttle, source.MaxThrottle))
		got, err = source.FetchOne(ctx, s.conn, ask, lim)
	}
	if err != nil {
		return chunk{}, err
	}
	a := got.Answers[0]
	if errors.Is(a.Err, kerr.OffsetOutOfRange) {
		starts, _ := source.Offsets(ctx, s.conn, []source.Ask{ask}, source.Earliest) // each has its error
		ends, _ := source.Offsets(ctx, s.conn, []source.Ask{ask}, source.Latest)
		return chunk{start: starts[0].Offset, stable: ends[0].Offset}, cmp.Or(starts[0].Err, ends[0].Err)
	}
	if !a.Known {
		return chunk{}, cmp.Or[error](a.Err, errors.New("the source has not answered for the partition"))
	}
	p := chunk{batches: a.Batches, start: a.Start, stable: a.Stable}
	for _, t := range a.Aborted {
		p.aborted = append(p.aborted, segment.Aborted{ProducerID: t.ProducerID, First: t.FirstOffset})
	}
	return p, nil
}

// recordDigest is a record as a consumer gets it. Its bytes are hashes.
type recordDigest struct {
	offset, time       int64
	epoch              int32
	key, rest          uint64
	tombstone, aborted bool
}

var seed = maphash.MakeSeed()

func digestOf(r record.Record) recordDigest {
	var h maphash.Hash
	h.SetSeed(seed)
	add := func(b []byte) {
		maphash.WriteComparable(&h, len(b))
		maphash.WriteComparable(&h, b == nil)
		_, _ = h.Write(b) // never fails
	}
	add(r.Key)
	s := recordDigest{offset: r.Offset, time: r.Timestamp, key: h.Sum64(), tombstone: r.Value == nil}
	add(r.Value)
	for _, field := range r.Headers {
		add([]byte(field.Key))
		add(field.Value)
	}
	s.rest = h.Sum64()
	return s
}

// cursor walks through the records of one side.
type cursor struct {
	name string
	// read returns no batches only if the log has none from the offset on. bounds may leave them out.
	bounds, read func(ctx context.Context, offset int64) (chunk, error)
	// next is the offset of the next read, and start the log start as of the last one.
	next, start int64
	// end is the last stable offset as of the last read.
	end     int64
	records []recordDigest
	epoch   int32
	// missing has the keys of the records that only the other side has, with the offset of one of these.
	missing map[uint64]int64
}

// peek returns the next record if it lies before limit.
func (c *cursor) peek(ctx context.Context, limit int64) (*recordDigest, error) {
	for len(c.records) == 0 && c.next < min(limit, c.end) {
		if err := c.fill(ctx); err != nil {
			return nil, fmt.Errorf("offset %d %s: %w", c.next, c.name, err)
		}
	}
	if len(c.records) == 0 || c.records[0].offset >= limit {
		return nil, nil
	}
	return &c.records[0], nil
}

// fill reads the next records.
func (c *cursor) fill(ctx context.Context) error {
	p, err := c.read(ctx, c.next)
	if err != nil {
		return err
	}
	from := c.next
	c.start = p.start
	c.end = p.stable
	c.next = max(c.next, p.start)
	aborting := map[int64]bool{}
	slices.SortFunc(p.aborted, func(a, b segment.Aborted) int { return cmp.Compare(a.First, b.First) })
	for h := range source.WholeBatches(p.batches) {
		if _, _, err := record.ParseBatch(h.Bytes()); err != nil {
			return err
		}
		for ; len(p.aborted) > 0 && p.aborted[0].First <= h.LastOffset(); p.aborted = p.aborted[1:] {
			aborting[p.aborted[0].ProducerID] = true
		}
		if err := c.add(h, h.IsTransactional() && aborting[h.ProducerID()]); err != nil {
			return err
		}
		if h.IsControl() {
			delete(aborting, h.ProducerID())
		}
	}
	if c.next == from && len(p.batches) > 0 {
		return errors.New("the batch cannot be read")
	}
	if c.next == from {
		c.next = max(c.next, c.end) // the log ends with a gap
	}
	return nil
}

func (c *cursor) add(h record.Batch, aborted bool) error {
	from := c.next
	c.next = max(c.next, h.NextOffset())
	c.epoch = max(c.epoch, h.PartitionLeaderEpoch()) // rule M3
	if h.IsControl() || h.NumRecords() == 0 {
		return nil
	}
	return h.ForEach(func(r record.Record) error {
		if r.Offset >= from {
			s := digestOf(r)
			s.epoch, s.aborted = c.epoch, aborted
			c.records = append(c.records, s)
		}
		return nil
	})
}

// comparison compares both sides of a partition.
type comparison struct {
	result    api.Verified
	compacted bool
	sides     [2]*cursor // here, and the source
}

// run compares the offsets that both sides have, below copied.
func (c *comparison) run(ctx context.Context, copied int64) error {
	r := &c.result
	r.To = copied
	for _, side := range c.sides {
		side.missing = map[uint64]int64{}
		p, err := side.bounds(ctx, 0)
		if err != nil {
			return fmt.Errorf("%s: %w", side.name, err)
		}
		side.end = p.stable
		r.From = max(r.From, p.start)
		r.To = min(r.To, p.stable)
	}
	r.To = max(r.From, r.To)
	c.sides[0].next, c.sides[1].next = r.From, r.From
	for r.Difference == "" {
		here, err := c.sides[0].peek(ctx, r.To)
		if err != nil {
			return err
		}
		there, err := c.sides[1].peek(ctx, r.To)
		if err != nil {
			return err
		}
		if here == nil && there == nil {
			return c.findSuccessors(ctx)
		}
		c.step(here, there)
	}
	return nil
}

// step takes the record with the lower offset, or both.
func (c *comparison) step(here, there *recordDigest) {
	switch {
	case there == nil || (here != nil && here.offset < there.offset):
		c.onlyOn(c.sides[0], c.sides[1])
	case here == nil || there.offset < here.offset:
		c.onlyOn(c.sides[1], c.sides[0])
	case *here != *there:
		c.result.Difference = fmt.Sprintf("the record at offset %d differs in its %s", here.offset,
			differs(here, there, "in the source"))
	default:
		c.result.Records++
		for _, side := range c.sides {
			side.supersede()
		}
	}
}

// supersede takes the next record. Older ones of its key may be missing on this side.
func (c *cursor) supersede() {
	if r := &c.records[0]; !r.aborted {
		delete(c.missing, r.key)
	}
	c.records = c.records[1:]
}

// onlyOn takes a record that the other side lacks.
func (c *comparison) onlyOn(has, lacks *cursor) {
	r := has.records[0]
	has.supersede()
	switch {
	case r.offset < lacks.start: // retention has removed it meanwhile
	case !c.compacted:
		c.result.Difference = fmt.Sprintf("the record at offset %d is missing %s", r.offset, lacks.name)
	case r.aborted:
	case r.tombstone:
		delete(lacks.missing, r.key)
	default:
		lacks.missing[r.key] = r.offset
	}
}

// findSuccessors looks behind the compared offsets for newer records of the keys that one side lacks.
func (c *comparison) findSuccessors(ctx context.Context) error {
	for _, side := range c.sides {
		for limit := side.end; len(side.missing) > 0; side.supersede() {
			r, err := side.peek(ctx, limit)
			if err != nil {
				return err
			}
			if r == nil {
				break
			}
		}
		first := int64(math.MaxInt64)
		for _, offset := range side.missing {
			if offset >= side.start {
				first = min(first, offset)
			}
		}
		if first < math.MaxInt64 {
			c.result.Difference = fmt.Sprintf("the record at offset %d is missing %s, and no newer one of its key "+
				"follows", first, side.name)
		}
	}
	return nil
}

// differs names the difference between a record here and one at another place.
func differs(a, b *recordDigest, place string) string {
	switch {
	case a.key != b.key:
		return "key"
	case a.rest != b.rest:
		return "value or headers"
	case a.time != b.time:
		return fmt.Sprintf("timestamp: %d here, %d %s", a.time, b.time, place)
	case a.epoch != b.epoch:
		return fmt.Sprintf("leader epoch: %d here, %d %s", a.epoch, b.epoch, place)
	}
	return "transaction: only one side has aborted it"
}
