package source

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Key names a partition.
type Key struct {
	Topic     string
	Partition int32
}

// Ask is a partition of a fetch.
type Ask struct {
	Key
	ID     [16]byte // of the topic; zero: the fetch names the topic
	Offset int64
	// Epoch is the leader epoch that the broker must have (rule M4).
	Epoch int32
}

// Limits are those of a fetch.
type Limits struct {
	Wait                  time.Duration
	Bytes, PartitionBytes int32
	// Committed asks for the records up to the last stable offset, and for the aborted transactions among them.
	Committed bool
}

// Answer is the answer for a partition. Without Known it has nothing but Err, which may be nil.
type Answer struct {
	Err                 error
	Known               bool
	Start, High, Stable int64
	// Batches are valid until the next request on the connection. The last one may be incomplete.
	Batches []byte
	Aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
}

// Fetched is the result of a fetch.
type Fetched struct {
	// Answers are in the order of the asks.
	Answers []Answer
	Bytes   int
	// Throttle is how long the client must pause, because it is above its quota.
	Throttle time.Duration
}

// lastByName is the last version of Fetch with the names of topics.
const lastByName = 12

// Session is an incremental fetch session: a request has only the partitions whose offset has changed, and an answer
// only those with news. The zero value begins with a full fetch. One goroutine uses it.
type Session struct {
	id, epoch int32
	byID      bool
	parts     map[Key]*part
	round     int
}

// part is a partition as the broker remembers it.
type part struct {
	ask   Ask
	marks Answer // without records
	round int    // of the last request that had it
	index int    // in the asks of that one
}

// Fetch fetches the partitions. After an error, the next call begins a new session.
func (s *Session) Fetch(ctx context.Context, c *Conn, asks []Ask, lim Limits) (Fetched, error) {
	got, err := s.fetch(ctx, c, asks, lim, true)
	if err != nil {
		s.id = 0
	}
	return got, err
}

// FetchOne fetches one partition without a session. So the answer names it, unless the client is above its quota.
func FetchOne(ctx context.Context, c *Conn, ask Ask, lim Limits) (Fetched, error) {
	return new(Session).fetch(ctx, c, []Ask{ask}, lim, false)
}

func (s *Session) fetch(ctx context.Context, c *Conn, asks []Ask, lim Limits, keep bool) (Fetched, error) {
	s.prepare(c, asks)
	req := s.request(asks, lim)
	if !keep {
		req.SessionEpoch = -1
	}
	version := int16(lastByName)
	if s.byID {
		version = math.MaxInt16
	}
	raw, err := c.requestUpTo(ctx, req, version)
	if err != nil {
		return Fetched{}, err
	}
	resp := raw.(*kmsg.FetchResponse)
	got := Fetched{Answers: make([]Answer, len(asks)), Throttle: time.Duration(resp.ThrottleMillis) * time.Millisecond}
	switch resp.ErrorCode {
	case 0:
	case kerr.FetchSessionIDNotFound.Code, kerr.InvalidFetchSessionEpoch.Code, kerr.FetchSessionTopicIDError.Code:
		s.id = 0
		return got, nil
	default:
		return Fetched{}, kerr.ErrorForCode(resp.ErrorCode)
	}
	s.id, s.epoch = resp.SessionID, s.epoch%math.MaxInt32+1
	if got.Throttle > 0 && len(resp.Topics) == 0 {
		return got, nil // the broker has left out the partitions, whether they have news or not (rule M7)
	}
	s.read(resp, asks, &got)
	return got, nil
}

// prepare begins a new session if the old one cannot have these partitions.
func (s *Session) prepare(c *Conn, asks []Ask) {
	byID := c.version(kmsg.Fetch, math.MaxInt16) > lastByName
	for i := range asks {
		byID = byID && asks[i].ID != [16]byte{}
		if p := s.parts[asks[i].Key]; p != nil && p.ask.ID != asks[i].ID {
			s.id = 0
		}
	}
	if s.id == 0 || byID != s.byID {
		*s = Session{byID: byID, parts: make(map[Key]*part, len(asks)), round: s.round}
	}
	s.round++
}

// request returns the request with the changes since the last one.
func (s *Session) request(asks []Ask, lim Limits) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(lim.Wait.Milliseconds()), 1, lim.Bytes
	if lim.Committed {
		req.IsolationLevel = 1
	}
	for n := range asks {
		i := (n + s.round) % len(asks) // without a session, the first partitions would always fill the answer
		ask, p := asks[i], s.parts[asks[i].Key]
		if p == nil || p.ask != ask {
			addAsk(req, ask, lim.PartitionBytes)
		}
		if p == nil {
			p = &part{}
			s.parts[ask.Key] = p
		}
		p.ask, p.round, p.index = ask, s.round, i
	}
	if len(s.parts) == len(asks) {
		return req
	}
	for key, p := range s.parts {
		if p.round != s.round {
			req.ForgottenTopics = append(req.ForgottenTopics, kmsg.FetchRequestForgottenTopic{
				Topic: key.Topic, TopicID: p.ask.ID, Partitions: []int32{key.Partition},
			})
			delete(s.parts, key)
		}
	}
	return req
}

func addAsk(req *kmsg.FetchRequest, ask Ask, maxBytes int32) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != ask.Topic {
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: ask.Topic, TopicID: ask.ID})
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset = ask.Partition, ask.Offset
	p.CurrentLeaderEpoch, p.PartitionMaxBytes = ask.Epoch, maxBytes
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, p)
}

// read fills in the answers. Partitions that the response leaves out have the watermarks that they had before.
func (s *Session) read(resp *kmsg.FetchResponse, asks []Ask, got *Fetched) {
	names := map[[16]byte]string{}
	for i := range asks {
		got.Answers[i] = s.parts[asks[i].Key].marks
		if s.byID && len(resp.Topics) > 0 {
			names[asks[i].ID] = asks[i].Topic
		}
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if s.byID {
			t.Topic = names[t.TopicID]
		}
		for j := range t.Partitions {
			rp := &t.Partitions[j]
			p := s.parts[Key{t.Topic, rp.Partition}]
			if p == nil {
				continue
			}
			a := &got.Answers[p.index]
			if err := kerr.ErrorForCode(rp.ErrorCode); err != nil || rp.HighWatermark < 0 {
				p.marks, *a = Answer{}, Answer{Err: err}
				continue
			}
			p.marks = Answer{Known: true, Start: rp.LogStartOffset, High: rp.HighWatermark, Stable: rp.LastStableOffset}
			*a = p.marks
			a.Batches, a.Aborted = rp.RecordBatches, rp.AbortedTransactions
			got.Bytes += len(a.Batches)
		}
	}
}
