package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/search"
	"chronik/internal/storage/record"
)

// Limits of one search. A search that reaches one of them returns its records so far, and the place where it stopped.
const (
	searchTime          = 2 * time.Second
	maxKept             = 16 << 20 // bytes of keys, values and headers in memory
	fetchBytes          = 4 << 20  // of a node in one response. A single larger batch comes whole.
	fetchPartitionBytes = 1 << 20
	// A search by content reads in smaller steps, which delay other requests less, and reports its progress sooner.
	stepBytes  = 256 << 10
	filterTime = time.Second
	// outcomeTime follows the search. It limits the questions about the transactions of the records that were found.
	outcomeTime = 4 * time.Second
)

// Query selects records of a topic.
type Query struct {
	Topic string
	// Partition is -1 for all partitions.
	Partition int32
	From      param.Position
	// Newest reads backwards: from Next, or else from Before, or else from the ends. It stops at From.
	Newest bool
	Before *param.Position
	// Filter selects records by their key and content; nil: each record is wanted.
	Filter *search.Filter
	// Decoder decodes keys and values for the filter and for the answer. It may be nil.
	Decoder *search.Decoder
	// Pace limits a search by key or content. It may be nil.
	Pace *Pace
	// Live wants only new records, and replaces From. Without Next the search finds none, and returns the ends. If
	// each record is wanted and there are too many new ones, it leaves out the older ones.
	Live bool
	// Limit is the number of records, and MaxBytes the length at which each key, value and header is cut.
	Limit, MaxBytes int
	// Whole gives each match its field Whole in place of its key, value and headers.
	Whole bool
	// Table gives each record its cells. It may be nil.
	Table *search.Table
	// Next continues an earlier search. It has the next offset of each partition, and replaces From. With Newest, it
	// has the offsets below which the search goes on.
	Next param.Offsets
}

// selects reports whether only some records are wanted.
func (q *Query) selects() bool { return q.Filter != nil }

// Page is the result of a scan.
type Page struct {
	// Summary says how far the scan came. It lists no records.
	Summary adminapi.Records
	Matches []Match
}

// Match is a record that a query selects.
type Match struct {
	adminapi.Record
	// Whole is the record with all its bytes, if the query asks for that.
	Whole *kgo.Record

	txn *Txn // nil if the record has no transaction
	// rank is the time by which a search that reads backwards orders the record (late.go).
	rank int64
}

const maxHeaders = 100

// cursor is the state of a partition during a search.
type cursor struct {
	id, leader int32
	next, end  int64
	found      []Match // in the order in which they were read
	err        error
	// tail is nil unless the search reads backwards.
	tail *tail
}

func (p *cursor) unfinished() bool {
	if p.tail != nil {
		return p.err == nil && p.tail.first < p.end
	}
	return p.err == nil && p.next < p.end
}

// rest returns the offset for the next search, and the number of offsets that it has to read.
func (p *cursor) rest() (next, left int64) {
	switch {
	case p.tail != nil && len(p.found) > 0:
		return p.found[0].Offset + 1, p.found[0].Offset + 1 - p.tail.first
	case p.tail != nil:
		return p.end, p.end - p.tail.first
	case len(p.found) > 0:
		return p.found[0].Offset, p.end - p.found[0].Offset
	}
	return p.next, p.end - p.next
}

// scan is a search in progress.
type scan struct {
	*Query
	c     *Client
	topic kadm.TopicDetail
	parts []*cursor
	kept  int // bytes
	// until is the time after which no further record is compared.
	until time.Time
	// late is set when that time is over.
	late bool
	// hiding is a partition whose newer records lie before too many late ones. It is usually nil.
	hiding *cursor
	out    adminapi.Records
	// current is the record that is compared. A local variable would be allocated for each record.
	current record.Record
}

func (c *Client) newScan(ctx context.Context, q *Query) (*scan, error) {
	t, err := c.Topic(ctx, q.Topic)
	if err != nil {
		return nil, err
	}
	s := &scan{Query: q, c: c, topic: t, out: adminapi.Records{Records: []adminapi.Record{}, Next: param.Offsets{}}}
	return s, s.begin(ctx)
}

