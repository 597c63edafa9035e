//go:build long

package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// team is a consumer group with one member, which reads committed records.
type team struct {
	t      *testing.T
	group  string
	topics []string
	// program consumes instead of franz-go, if it is not nil. report gets the errors that it prints.
	program program
	report  func(...any)
	stop    func()

	mu   sync.Mutex
	seen map[string]bool // values, because a failover gives offsets out again
	// floor has the offsets that the group has committed. A new member must not begin before them.
	floor map[part]int64
	// commits counts those of the present member.
	commits int
}

func startTeam(at *site, group string, topics ...string) *team {
	m := &team{t: at.t, group: group, topics: topics, seen: map[string]bool{}, floor: map[part]int64{}}
	m.start(at)
	return m
}

func (m *team) start(at *site) {
	m.commits = 0
	floor := m.offsets()
	m.stop = background(m.t, func(stopping context.Context) {
		if m.program != nil {
			m.runProgram(stopping, at, floor)
			return
		}
		cl := at.client(kgo.ConsumerGroup(m.group), kgo.ConsumeTopics(m.topics...), kgo.DisableAutoCommit(),
			kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.SessionTimeout(10*time.Second),
			kgo.HeartbeatInterval(time.Second), kgo.RetryTimeout(5*time.Second))
		defer cl.Close()
		for ; stopping.Err() == nil; time.Sleep(200 * time.Millisecond) {
			records := cl.PollFetches(stopping).Records()
			m.note(records, floor)
			if len(records) > 0 && cl.CommitRecords(m.t.Context(), records...) == nil {
				m.noteCommit(records)
			}
		}
	})
}

func (m *team) note(records []*kgo.Record, floor map[part]int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range records {
		m.seen[string(r.Value)] = true
		if p := partOf(r); r.Offset < floor[p] {
			m.t.Errorf("the group %s has gone back in %v from %d to %d", m.group, p, floor[p], r.Offset)
			delete(floor, p)
		}
	}
}

func (m *team) noteCommit(records []*kgo.Record) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.commits++
	for _, r := range records {
		m.floor[partOf(r)] = r.Offset + 1
	}
}

func (m *team) offsets() map[part]int64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.floor)
}

// works waits until the present member has committed some times.
func (m *team) works() {
	m.t.Helper()
	eventually(m.t, "the group "+m.group+" works", func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.commits < 3 {
			return fmt.Errorf("it has committed %d times", m.commits)
		}
		return nil
	})
}

func (m *team) move(to *site) {
	m.t.Helper()
	m.stop()
	m.start(to)
	m.works()
}

// awaitOffsets waits until a cluster has at least these offsets of the group.
func (m *team) awaitOffsets(at *site, least map[part]int64) {
	m.t.Helper()
	eventually(m.t, "the offsets of "+m.group+" have arrived", func() error {
		got, err := at.committed(m.group)
		for p, offset := range least {
			if got[p] < offset {
				return errors.Join(err, fmt.Errorf("%v is at %d, want %d", p, got[p], offset))
			}
		}
		return nil
	})
}
