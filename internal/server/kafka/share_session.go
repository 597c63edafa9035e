package kafka

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/share"
)

// A share session has the partitions that a member of a share group fetches from this node, and its locks. A request
// with epoch 0 opens it, and each further one has the next epoch. It ends with epoch -1, with the connection that has
// opened it, or when the member opens another one. Its records are then released.
//
// Share sessions have their own memory, with the limits of fetch sessions (fetch_limits.go).

const (
	openEpoch  = 0
	closeEpoch = -1
	// sharePartCost is the bytes that are counted for a partition, with its Reader and its queue.
	sharePartCost = 1 << 10
	// maxEarlyResponses bounds the empty responses that one wakeup causes.
	maxEarlyResponses = 8
)

var errShareSessionLimit = failf(kerr.ShareSessionLimitReached,
	"a share session has at most %d partitions, and all sessions of a node have %d MiB",
	maxSessionBytes/sharePartCost, maxSessionsBytes>>20)

// shareSessions has the share sessions of the node.
type shareSessions struct {
	mu    sync.Mutex
	all   map[shareMember]*shareSession
	bytes int
}

// shareMember names a session. The ids of members are no secrets, so each user has its own sessions.
type shareMember struct{ user, group, member string }

type shareSession struct {
	shareMember
	// These fields are under shareSessions.mu.
	epoch     int32              // of the next request
	bytes     int                // its part of shareSessions.bytes
	interrupt context.CancelFunc // ends the wait of the newest request
	unwatch   func() bool        // the end of the connection does not end the session any more

	// turn has one place: for the request that uses the fields below.
	turn  chan struct{}
	woken chan struct{} // a Reader may have records
	parts []*sharePart  // by topic and partition
	byKey map[shareKey]*sharePart
	first int // the partition that is read first; it moves on with each request
	ended bool
	// earlyResponses is the number of requests that will not wait for records, because another node has some.
	earlyResponses int
	// backlogBytes is the size of the old records in the last response. The next request waits for their turn.
	backlogBytes int
}

type shareKey struct {
	topic     metadata.TopicID
	partition int32
}

// sharePart is a partition of a session.
type sharePart struct {
	shareKey
	// fetched is false if the session has it only for acknowledgements.
	fetched bool
	reader  *share.Reader // nil while this node does not lead it
	at      int           // in shareSession.parts
	// behind: its last records were a backlog. growsUntil is its growthLimit while the session has backlogBytes.
	behind     bool
	growsUntil int64
}

// enter returns the session of a request and counts its epoch. The request before it stops waiting, and interrupt will
// stop this one. conn ends with the request's connection.
func (ss *shareSessions) enter(
	conn context.Context, of shareMember, epoch int32, interrupt context.CancelFunc,
) (*shareSession, error) {
	if epoch == openEpoch {
		return ss.open(conn, of, interrupt), nil
	}
	ss.mu.Lock()
	defer ss.mu.Unlock()
	s := ss.all[of]
	switch {
	case s == nil:
		return nil, kerr.ShareSessionNotFound
	case epoch != s.epoch && epoch != closeEpoch:
		return nil, failf(kerr.InvalidShareSessionEpoch, "the share session has the epoch %d, not %d", s.epoch, epoch)
	}
	s.interrupt()
	s.epoch, s.interrupt = s.epoch%math.MaxInt32+1, interrupt
	return s, nil
}

func (ss *shareSessions) open(conn context.Context, of shareMember, interrupt context.CancelFunc) *shareSession {
	s := &shareSession{
		shareMember: of, epoch: 1, interrupt: interrupt, turn: make(chan struct{}, 1), woken: make(chan struct{}, 1),
		byKey: map[shareKey]*sharePart{},
	}
	ss.mu.Lock()
	old := ss.all[of]
	ss.all[of] = s
	s.unwatch = context.AfterFunc(conn, func() { ss.end(s) })
	ss.mu.Unlock()
	if old != nil {
		ss.end(old)
	}
	return s
}

// end ends a session whose turn the caller does not have.
func (ss *shareSessions) end(s *shareSession) {
	ss.mu.Lock()
	ss.remove(s) // no further request finds it, and takes the turn for a long wait
	s.interrupt()
	ss.mu.Unlock()
	s.turn <- struct{}{}
	ss.close(s)
	<-s.turn
}

// remove removes a session, unless a newer one has taken its place. ss.mu is held.
func (ss *shareSessions) remove(s *shareSession) {
	if ss.all[s.shareMember] == s {
		delete(ss.all, s.shareMember)
	}
}

// close ends a session and releases its records. The caller has its turn.
func (ss *shareSessions) close(s *shareSession) {
	ss.mu.Lock()
	ss.remove(s)
	ss.bytes -= s.bytes
	s.bytes = 0
	s.unwatch()
	ss.mu.Unlock()
	for _, p := range s.parts {
		p.closeReader()
	}
	s.parts, s.byKey, s.ended = nil, nil, true
}

// resize counts the memory of a session with so many partitions. It returns false if that is too much.
func (ss *shareSessions) resize(s *shareSession, parts int) bool {
	size := sessionCost + len(s.group) + len(s.member) + parts*sharePartCost
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if parts > maxSessionBytes/sharePartCost || ss.bytes-s.bytes+size > maxSessionsBytes {
		return false
	}
	ss.bytes += size - s.bytes
	s.bytes = size
	return true
}

// add adds the partitions that a request names. It returns false if the session would be too large.
func (ss *shareSessions) add(s *shareSession, named []shareNamed) bool {
	before := len(s.parts)
	for i := range named {
		if key := named[i].shareKey; s.byKey[key] == nil {
			if !ss.resize(s, len(s.parts)+1) {
				return false
			}
			s.byKey[key] = &sharePart{shareKey: key}
			s.parts = append(s.parts, s.byKey[key])
		}
	}
	if len(s.parts) > before {
		slices.SortFunc(s.parts, func(a, b *sharePart) int {
			return cmp.Or(bytes.Compare(a.topic[:], b.topic[:]), cmp.Compare(a.partition, b.partition))
		})
	}
	for i, p := range s.parts {
		p.at = i
	}
	return ss.resize(s, len(s.parts))
}

// prune removes the partitions that the session neither fetches nor has locks in.
func (ss *shareSessions) prune(s *shareSession) {
	before := len(s.parts)
	s.parts = slices.DeleteFunc(s.parts, func(p *sharePart) bool {
		if p.fetched || (p.reader != nil && p.reader.Pause() && p.reader.Leads()) {
			return false
		}
		p.closeReader()
		delete(s.byKey, p.shareKey)
		return true
	})
	if len(s.parts) < before {
		ss.resize(s, len(s.parts))
	}
}

// respondsEarly reports whether a request that has found no records must not wait for any (rule Q21). librdkafka comes
// here once for each partition on its way to the node with the records.
func (s *shareSession) respondsEarly(reading []*shareAnswer) bool {
	for _, a := range reading {
		if a.part.reader.TakeWakeup() {
			s.earlyResponses = min(len(reading), maxEarlyResponses)
		}
	}
	if s.earlyResponses == 0 {
		return false
	}
	s.earlyResponses--
	return true
}

func (s *shareSession) wake() { task.Nudge(s.woken) }

func (p *sharePart) closeReader() {
	if p.reader != nil {
		p.reader.Close()
		p.reader = nil
	}
}