// Search returns one page as the admin API answers with it. With Query.Whole, it has the records as one text.
func (c *Client) Search(ctx context.Context, q *Query) (*adminapi.Records, error) {
	page, err := c.Scan(ctx, q)
	if err != nil {
		return nil, err
	}
	if q.Whole {
		return page.export(ctx, q)
	}

	out := page.Summary
	out.Records = make([]adminapi.Record, len(page.Matches))
	for i := range page.Matches {
		out.Records[i] = page.Matches[i].Record
	}
	return &out, nil
}

// Scan returns one page of the records that a query selects.
func (c *Client) Scan(ctx context.Context, q *Query) (*Page, error) {
	s, err := c.newScan(ctx, q)
	if err != nil {
		return nil, err
	}
	s.until = time.Now().Add(searchTime)
	if q.Filter != nil {
		s.until = time.Now().Add(filterTime)
		q.Filter.RegexTimeout = filterTime
	}

	out := &s.out
	var matches []Match
	switch {
	case q.Newest:
		matches = s.newest(ctx)
	case q.Live && !q.selects():
		matches, out.Skipped = s.latest(ctx)
		slices.Reverse(matches)
		out.Partial = false
	case q.From.Name == "latest" && q.Next == nil && !q.selects():
		matches, _ = s.latest(ctx)
	default:
		matches = s.oldest(ctx)
	}
	if err := allRefused(s.parts); err != nil {
		return nil, err
	}

	s.mark(ctx, matches)
	s.finish(out)
	return &Page{Summary: *out, Matches: matches}, nil
}

// oldest returns the first wanted records of the partitions, in the order of their time.
func (s *scan) oldest(ctx context.Context) []Match {
	records := []Match{}
	for len(records) < s.Limit {
		if empty := s.empty(); len(empty) > 0 && s.mayRead(ctx) {
			s.readInTime(ctx, empty, max(1, 2*s.Limit/len(s.parts)))
			continue
		}
		first := s.first()
		if first == nil {
			break
		}
		records = append(records, first.found[0])
		first.found = first.found[1:]
	}
	return records
}

// mayRead reports whether the search is within its limits.
func (s *scan) mayRead(ctx context.Context) bool {
	return s.kept < maxKept && !s.late && ctx.Err() == nil
}

// readInTime reads once, and notes whether the time of the search is over.
func (s *scan) readInTime(ctx context.Context, parts []*cursor, most int) {
	s.read(ctx, parts, most)
	s.late = time.Now().After(s.until)
}

// finish adds the place where the search has stopped.
func (s *scan) finish(out *adminapi.Records) {
	out.End, out.Schemas = true, s.Decoder.Used()
	if err := s.Decoder.Err(); err != nil {
		out.Warnings = append(out.Warnings,
			"Keys or values that cannot be decoded were searched as bytes: "+err.Error())
	}
	if s.Filter != nil {
		out.Caveats, out.Absent = s.Filter.Caveats(), s.Filter.Absent()
		out.Warnings = append(out.Warnings, s.Filter.Warnings()...)
	}
	if out.Partial && s.Newest {
		out.Warnings = append(out.Warnings, "Newer records of other partitions may follow these, because the search "+
			"has reached its limit of time or memory.")
	} else if out.Partial {
		out.Warnings = append(out.Warnings, "These records are only a part: newer ones may be missing, because the "+
			"search has reached its limit of time or memory. A search in one partition needs less.")
	}
	if s.late && out.Scanned == 0 && (out.Partial || len(s.empty()) > 0) {
		out.Warnings = append(out.Warnings,
			"No records have arrived in time. Old records may still be on their way from the object store.")
	}
	if s.hiding != nil && !s.Live {
		out.Partial = true
		out.Warnings = append(out.Warnings, fmt.Sprintf("Partition %d has newer records than these. They come later, "+
			"because many records with older times were written after them. A condition for time finds them.",
			s.hiding.id))
	}
	for _, p := range s.parts {
		next, left := p.rest()
		out.Next[p.id] = next
		if p.err != nil {
			out.Errors = append(out.Errors, adminapi.PartitionError{Partition: p.id, Error: p.err.Error()})
		} else if left > 0 {
			out.End = false
			out.Left += left
		}
	}
}

