//go:build integration

package main

import (
	"maps"
	"math"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/cluster/topicconfig"
)

const (
	deadLetterTopic = "dlq.load"
	// deadLettersRead is in the result of every run, so that a sweep notices if it stays 0.
	deadLettersRead = "dead-letter records"
	// One of so many share groups has no dead-letter topic.
	noDeadLettersEvery = 5
	// smallDeadLetters is a max.message.bytes with room for one or two dead-letter records, and for no copy of a large
	// record.
	smallDeadLetters = 1024
)

// deadLetters is the dead-letter topic of the share group. The lock of shares guards it.
type deadLetters struct {
	w          *world
	partitions int32
	maxBytes   int
	// owed are the records that were finished or failed. They need a dead-letter record unless a member has accepted
	// them.
	owed map[recordPosition]bool
}

// newDeadLetters returns nil if the share group has no dead-letter topic.
func newDeadLetters(w *world) *deadLetters {
	if w.has("no-dead-letters", noDeadLettersEvery) {
		return nil
	}
	rng := w.rand("dead-letters")
	return &deadLetters{
		w: w, partitions: 1 + rng.Int32N(partitions), maxBytes: []int{smallDeadLetters, 1 << 20}[rng.IntN(2)],
		owed: map[recordPosition]bool{},
	}
}

// prepare creates the topic, and gives it to the group.
func (l *deadLetters) prepare() bool {
	settings := map[string]string{topicconfig.DeadLetters: "true", "max.message.bytes": strconv.Itoa(l.maxBytes)}
	return l.w.load.create(deadLetterTopic, l.partitions, settings) &&
		l.w.configureGroup(shareGroup, []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "errors.deadletterqueue.topic.name", Value: new(deadLetterTopic)},
			{Name: "errors.deadletterqueue.copy.record.enable", Value: new("true")},
		})
}

func (l *deadLetters) owe(at recordPosition) {
	if l != nil {
		l.owed[at] = true
	}
}

// checkDeadLetters reads the dead-letter topic. No member runs any more, and no dead-letter record waits.
func (s *shares) checkDeadLetters() {
	missing := maps.Clone(s.deadLetters.owed)
	for _, r := range s.w.check.readTopic(deadLetterTopic) {
		s.w.count(deadLettersRead, 1)
		delete(missing, s.checkDeadLetter(r))
	}
	for at := range missing {
		if !s.accepted[at] {
			s.w.fail("a failed record has a dead-letter record", "%v after %d tries", at, s.tries[at])
		}
	}
}

// checkDeadLetter checks the headers and the value of a dead-letter record. It returns the place of its record.
func (s *shares) checkDeadLetter(r *kgo.Record) recordPosition {
	h := map[string]string{}
	for _, header := range r.Headers {
		h[header.Key] = string(header.Value)
	}
	number := func(key string) int {
		n, err := strconv.Atoi(h[key])
		if err != nil {
			return math.MinInt32
		}
		return n
	}
	at := recordPosition{int32(number(api.DeadLetterHeaderPartition)), int64(number(api.DeadLetterHeaderOffset))}
	if h[api.DeadLetterHeaderTopic] != topic || h[api.DeadLetterHeaderGroup] != shareGroup || at.offset < 0 ||
		at.partition%s.deadLetters.partitions != r.Partition {
		s.w.fail("a dead-letter record names its record", "partition %d: %v", r.Partition, h)
		return at
	}
	try, hasReason := number(api.DeadLetterHeaderDeliveryCount), false
	switch h[api.DeadLetterHeaderMessage] {
	case "Offset rejected by client.":
		hasReason = s.rejected[delivery{at, try}]
	case "Offset delivery count exceeded the threshold.":
		hasReason = try == deliveryLimit && s.tries[at] >= deliveryLimit-unseenTries
	}
	if !hasReason {
		s.w.fail("no dead-letter record without a reason", "%v after %d tries: %v", at, s.tries[at], h)
	}
	if !s.deadLetters.isCopy(at, r.Value, h[api.DeadLetterHeaderOmitted]) {
		s.w.fail("a dead-letter record has the value of its record", "%v: %.40q, %v", at, r.Value, h)
	}
	return at
}

// isCopy reports whether a dead-letter record has the value of its record, or lacks it for the reason that it names.
func (l *deadLetters) isCopy(at recordPosition, value []byte, omitted string) bool {
	want, known := l.w.check.valueAt(at)
	switch omitted {
	case "":
		return len(value) > 0 && (!known || string(value) == want)
	case "removed":
		return value == nil && at.offset < l.w.load.deletedTo(at.partition)
	case "too large":
		return value == nil && l.maxBytes == smallDeadLetters && (!known || len(want) >= minLarge)
	}
	return false
}
