//go:build long

package latency

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/testkit"
	"chronik/test/lib/check"
)

// rule is a setting of a topic by which it refuses records.
type rule struct {
	name           string
	setting, value string
	refusal        *kerr.Error
	// violate turns a valid record into an invalid one.
	violate func(r *record)
}

// maxBatchBytes is below Java's batch.size, so that it puts a large record into one batch with valid ones, and must
// split that batch.
const maxBatchBytes = 8000

var (
	nullKey = &rule{"null-key", "cleanup.policy", "compact", kerr.InvalidRecord, func(r *record) { r.key = "null" }}

	noSchema = &rule{
		"no-schema", "confluent.value.schema.validation", "true", kerr.InvalidRecord,
		func(r *record) { r.value[0] = 0xff },
	}

	tooLarge = &rule{
		"too-large", "max.message.bytes", strconv.Itoa(maxBatchBytes), kerr.MessageTooLarge,
		func(r *record) {
			padding := make([]byte, maxBatchBytes)
			_, _ = rand.Read(padding) // it never fails; random bytes, because franz-go compresses
			r.value = append(r.value, padding...)
		},
	}
)

type record struct {
	key   string
	value []byte
}

// schemaHeader is the magic byte and the id of the cluster's only schema.
const schemaHeader = "\x00\x00\x00\x00\x01"

// filler follows the number in a value. Without it, a record fits into the spare bytes that Java reserves for a large
// one. Java then splits their batch into the same batch for ever.
const filler = " ........................"

// numberOf returns the number of the record with this value.
func numberOf(value []byte) int {
	digits, _, _ := bytes.Cut(value[min(len(value), len(schemaHeader)):], []byte(" "))
	number, err := strconv.Atoi(string(digits))
	if err != nil {
		return check.Foreign
	}
	return number
}

// workload describes what a producer sends.
type workload struct {
	rule       *rule // nil for a topic with the default settings
	partitions int
	// withInvalid makes the first record break the rule, and one in each invalidEvery.
	withInvalid bool
}

// invalidEvery is prime, so that the invalid records reach all partitions.
const invalidEvery = 199

func (w workload) String() string {
	switch {
	case w.withInvalid:
		return w.rule.name
	case w.rule != nil:
		return "valid-despite-" + w.rule.name
	}
	return "valid"
}

func (w workload) isInvalid(number int) bool { return w.withInvalid && number%invalidEvery == 0 }

// record returns a record with a key of its own, so that compaction removes nothing.
func (w workload) record(number int) record {
	r := record{key: strconv.Itoa(number), value: fmt.Append([]byte(schemaHeader), number, filler)}
	if w.isInvalid(number) {
		w.rule.violate(&r)
	}
	return r
}

// outcome is what the producer has reported for a record.
type outcome struct {
	sent     time.Time
	reported bool
	offset   int64
	failure  string // empty if the record is acknowledged
}

func (o outcome) isAcked() bool { return o.reported && o.failure == "" }

// stream is the history of one topic, with its only producer and its consumer. Record N goes to the partition
// N modulo partitions.
type stream struct {
	workload
	topic, library string

	outcomes []outcome // by number
	settled  int       // all records below this number have been reported
	attempts []*attempt
	consumed map[int][]check.Read // by partition
	errors   []string

	followerFetches int
}

// stalled reports whether a record has waited for so long that it counts as timed out.
func (s *stream) stalled() bool {
	return s.settled < len(s.outcomes) && time.Since(s.outcomes[s.settled].sent) > deliveryTimeout
}

// note adds an event of the stream's program.
func (s *stream) note(event string) {
	words := strings.SplitN(event, " ", 3)
	switch words[0] {
	case "acked", "failed":
		if s.stalled() {
			return // too late: the topic may have been read already
		}
		o := &s.outcomes[testkit.Must(strconv.Atoi(words[1]))]
		if o.reported {
			s.errors = append(s.errors, "a second report: "+event)
		}
		o.reported = true
		if words[0] == "acked" {
			o.offset = testkit.Must(strconv.ParseInt(words[2], 10, 64))
		} else {
			o.failure = words[2]
		}
		for s.settled < len(s.outcomes) && s.outcomes[s.settled].reported {
			s.settled++
		}
	case "read":
		partition := testkit.Must(strconv.Atoi(words[1]))
		offset, value, _ := strings.Cut(words[2], " ")
		s.consumed[partition] = append(s.consumed[partition], check.Read{
			Offset: testkit.Must(strconv.ParseInt(offset, 10, 64)),
			Number: numberOf(testkit.Must(hex.DecodeString(value))),
		})
	default:
		s.errors = append(s.errors, event)
	}
}

// streams are those of the running round. The lock also guards their contents.
type streams struct {
	mu      sync.Mutex
	byTopic map[string]*stream
}

func (all *streams) add(s *stream) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.byTopic[s.topic] = s
}

// remove freezes a stream: later events and responses do not reach it, and it can be read without the lock.
func (all *streams) remove(s *stream) {
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.byTopic, s.topic)
}

// update calls f with the lock held, unless the stream has been removed.
func (all *streams) update(topic string, f func(*stream)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if s := all.byTopic[topic]; s != nil {
		f(s)
	}
}

func (all *streams) event(line string) {
	topic, event, _ := strings.Cut(line, " ")
	all.update(topic, func(s *stream) { s.note(event) })
}

// produce sends records at a steady pace, until ctx ends or the stream stalls. It does not wait for responses, so
// several batches are in flight whenever one is refused.
func (all *streams) produce(ctx context.Context, s *stream, send program) {
	for tick, number := time.Tick(recordInterval), 0; ctx.Err() == nil; number++ {
		stalled := false
		all.update(s.topic, func(s *stream) {
			if stalled = s.stalled(); !stalled {
				s.outcomes = append(s.outcomes, outcome{sent: time.Now()})
			}
		})
		if stalled {
			return
		}

		r := s.record(number)
		send(fmt.Sprintf("send %s %d %d %s %x", s.topic, number, number%s.partitions, r.key, r.value))
		<-tick
	}
}
