package kafka

import (
	"container/list"
	"context"
	"crypto/rand"
	"encoding/binary"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/server/wire"
)

// Incremental fetch sessions (KIP-227): the node remembers the partitions that a client
// fetches, their offsets, and the watermarks that it sent last. A request then contains only
// the client's changes, and a response only the changed partitions.
//
//	request                        epoch  session id  answer
//	full, with a new session           0  0 or old    all partitions, and an id (0: no room for a session)
//	full, without a session           -1  0 or old    all partitions, id 0
//	incremental                  1, 2, …  its own     the changed partitions
//	  … with another epoch                            INVALID_FETCH_SESSION_EPOCH
//	  … of an unknown session                         FETCH_SESSION_ID_NOT_FOUND
//	  … with names instead of topic ids, or reverse   FETCH_SESSION_TOPIC_ID_ERROR
//
// A full request ends the session that it names. After each of these errors a client sends a
// full request, so a session may be dropped at any time.
//
// A partition has changed if it has records, an error, a diverging epoch, a nearer replica, or
// other watermarks than the last ones sent. After an error, the next answer always counts as changed.
//
// Memory is limited (fetch_limits.go): a session ends with the connection that began it, and a connection has one
// session. There are at most kafka.max_fetch_sessions, which together take at most SessionBytes. Without room for a
// session, a client is served without one, unless another session is unused for sessionIdle and can be dropped.

// fetchSessions are the sessions of the node.
type fetchSessions struct {
	limit    int
	maxBytes int64
	metrics  *Metrics

	mu     sync.Mutex // protects the fields below and the first group of fields of each session
	byID   map[int32]*fetchSession
	byConn map[*wire.Conn]*fetchSession
	// byUse has the sessions in the order of their last use, the oldest first.
	byUse list.List
	bytes int64
}

// fetchSession is one session.
type fetchSession struct {
	id int32

	// Under the lock of fetchSessions.
	epoch  int32 // of the next request
	busy   bool  // a request uses it
	gone   bool  // removed from fetchSessions
	used   time.Time
	bytes  int64
	conn   *wire.Conn
	user   string        // of the client that began it
	unlink func() bool   // stops the callback at the connection's end
	place  *list.Element // in byUse

	// Used only by the request that holds the session.
	named  bool // topics are identified by name, not by id
	topics map[fetchTopic]*sessionTopic
	parts  []sessionPart
	turn   int // the partition that is read first
}

type sessionTopic struct {
	fetchTopic
	parts map[int32]int32 // partition → position in parts
}

type sessionPart struct {
	topic *sessionTopic
	ask   fetchAsk
	// high and low are the last watermarks sent; -1 for none.
	high, low int64
}

func newFetchSessions(limit int, maxBytes int64, m *Metrics) *fetchSessions {
	return &fetchSessions{
		limit:    limit,
		maxBytes: maxBytes, metrics: m, byID: map[int32]*fetchSession{}, byConn: map[*wire.Conn]*fetchSession{},
	}
}

// begin starts a session with the partitions of f and returns its id. It returns 0 if there is no room.
func (t *fetchSessions) begin(ctx context.Context, f *fetch) int32 {
	if t.limit == 0 || len(f.parts) == 0 || costOf(f.req) > maxSessionBytes {
		return 0
	}
	s := &fetchSession{
		named:  f.req.Version < 13,
		topics: make(map[fetchTopic]*sessionTopic, len(f.topics)),
		conn:   f.room.Conn,
		user:   f.room.Client().User,
	}
	for i := range f.parts {
		fp := &f.parts[i]
		s.put(*fp.topic, fp.ask)
		s.markSent(s.part(*fp.topic, fp.ask.partition), fp)
	}
	s.epoch, s.used, s.bytes = 1, time.Now(), s.cost()
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := t.byConn[s.conn]; old != nil && s.conn != nil {
		t.remove(old)
	}
	if !t.makeRoom(s.used, 1, s.bytes) {
		return 0
	}
	s.id = t.newID()
	t.byID[s.id] = s
	if s.conn != nil {
		t.byConn[s.conn] = s
	}
	s.place = t.byUse.PushBack(s)
	t.bytes += s.bytes
	s.unlink = context.AfterFunc(ctx, func() { t.leave(s) })
	t.metrics.sessions.Set(float64(len(t.byID)))
	return s.id
}

