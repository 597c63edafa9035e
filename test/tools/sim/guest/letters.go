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
	letterTopic = "dlq.load"
	// lettersRead is in the result of every run, so that a sweep notices if it stays 0.
	lettersRead = "dead letters"
	// One of so many share groups has no dead-letter topic.
	noLettersEvery = 5
	// smallLetters is a max.message.bytes with room for one or two letters, and for no copy of a large record.
	smallLetters = 1024
)

// letters is the dead-letter topic of the share group. The lock of shares guards it.
type letters struct {
	w          *world
	partitions int32
	maxBytes   int
	// owed are the records that were finished or given up. They need a letter unless a member has accepted them.
	owed map[place]bool
}

// newLetters returns nil if the share group has no dead-letter topic.
func newLetters(w *world) *letters {
	if w.has("no-letters", noLettersEvery) {
		return nil
	}
	rng := w.rand("letters")
	return &letters{
		w: w, partitions: 1 + rng.Int32N(partitions), maxBytes: []int{smallLetters, 1 << 20}[rng.IntN(2)],
		owed: map[place]bool{},
	}
}

// prepare creates the topic, and gives it to the group.
func (l *letters) prepare() bool {
	settings := map[string]string{topicconfig.DeadLetters: "true", "max.message.bytes": strconv.Itoa(l.maxBytes)}
	return l.w.load.create(letterTopic, l.partitions, settings) &&
		l.w.configureGroup(shareGroup, []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "errors.deadletterqueue.topic.name", Value: new(letterTopic)},
			{Name: "errors.deadletterqueue.copy.record.enable", Value: new("true")},
		})
}

func (l *letters) owe(at place) {
	if l != nil {
		l.owed[at] = true
	}
}

// checkLetters reads the dead-letter topic. No member runs any more, and no letter waits.
func (s *shares) checkLetters() {
	missing := maps.Clone(s.letters.owed)
	for _, r := range s.w.check.readTopic(letterTopic) {
		s.w.count(lettersRead, 1)
		delete(missing, s.checkLetter(r))
	}
	for at := range missing {
		if !s.accepted[at] {
			s.w.fail("a record that is given up has a letter", "%v after %d tries", at, s.tries[at])
		}
	}
}

// checkLetter checks the headers and the value of a letter. It returns the place of its record.
func (s *shares) checkLetter(r *kgo.Record) place {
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
	at := place{int32(number(api.LetterHeaderPartition)), int64(number(api.LetterHeaderOffset))}
	if h[api.LetterHeaderTopic] != topic || h[api.LetterHeaderGroup] != shareGroup || at.offset < 0 ||
		at.partition%s.letters.partitions != r.Partition {
		s.w.fail("a letter names its record", "partition %d: %v", r.Partition, h)
		return at
	}
	try, hasReason := number(api.LetterHeaderDeliveryCount), false
	switch h[api.LetterHeaderMessage] {
	case "Offset rejected by client.":
		hasReason = s.rejected[delivery{at, try}]
	case "Offset delivery count exceeded the threshold.":
		hasReason = try == deliveryLimit && s.tries[at] >= deliveryLimit-unseenTries
	}
	if !hasReason {
		s.w.fail("no letter without a reason", "%v after %d tries: %v", at, s.tries[at], h)
	}
	if !s.letters.isCopy(at, r.Value, h[api.LetterHeaderOmitted]) {
		s.w.fail("a letter has the value of its record", "%v: %.40q, %v", at, r.Value, h)
	}
	return at
}

// isCopy reports whether a letter has the value of its record, or lacks it for the reason that it names.
func (l *letters) isCopy(at place, value []byte, omitted string) bool {
	want, known := l.w.check.valueAt(at)
	switch omitted {
	case "":
		return len(value) > 0 && (!known || string(value) == want)
	case "removed":
		return value == nil && at.offset < l.w.load.deletedTo(at.partition)
	case "too large":
		return value == nil && l.maxBytes == smallLetters && (!known || len(want) >= minLarge)
	}
	return false
}
