package kafkamodel

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	readCommitted = 1
	fetchWithIDs  = 13 // the first version of Fetch that names topics by their ids
)

// session is a fetch session (KIP-227). One with the id 0 lasts for one request.
type session struct {
	id, nextEpoch int32
	byID          bool
	wanted        []*wanted
}

type fetchKey struct {
	topic     string
	topicID   [16]byte
	partition int32
}

// wanted is a partition of a session.
type wanted struct {
	key        fetchKey
	name       string // a session resolves an id only once
	asked      kmsg.FetchRequestTopicPartition
	end, start int64 // as last reported
}

type fetched = kmsg.FetchResponseTopicPartition

func (c *conn) fetch(req *kmsg.FetchRequest, resp *kmsg.FetchResponse) {
	s, code := c.session(req)
	if code != 0 {
		resp.ErrorCode = code
		return
	}
	incremental := req.SessionEpoch > 0
	ctx, cancel := context.WithTimeout(c.ctx, time.Duration(req.MaxWaitMillis)*time.Millisecond)
	defer cancel()
	list := slices.Clone(s.wanted)
	answers, complete := c.readAll(req, list)
	for !complete && ctx.Err() == nil {
		c.await(ctx)
		answers, complete = c.readAll(req, list)
	}
	if c.throttle > 0 {
		resp.ThrottleMillis, c.mute = int32(c.throttle.Milliseconds()), c.throttle
		if len(s.wanted) > 0 {
			resp.SessionID = s.id
		}
		return
	}
	if req.SessionEpoch == 0 && len(list) > 0 && len(c.broker.sessions) < c.sessionSlots {
		c.lastSession++
		s.id = c.lastSession
		c.broker.sessions[s.id] = s
	}
	if len(s.wanted) > 0 {
		resp.SessionID = s.id
	}
	for i, w := range list {
		a := answers[i]
		news := len(a.RecordBatches) > 0 || a.HighWatermark != w.end || a.LogStartOffset != w.start
		if incremental && !news && !urgent(a) {
			continue
		}
		w.end, w.start = a.HighWatermark, a.LogStartOffset
		if incremental && len(a.RecordBatches) > 0 { // the other partitions come first next time
			s.wanted = append(slices.DeleteFunc(s.wanted, func(o *wanted) bool { return o == w }), w)
		}
		c.addAnswer(resp, w.key, a)
	}
}

func urgent(a fetched) bool { return a.ErrorCode != 0 || a.DivergingEpoch.EndOffset >= 0 }

func (c *conn) addAnswer(resp *kmsg.FetchResponse, key fetchKey, a fetched) {
	n := len(resp.Topics)
	if n == 0 || resp.Topics[n-1].Topic != key.topic || resp.Topics[n-1].TopicID != key.topicID {
		resp.Topics = append(resp.Topics, kmsg.FetchResponseTopic{Topic: key.topic, TopicID: key.topicID})
	}
	t := &resp.Topics[len(resp.Topics)-1]
	t.Partitions = append(t.Partitions, a)
	id := a.CurrentLeader.LeaderID
	if id > 0 && !slices.ContainsFunc(resp.Brokers, func(b kmsg.FetchResponseBroker) bool { return b.NodeID == id }) {
		resp.Brokers = append(resp.Brokers,
			kmsg.FetchResponseBroker{NodeID: id, Host: c.brokers[id-1].host, Port: port})
	}
}

// session returns the session of a request, with the request's changes.
func (c *conn) session(req *kmsg.FetchRequest) (*session, int16) {
	s := c.broker.sessions[req.SessionID]
	switch byID := req.Version >= fetchWithIDs; {
	case req.SessionEpoch <= 0:
		delete(c.broker.sessions, req.SessionID)
		s = &session{byID: byID}
	case s == nil:
		return nil, kerr.FetchSessionIDNotFound.Code
	case s.nextEpoch != req.SessionEpoch:
		return nil, kerr.InvalidFetchSessionEpoch.Code
	case s.byID != byID:
		return nil, kerr.FetchSessionTopicIDError.Code
	}
	s.nextEpoch++
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			key := fetchKey{t.Topic, t.TopicID, p.Partition}
			if i := slices.IndexFunc(s.wanted, func(w *wanted) bool { return w.key == key }); i >= 0 {
				s.wanted[i].asked = p
			} else {
				s.wanted = append(s.wanted, &wanted{key: key, name: t.Topic, asked: p, end: -1, start: -1})
			}
		}
	}
	for _, t := range req.ForgottenTopics {
		for _, p := range t.Partitions {
			key := fetchKey{t.Topic, t.TopicID, p}
			s.wanted = slices.DeleteFunc(s.wanted, func(w *wanted) bool { return w.key == key })
		}
	}
	if len(s.wanted) == 0 {
		delete(c.broker.sessions, s.id)
	}
	return s, 0
}

