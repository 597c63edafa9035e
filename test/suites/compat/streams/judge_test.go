//go:build long

package streams

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// words are in each line. They spread over all partitions.
var words = strings.Fields("one two three four five six seven eight")

// judge checks the committed output. An input is a line, an order and a payment with the same number. The lock of the
// scene guards the judge.
type judge struct {
	sent   int
	counts map[string]int
	// seen has "WORD NUMBER" for each count, and "order-NUMBER payment-NUMBER" for each pair.
	seen   map[string]bool
	faults error
}

// take judges a record of the output. A count has the header of the line that caused it.
func (j *judge) take(r *kgo.Record) {
	key, result := string(r.Key), string(r.Value)
	if strings.HasSuffix(r.Topic, "-counted") {
		j.counts[key]++
		if result != strconv.Itoa(j.counts[key]) {
			j.fault("the count number %d of %q is %s", j.counts[key], key, result)
		}
		result = key + " " + string(r.Headers[0].Value)
	}
	if j.seen[result] {
		j.fault("%q is twice in %s", result, r.Topic)
	}
	j.seen[result] = true
}

// fault keeps only the first one, because the others follow from it.
func (j *judge) fault(format string, args ...any) {
	if j.faults == nil {
		j.faults = fmt.Errorf(format, args...)
	}
}

// has returns nil if the output has all results of the first n inputs.
func (j *judge) has(n int) error {
	for i := range n {
		if !j.seen[fmt.Sprintf("order-%d payment-%[1]d", i)] {
			return fmt.Errorf("the pair %d of %d is missing", i, n)
		}
		for _, word := range words {
			if !j.seen[fmt.Sprint(word, " ", i)] {
				return fmt.Errorf("%q of line %d of %d is not counted", word, i, n)
			}
		}
	}
	return nil
}

// background repeats f until stop is called or the test ends.
func (s *scene) background(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			f(ctx)
		}
	})
	stop = func() { cancel(); wg.Wait() }
	s.t.Cleanup(stop)
	return stop
}

// watch gives the committed output to the judge.
func (s *scene) watch() {
	reader := s.newClient(kgo.ConsumeTopics(s.id+"-counted", s.id+"-joined"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(500*time.Millisecond))
	s.background(func(ctx context.Context) {
		fetches := reader.PollFetches(ctx)
		s.look(func() { fetches.EachRecord(s.judge.take) })
	})
}

// An order is so many inputs ahead of its payment. So the join needs the stores from before a fault.
const ahead = 30

// send writes the next input.
func (s *scene) send() {
	var n int
	s.look(func() { n, s.judge.sent = s.judge.sent, s.judge.sent+1 })
	record := func(topic string, n int, value string) *kgo.Record {
		number := []byte(strconv.Itoa(n))
		return &kgo.Record{
			Topic: s.id + topic, Partition: int32(n % partitions), Key: number, Value: []byte(value),
			Headers: []kgo.RecordHeader{{Key: "number", Value: number}},
		}
	}
	order := func(n int) *kgo.Record { return record("-orders", n, fmt.Sprint("order-", n)) }
	records := []*kgo.Record{
		record("-lines", n, strings.Join(words, " ")), record("-payments", n, fmt.Sprint("payment-", n)),
		order(n + ahead),
	}
	if n < ahead {
		records = append(records, order(n))
	}
	if err := s.client.ProduceSync(s.t.Context(), records...).FirstErr(); err != nil {
		s.look(func() { s.judge.fault("the input %d: %w", n, err) })
	}
}

// stream sends ten inputs a second, until stop is called.
func (s *scene) stream() (stop func()) {
	tick := time.Tick(100 * time.Millisecond)
	return s.background(func(context.Context) {
		s.send()
		<-tick
	})
}

// progress sends an input to each partition, and waits for the results of all inputs so far. A task that repeats older
// inputs does so before it takes these.
func (s *scene) progress(when string) {
	s.t.Helper()
	began := time.Now()
	for range partitions {
		s.send()
	}
	var sent int
	s.look(func() { sent = s.judge.sent })
	s.awaitEvents("all inputs have their results "+when, func() error { return s.judge.has(sent) })
	s.t.Logf("%s: %d inputs have their results after %.1f s", when, sent, time.Since(began).Seconds())
}