// allRefused returns the error if the user may read no partition.
func allRefused(parts []*cursor) error {
	for _, p := range parts {
		if !errors.Is(p.err, kerr.TopicAuthorizationFailed) {
			return nil
		}
	}
	return api.Errorf(parts[0].err, "to see the records, the user needs the operation Read on the topic")
}

// begin finds the partitions and the offsets at which the search begins.
func (s *scan) begin(ctx context.Context) error {
	sizes, _ := s.c.Sizes(ctx, s.Topic) // without those of silent leaders
	for _, p := range s.topic.Partitions.Sorted() {
		if s.Partition >= 0 && p.Partition != s.Partition {
			continue
		}
		one := &cursor{id: p.Partition, leader: p.Leader}
		if size, ok := sizes.Of(s.Topic, p.Partition); ok && p.Leader >= 0 {
			one.next, one.end = size.Start, size.End
		} else {
			one.err = ErrNoLeader
		}
		s.parts = append(s.parts, one)
	}
	if len(s.parts) == 0 {
		return api.Errorf(api.ErrInput, "topic %s has no partition %d: it has %d", s.Topic, s.Partition,
			len(s.topic.Partitions))
	}
	if s.Newest {
		return s.beginAtEnds(ctx)
	}
	since := kadm.ListedOffsets{}
	if s.Next == nil {
		var err error
		if since, err = s.since(ctx, s.From); err != nil {
			return err
		}
	}
	for _, p := range s.parts {
		start := p.next
		at, continued := s.Next[p.id]
		switch {
		case s.Live:
			p.next = s.liveStart(p, at)
		case continued:
			p.next = at
		case s.From.Name == "latest": // newest finds the beginning
		case !s.From.Time.IsZero():
			found, _ := since.Lookup(s.Topic, p.id)
			p.next = found.Offset
			p.err = cmp.Or(p.err, found.Err)
		default:
			p.next = s.From.Offset
		}
		p.next = max(p.next, start)
	}
	if s.Next == nil {
		s.out.Warnings = s.warningsAboutStart()
	}
	return nil
}

// since returns the first offsets at the time of a position; none if the position is no time.
func (s *scan) since(ctx context.Context, at param.Position) (kadm.ListedOffsets, error) {
	if at.Time.IsZero() {
		return nil, nil
	}
	found, err := s.c.adm.ListOffsetsAfterMilli(ctx, at.Millis(), s.Topic)
	if err != nil {
		return nil, fmt.Errorf("topic %q: %w", s.Topic, err)
	}
	return found, nil
}

// warningsAboutStart returns a warning if the search does not begin as its position suggests.
func (s *scan) warningsAboutStart() []string {
	mayReach := func(p *cursor) bool { return p.err != nil || s.From.Offset <= p.end }
	switch {
	case s.From.Name == "latest" && s.selects() && !s.Live:
		return []string{"A search with a condition cannot begin at the latest records. This one begins at the " +
			"earliest ones. An age such as 30m begins later, and order=newest reads backwards."}
	case !slices.ContainsFunc(s.parts, mayReach):
		return []string{fmt.Sprintf("The offset %d is beyond the end of each partition that was searched.",
			s.From.Offset)}
	}
	return nil
}

// unknownEnd is the next offset of a partition whose leader was silent when a live search or one with
// Newest began.
const unknownEnd = math.MaxInt64

// liveStart returns the offset at which a live search reads a partition. at is that of Next, so 0 for a new partition.
func (s *scan) liveStart(p *cursor, at int64) int64 {
	if s.Next == nil {
		at = unknownEnd
	}
	if at == unknownEnd && p.err == nil {
		return p.end
	}
	return at
}

// empty returns the partitions whose next record is unknown.
func (s *scan) empty() []*cursor {
	var out []*cursor
	for _, p := range s.parts {
		if len(p.found) == 0 && p.unfinished() {
			out = append(out, p)
		}
	}
	return out
}

// first returns the partition with the earliest of the records that were found; nil if there is none.
func (s *scan) first() *cursor {
	var first *cursor
	for _, p := range s.parts {
		if len(p.found) > 0 && (first == nil || p.found[0].TimestampMS < first.found[0].TimestampMS) {
			first = p
		}
	}
	return first
}