// readAll reads the partitions, and reports whether the request need not wait for more.
func (c *conn) readAll(req *kmsg.FetchRequest, list []*wanted) (answers []fetched, complete bool) {
	size, reached := 0, 0
	for _, w := range list {
		a := kmsg.NewFetchResponseTopicPartition()
		a.Partition, a.HighWatermark, a.RecordBatches = w.key.partition, -1, []byte{}
		p, code := c.fetchTarget(req, w)
		a.ErrorCode = code
		if code == 0 {
			room := min(int(w.asked.PartitionMaxBytes), int(req.MaxBytes)-size)
			p.read(&a, w.asked, req.IsolationLevel, max(room, 0), size == 0)
			if w.asked.FetchOffset < p.localStart && int64(req.MaxWaitMillis) < p.tierDelay.Milliseconds() {
				a.RecordBatches, a.AbortedTransactions = []byte{}, nil
			}
		}
		moved := code == kerr.NotLeaderForPartition.Code || code == kerr.FencedLeaderEpoch.Code
		if moved && req.Version >= 16 {
			a.CurrentLeader.LeaderID, a.CurrentLeader.LeaderEpoch = p.leader, p.epoch
		}
		if p != nil { // unknown and denied partitions are sorted out before the wait, and do not end it
			reached++
			complete = complete || urgent(a)
		}
		size += len(a.RecordBatches)
		answers = append(answers, a)
	}
	return answers, complete || reached == 0 || size >= int(req.MinBytes)
}

func (c *conn) fetchTarget(req *kmsg.FetchRequest, w *wanted) (*Partition, int16) {
	if req.Version >= fetchWithIDs {
		for _, t := range c.topics {
			if t.ID == w.key.topicID {
				w.name = t.Name
			}
		}
		if w.name == "" {
			return nil, kerr.UnknownTopicID.Code
		}
	}
	p, code := c.led(w.name, w.key.partition, w.asked.CurrentLeaderEpoch)
	if p != nil && req.Version >= fetchWithIDs && p.topic.ID != w.key.topicID {
		return p, kerr.InconsistentTopicID.Code
	}
	return p, code
}

// led returns a partition if it exists and is not denied, and an error code unless this broker leads it in the epoch.
// The epoch -1 is not checked.
func (c *conn) led(topic string, index, epoch int32) (*Partition, int16) {
	t, code := c.topicOrCode(topic)
	if code != 0 {
		return nil, code
	}
	if index < 0 || int(index) >= len(t.partitions) {
		return nil, kerr.UnknownTopicOrPartition.Code
	}
	switch p := t.partitions[index]; {
	case epoch >= 0 && epoch < p.epoch:
		return p, kerr.FencedLeaderEpoch.Code
	case epoch > p.epoch:
		return p, kerr.UnknownLeaderEpoch.Code
	case p.leader != c.broker.id:
		return p, kerr.NotLeaderForPartition.Code
	default:
		return p, 0
	}
}

func (c *conn) topicOrCode(name string) (*Topic, int16) {
	switch t := c.topics[name]; {
	case c.denied[name]:
		return nil, kerr.TopicAuthorizationFailed.Code
	case t == nil:
		return nil, kerr.UnknownTopicOrPartition.Code
	default:
		return t, 0
	}
}

