//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// streamSize is that of a value. It needs more than one packet.
const streamSize = 2000

// stream is the records that one client sends at a fixed rate, to each partition in turn. Unlike a probe, it has
// figures while records still wait.
type stream struct {
	library string
	began   time.Time
	gap     time.Duration

	mu      sync.Mutex
	took    map[int]time.Duration // of the acknowledged records, from the time at which they were due
	failure error
}

// withStreams runs f beside a new producer of each library, when all of them get prompt answers.
func (t *trial) withStreams(ctx context.Context, of []library, gap time.Duration, f func([]*stream) error) error {
	var all []*stream
	for _, l := range of {
		p, err := l.open(t.seeds())
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		defer p.Close()
		s := &stream{library: l.name, began: time.Now(), gap: gap, took: map[int]time.Duration{}}
		all = append(all, s)
		defer inBackground(ctx, func(ctx context.Context) { s.send(ctx, p, &t.ledger) })()
	}
	starting, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err := t.poll(starting, func() error {
		for _, s := range all {
			if now := time.Now(); !s.flows(now) {
				return first(s.err(), fmt.Errorf("%s waits for up to %.1f s without a fault; is the machine busy?",
					s.library, s.waits(now.Add(-10*time.Second), now, now).longest.Seconds()))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	err = f(all)
	for _, s := range all {
		err = errors.Join(err, s.err())
	}
	return err
}

// inBackground runs f until stop is called, which waits for its end.
func inBackground(ctx context.Context, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { f(ctx) })
	return func() {
		cancel()
		wg.Wait()
	}
}

func (s *stream) due(n int) time.Time { return s.began.Add(time.Duration(n) * s.gap) }

func (s *stream) send(ctx context.Context, p producer, l *ledger) {
	for n := 0; pause(ctx, time.Until(s.due(n))) == nil; n++ {
		value := fmt.Appendf(nil, "%*d", streamSize, l.made.Add(1))
		r := &kgo.Record{Topic: probeTopic, Partition: int32(n % probePartitions), Value: value}
		p.Produce(ctx, r, func(r *kgo.Record, err error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			if err == nil {
				s.took[n] = time.Since(s.due(n))
				err = l.add(r)
			}
			if err != nil && s.failure == nil {
				s.failure = fmt.Errorf("%s: %w", s.library, err)
			}
		})
	}
}

func (s *stream) err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.failure
}

// waits describes the records that were due in some time. One without an answer counts with its wait so far.
type waits struct {
	longest, p99 time.Duration
	unanswered   float64 // percent
}

func (s *stream) waits(from, to, now time.Time) (w waits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []time.Duration
	open := 0
	for n := max(0, int(from.Sub(s.began)/s.gap)); s.due(n).Before(to); n++ {
		took, answered := s.took[n]
		if !answered {
			took = now.Sub(s.due(n))
			open++
		}
		all = append(all, took)
	}
	if len(all) == 0 {
		return w
	}
	slices.Sort(all)
	return waits{all[len(all)-1], all[len(all)*99/100], 100 * float64(open) / float64(len(all))}
}

// flows reports whether each partition has got records, and all but those of the last second are acknowledged.
func (s *stream) flows(now time.Time) bool {
	to := now.Add(-time.Second)
	return to.After(s.due(probePartitions)) && s.waits(s.began, to, now).unanswered == 0
}