// newID returns the id of a new session. It is random, so that the old id of a client of an earlier
// process does not match the session of another client.
func (t *fetchSessions) newID() int32 {
	for {
		var b [4]byte
		_, _ = rand.Read(b[:]) // never fails
		id := int32(binary.BigEndian.Uint32(b[:]) >> 1)
		if id != 0 && t.byID[id] == nil {
			return id
		}
	}
}

// resume finds the session that an incremental request continues and updates it by the request. The request holds the
// session until release. If no partition is left, resume returns neither a session nor an error.
func (t *fetchSessions) resume(r *wire.Request, req *kmsg.FetchRequest) (*fetchSession, error) {
	s, err := t.hold(r, req)
	if err != nil {
		return nil, err
	}
	s.update(req)
	t.mu.Lock()
	defer t.mu.Unlock()
	if !s.gone {
		t.bytes += s.cost() - s.bytes
		s.bytes = s.cost()
		if len(s.parts) == 0 {
			t.remove(s)
		}
	}
	if len(s.parts) == 0 {
		return nil, nil
	}
	return s, nil
}

// hold finds the session and reserves memory for the partitions that the request may add.
func (t *fetchSessions) hold(r *wire.Request, req *kmsg.FetchRequest) (*fetchSession, error) {
	more := costOf(req)
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.byID[req.SessionID]
	switch {
	case s == nil || !s.belongsTo(r):
		return nil, kerr.FetchSessionIDNotFound
	case s.busy || s.epoch != req.SessionEpoch:
		return nil, kerr.InvalidFetchSessionEpoch
	case s.named != (req.Version < 13):
		return nil, kerr.FetchSessionTopicIDError
	}
	s.busy = true // makeRoom does not remove it
	s.used = time.Now()
	t.byUse.MoveToBack(s.place)
	if s.bytes+more > maxSessionBytes || !t.makeRoom(s.used, 0, more) {
		t.remove(s)
		return nil, kerr.FetchSessionIDNotFound
	}
	t.bytes += more
	s.bytes += more
	s.epoch++
	if s.epoch < 0 {
		s.epoch = 1
	}
	return s, nil
}

// release ends the use of a session that resume returned.
func (t *fetchSessions) release(s *fetchSession) {
	t.mu.Lock()
	s.busy = false
	t.mu.Unlock()
}

// belongsTo reports whether a request comes from the client that began the session. Its id alone is not enough: another
// client could guess it and learn the names of topics.
func (s *fetchSession) belongsTo(r *wire.Request) bool {
	return s.conn == r.Conn && s.user == r.Client().User
}

// end removes the client's session with that id, if there is one.
func (t *fetchSessions) end(r *wire.Request, id int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.byID[id]; s != nil && s.belongsTo(r) {
		t.remove(s)
	}
}

// leave removes a session when its connection ends.
func (t *fetchSessions) leave(s *fetchSession) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !s.gone {
		t.remove(s)
	}
}

// makeRoom removes unused sessions until there is room for more sessions and bytes. It returns
// false if there is not enough room. t.mu is held.
func (t *fetchSessions) makeRoom(now time.Time, sessions int, bytes int64) bool {
	for len(t.byID)+sessions > t.limit || t.bytes+bytes > t.maxBytes {
		if t.byUse.Len() == 0 {
			return false
		}
		s := t.byUse.Front().Value.(*fetchSession)
		if s.busy || now.Sub(s.used) < sessionIdle {
			return false
		}
		t.remove(s)
		t.metrics.evicted.Inc()
	}
	return true
}

// remove removes a session. t.mu is held. A request that uses the session continues.
func (t *fetchSessions) remove(s *fetchSession) {
	delete(t.byID, s.id)
	if s.conn != nil {
		delete(t.byConn, s.conn)
	}
	t.byUse.Remove(s.place)
	t.bytes -= s.bytes
	s.gone = true
	s.unlink()
	t.metrics.sessions.Set(float64(len(t.byID)))
}

