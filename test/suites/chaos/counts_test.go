//go:build long

package chaos

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/check"
)

// counts follows the output of Kafka Streams, which counts the records of the load by the last digit of their number
// (test/suites/compat/java, Count). Each digit gets the counts 1, 2, 3 and so on: none is left out, and none comes twice.
type counts struct {
	*copying
	mu   sync.Mutex
	last map[string]int // the last count of each digit
}

func followCounts(c *copying) follower {
	s := &counts{copying: c, last: map[string]int{}}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	cl := c.e.c.Client(kgo.ConsumeTopics(c.out), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(200*time.Millisecond))
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			cl.PollFetches(ctx).EachRecord(s.see)
		}
	}()
	c.e.t.Cleanup(func() { cancel(); <-done })
	return s
}

// see checks that a count follows the one before it.
func (s *counts) see(r *kgo.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	digit, before := string(r.Key), s.last[string(r.Key)]
	count, err := strconv.Atoi(string(r.Value))
	switch {
	case err != nil:
		s.violate(check.Divergent, r, "the count %q", r.Value)
	case count <= before:
		s.violate(check.Twice, r, "digit %s has the count %d after %d", digit, count, before)
	case count > before+1:
		s.violate(check.Missing, r, "digit %s has the count %d after %d", digit, count, before)
	}
	s.last[digit] = count
}

func (s *counts) violate(kind check.Kind, r *kgo.Record, format string, args ...any) {
	s.e.l.violate(check.Violation{
		Kind:  kind,
		Place: fmt.Sprintf("%s-%d, offset %d", r.Topic, r.Partition, r.Offset),
		What:  fmt.Sprintf(format, args...),
	})
}

// complete returns nil when each record of the load is counted.
func (s *counts) complete(*kadm.Client) error {
	want := map[string]int{}
	for p := range s.e.l.parts {
		for n := range s.e.l.parts[p].sent {
			want[strconv.Itoa(n%10)]++
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !maps.Equal(s.last, want) {
		return fmt.Errorf("%s: counted %v of %v; the last client that ended: %s", s.kind, s.last, want, s.lastError())
	}
	return nil
}

// judge checks that no count came after the last one.
func (s *counts) judge(adm *kadm.Client) {
	s.e.t.Helper()
	_, took := s.settled(adm)
	if err := s.complete(adm); err != nil {
		s.e.t.Error(err)
	}
	s.e.t.Logf("%s: %d digits, %d instances; the last transactions ended after %v; the last error: %.300s", s.kind,
		len(s.last), s.starts, took, s.lastError())
}