// read fills an answer with at most room bytes. The first batch of a response is whole even if it is larger.
func (p *Partition) read(a *fetched, asked kmsg.FetchRequestTopicPartition, isolation int8, room int, first bool) {
	offset := asked.FetchOffset
	epoch, epochEnd := p.endOfEpoch(asked.LastFetchedEpoch)
	compared := asked.LastFetchedEpoch >= 0
	diverged := compared && (epoch < asked.LastFetchedEpoch || epochEnd < offset)
	unknownEpoch := compared && epochEnd < 0
	if offset < p.start || unknownEpoch || (offset > p.end && !diverged) {
		a.ErrorCode = kerr.OffsetOutOfRange.Code
		return
	}
	a.HighWatermark, a.LastStableOffset, a.LogStartOffset = p.end, p.stable(), p.start
	if diverged {
		a.DivergingEpoch.Epoch, a.DivergingEpoch.EndOffset = epoch, epochEnd
	}
	if diverged || p.withheld {
		return
	}
	limit, next := p.end, offset
	if isolation == readCommitted {
		limit = a.LastStableOffset
	}
	for i, b := range p.from(offset) {
		if i == 0 && first {
			room = max(room, len(b.bytes))
		}
		if b.next() > limit || room == 0 || (i == 0 && len(b.bytes) > room) {
			break
		}
		n := min(room, len(b.bytes))
		a.RecordBatches, room, next = append(a.RecordBatches, b.bytes[:n]...), room-n, b.next()
	}
	for _, t := range p.aborted {
		if isolation == readCommitted && next > offset && t.marker >= offset && t.first < next {
			a.AbortedTransactions = append(a.AbortedTransactions,
				kmsg.FetchResponseTopicPartitionAbortedTransaction{ProducerID: t.producer, FirstOffset: t.first})
		}
	}
}

func (c *conn) listOffsets(req *kmsg.ListOffsetsRequest, resp *kmsg.ListOffsetsResponse) {
	for _, t := range req.Topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, asked := range t.Partitions {
			p, code := c.led(t.Topic, asked.Partition, asked.CurrentLeaderEpoch)
			found := Record{Offset: -1, Epoch: -1, Time: -1}
			if code == 0 {
				found = p.lookUp(asked.Timestamp, req.IsolationLevel)
			}
			topic.Partitions = append(topic.Partitions, kmsg.ListOffsetsResponseTopicPartition{
				Partition: asked.Partition, ErrorCode: code,
				Offset: found.Offset, LeaderEpoch: found.Epoch, Timestamp: found.Time,
			})
		}
		resp.Topics = append(resp.Topics, topic)
	}
}

// lookUp finds the latest offset (-1), the earliest (-2), the first local one (-4), or the first from a time on.
func (p *Partition) lookUp(when int64, isolation int8) Record {
	limit := p.end
	if isolation == readCommitted {
		limit = p.stable()
	}
	switch when {
	case -1:
		return Record{Offset: limit, Epoch: p.epoch, Time: -1}
	case -4:
		return Record{Offset: max(p.start, p.localStart), Epoch: p.epoch, Time: -1}
	case -2:
		return Record{Offset: p.start, Epoch: p.epochs[0].epoch, Time: -1}
	}
	for _, b := range p.batches {
		for _, r := range b.records {
			if when >= 0 && r.Time >= when && r.Offset >= p.start && r.Offset < limit {
				return r
			}
		}
	}
	return Record{Offset: -1, Epoch: -1, Time: -1}
}

func (c *conn) offsetForLeaderEpoch(req *kmsg.OffsetForLeaderEpochRequest, resp *kmsg.OffsetForLeaderEpochResponse) {
	for _, t := range req.Topics {
		topic := kmsg.OffsetForLeaderEpochResponseTopic{Topic: t.Topic}
		for _, asked := range t.Partitions {
			p, code := c.led(t.Topic, asked.Partition, asked.CurrentLeaderEpoch)
			a := kmsg.OffsetForLeaderEpochResponseTopicPartition{
				Partition: asked.Partition, ErrorCode: code, LeaderEpoch: -1, EndOffset: -1,
			}
			if code == 0 {
				a.LeaderEpoch, a.EndOffset = p.endOfEpoch(asked.LeaderEpoch)
			}
			topic.Partitions = append(topic.Partitions, a)
		}
		resp.Topics = append(resp.Topics, topic)
	}
}