// costOf returns the most memory that a request can add to its session.
func costOf(req *kmsg.FetchRequest) int64 {
	var n int64
	for i := range req.Topics {
		t := &req.Topics[i]
		n += sessionTopicCost + int64(len(t.Topic)) + sessionPartCost*int64(len(t.Partitions))
	}
	return n
}

// cost returns the memory of the session.
func (s *fetchSession) cost() int64 {
	n := int64(sessionCost + sessionPartCost*len(s.parts))
	for t := range s.topics {
		n += sessionTopicCost + int64(len(t.name))
	}
	return n
}

// update applies a request to the session: new partitions, new offsets, and partitions to forget.
func (s *fetchSession) update(req *kmsg.FetchRequest) {
	for i := range req.Topics {
		rt := &req.Topics[i]
		topic := topicOf(req.Version, rt.Topic, rt.TopicID)
		for j := range rt.Partitions {
			s.put(topic, askOf(&rt.Partitions[j]))
		}
	}
	for i := range req.ForgottenTopics {
		ft := &req.ForgottenTopics[i]
		topic := topicOf(req.Version, ft.Topic, ft.TopicID)
		for _, n := range ft.Partitions {
			s.forget(topic, n)
		}
	}
	if cap(s.parts) > 64 && cap(s.parts) > 4*len(s.parts) {
		s.parts = append(make([]sessionPart, 0, len(s.parts)), s.parts...)
	}
	if s.turn >= len(s.parts) {
		s.turn = 0
	}
}

// put adds a partition, or replaces its offset and limits.
func (s *fetchSession) put(topic fetchTopic, ask fetchAsk) {
	t := s.topics[topic]
	if t == nil {
		t = &sessionTopic{fetchTopic: topic, parts: map[int32]int32{}}
		s.topics[topic] = t
	}
	if at, ok := t.parts[ask.partition]; ok {
		s.parts[at].ask = ask
		return
	}
	t.parts[ask.partition] = int32(len(s.parts))
	s.parts = append(s.parts, sessionPart{topic: t, ask: ask, high: -1, low: -1})
}

// forget removes a partition. The last one takes its place.
func (s *fetchSession) forget(topic fetchTopic, n int32) {
	t := s.topics[topic]
	if t == nil {
		return
	}
	at, ok := t.parts[n]
	if !ok {
		return
	}
	last := int32(len(s.parts) - 1)
	moved := s.parts[last]
	s.parts[at] = moved
	moved.topic.parts[moved.ask.partition] = at
	s.parts[last] = sessionPart{}
	s.parts = s.parts[:last]
	delete(t.parts, n)
	if len(t.parts) == 0 {
		delete(s.topics, topic)
	}
}

// part returns a partition that is in the session.
func (s *fetchSession) part(topic fetchTopic, n int32) *sessionPart {
	return &s.parts[s.topics[topic].parts[n]]
}

// at returns the i-th partition in the order of the current request.
func (s *fetchSession) at(i int) *sessionPart { return &s.parts[(s.turn+i)%len(s.parts)] }

// rotate makes the n-th partition of this request the first one of the next request. So a partition
// whose records did not fit into this response comes first.
func (s *fetchSession) rotate(n int) { s.turn = (s.turn + n) % len(s.parts) }

// changed reports whether the response must contain the i-th partition, and marks it as sent.
func (s *fetchSession) changed(i int, fp *fetchPart) bool {
	if s == nil {
		return true
	}
	sp := s.at(i)
	moved := fp.high != sp.high || fp.low != sp.low
	s.markSent(sp, fp)
	final := fp.code != 0 || fp.diverged || fp.nearest != 0 // rule R7
	return moved || fp.batches.Len() > 0 || final
}

// markSent stores the watermarks that a response contains.
func (s *fetchSession) markSent(sp *sessionPart, fp *fetchPart) {
	if fp.code != 0 {
		sp.high, sp.low = -1, -1
		return
	}
	sp.high, sp.low = fp.high, fp.low
}
