//go:build long

package latency

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/test/lib/check"
)

// verdict collects the violations in the history of one stream.
type verdict struct {
	*stream
	stored     map[int][]check.Read // by partition, as the leaders have them in the end
	leaderDied bool

	violations []check.Violation
}

// mayRepeat reports whether the client itself may have caused duplicates. After a refusal, Java and librdkafka raise
// their epoch and send their open batches as new ones. If a leader dies at that moment, one may be stored already.
func (v *verdict) mayRepeat() bool { return v.leaderDied && v.withInvalid && v.library != franz }

// beganWithLaterBatch reports whether a partition has stored another batch before the producer's first one.
func (v *verdict) beganWithLaterBatch() bool {
	return slices.ContainsFunc(v.attempts, func(a *attempt) bool {
		return !a.answered.IsZero() && a.code == 0 && a.offset == 0 && a.sequence > 0
	})
}

func (v *verdict) add(kind check.Kind, format string, args ...any) {
	v.violations = append(v.violations, check.Violation{Kind: kind, Place: v.topic, What: fmt.Sprintf(format, args...)})
}

// addRecords adds one violation for all these records, if there are any.
func (v *verdict) addRecords(kind check.Kind, what string, numbers []int) {
	if len(numbers) > 0 {
		v.add(kind, "%d %s; the first is record %d %s", len(numbers), what, numbers[0], v.outcomes[numbers[0]].failure)
	}
}

func (v *verdict) judge() []check.Violation {
	for partition := range v.partitions {
		v.checkPartition(partition)
	}
	v.checkOutcomes()
	v.checkRepeats()
	v.checkAttempts()
	for _, text := range v.errors[:min(len(v.errors), 3)] {
		v.add(check.Trouble, "%s", text)
	}
	return v.violations
}

// checkPartition looks for lost, duplicated and reordered records, and compares the consumer's view with the log.
func (v *verdict) checkPartition(partition int) {
	history := check.Partition{
		Name: fmt.Sprint(v.topic, "/", partition), Sent: len(v.outcomes), Idempotent: !v.mayRepeat(),
		Reads: v.stored[partition],
	}
	for number := partition; number < len(v.outcomes); number += v.partitions {
		if o := v.outcomes[number]; o.isAcked() && o.offset >= 0 {
			history.Acks = append(history.Acks, check.Ack{Offset: o.offset, Number: number})
		}
	}
	found := history.Check()
	v.violations = append(v.violations, found[:min(len(found), 3)]...)

	if len(history.Acks) == 0 {
		v.add(check.NotAvailable, "partition %d has acknowledged no record", partition)
	}
	if consumed := v.consumed[partition]; !slices.Equal(consumed, history.Reads) && !v.stalled() {
		v.add(check.Divergent, "the consumer's %d records of partition %d differ from the %d stored ones",
			len(consumed), partition, len(history.Reads))
	}
}

// checkRepeats narrows mayRepeat to the exception of docs/start/guarantees.md: the outcome of an attempt was unknown. That is
// so only without a response, because a leader commits its batches before it hands a partition over.
func (v *verdict) checkRepeats() {
	if !v.mayRepeat() {
		return
	}
	allowed := map[int]int{} // further copies, by number
	for _, a := range v.attempts {
		if a.answered.IsZero() {
			for _, number := range a.numbers {
				allowed[number]++
			}
		}
	}

	var repeated []int
	copies := map[int]int{}
	for partition := range v.partitions {
		for _, r := range v.stored[partition] {
			if copies[r.Number]++; r.Number >= 0 && copies[r.Number] == allowed[r.Number]+2 {
				repeated = append(repeated, r.Number)
			}
		}
	}
	v.addRecords(check.Duplicate, "records are stored again although their outcome was known", repeated)
}

// checkOutcomes demands that each record is reported, that only a refusal makes one fail, and that the failed ones are
// not stored.
func (v *verdict) checkOutcomes() {
	lastAttempt := map[int]*attempt{}
	for _, a := range v.attempts {
		for _, number := range a.numbers {
			lastAttempt[number] = a
		}
	}
	isStored := map[int]bool{}
	for _, reads := range v.stored {
		for _, r := range reads {
			isStored[r.Number] = true
		}
	}

	var timedOut, lost, accepted, failed, storedAnyway []int
	for number, o := range v.outcomes {
		// franz-go fails all records that it has buffered for the partition of a refused batch.
		previous := number - v.partitions
		behindFailure := v.library == franz && previous >= 0 && v.outcomes[previous].failure == o.failure

		switch a := lastAttempt[number]; {
		case v.isInvalid(number) && isStored[number]:
			accepted = append(accepted, number)
		case !o.reported:
			timedOut = append(timedOut, number)
		case o.isAcked() && !isStored[number]:
			lost = append(lost, number)
		case o.isAcked():
		case !behindFailure && (a == nil || !v.isRightlyRefused(a)):
			failed = append(failed, number)
		case isStored[number] && !v.mayRepeat():
			storedAnyway = append(storedAnyway, number)
		}
	}
	v.addRecords(check.Trouble, "invalid records are stored", accepted)
	v.addRecords(check.Lost, "acknowledged records are not stored", lost)
	v.addRecords(check.NotAvailable, "records have timed out", timedOut)
	v.addRecords(check.NotAvailable, "records have failed outside a refused batch", failed)
	v.addRecords(check.Divergent, "records are stored although their producer reports a refusal", storedAnyway)
}

// isRightlyRefused reports whether a batch breaks the topic's rule, and has got the error of that rule.
func (v *verdict) isRightlyRefused(a *attempt) bool {
	if v.rule == nil || a.code != v.rule.refusal.Code {
		return false
	}
	return slices.ContainsFunc(a.numbers, v.isInvalid) || (v.rule == tooLarge && a.bytes > maxBatchBytes)
}

// checkAttempts demands that a producer of valid records keeps its id and epoch. With new ones, no broker can
// recognize a repeated batch, so it is only luck if there is no duplicate. librdkafka takes a new epoch after each
// OUT_OF_ORDER_SEQUENCE_NUMBER, so no library may get that error from a healthy leader for valid records.
func (v *verdict) checkAttempts() {
	warned := false
	for _, a := range v.attempts {
		first := v.attempts[0]
		if a.producerID < 0 {
			v.add(check.Trouble, "the producer is not idempotent")
			return
		}
		if v.withInvalid {
			continue
		}
		if a.producerID != first.producerID || a.epoch != first.epoch {
			v.add(check.Trouble, "a producer of valid records has reset its sequence numbers: %v", a)
			return
		}
		if a.code == kerr.OutOfOrderSequenceNumber.Code && !v.leaderDied && !warned {
			v.add(check.Trouble, "a healthy leader has refused the sequence number of valid records: %v", a)
			warned = true
		}
	}
}

// summary returns the numbers that show how much the stream has tested.
func (v *verdict) summary() string {
	acked, codes := 0, map[string]int{}
	for _, o := range v.outcomes {
		if o.isAcked() {
			acked++
		}
	}
	for _, a := range v.attempts {
		if a.answered.IsZero() {
			codes["no response"]++
		} else if a.code != 0 {
			codes[kerr.TypedErrorForCode(a.code).Message]++
		}
	}
	stored, distinct := 0, map[int]bool{}
	for _, reads := range v.stored {
		for _, r := range reads {
			stored, distinct[r.Number] = stored+1, true
		}
	}
	return fmt.Sprintf("%s: %d records, %d acknowledged, %d duplicates; %d batches, errors %v", v.topic,
		len(v.outcomes), acked, stored-len(distinct), len(v.attempts), codes)
}

// trace returns the first failed attempts, each with the one that followed in its partition.
func (s *stream) trace(limit int) string {
	var lines []string
	afterFailure := map[int32]bool{}
	for _, a := range s.attempts {
		failed := a.code != 0 || a.answered.IsZero()
		if (failed || afterFailure[a.partition]) && len(lines) < limit {
			lines = append(lines, a.String())
		}
		afterFailure[a.partition] = failed
	}
	return strings.Join(lines, "\n")
}

// TestJudge spoils a correct history in each way that the judge must find.
func TestJudge(t *testing.T) {
	// Record 0 is invalid, and shares its batch with record 1. Records 2 and 3 are stored.
	correct := func() *verdict {
		reads := []check.Read{{Offset: 0, Number: 2}, {Offset: 1, Number: 3}}
		refused := outcome{reported: true, failure: "refused"}
		return &verdict{stored: map[int][]check.Read{0: reads}, stream: &stream{
			workload: workload{rule: nullKey, partitions: 1, withInvalid: true}, library: java, settled: 4,
			outcomes: []outcome{refused, refused, {reported: true}, {reported: true, offset: 1}},
			consumed: map[int][]check.Read{0: reads},
			attempts: []*attempt{
				{numbers: []int{0, 1}, answered: time.Now(), code: kerr.InvalidRecord.Code},
				{numbers: []int{2, 3}, answered: time.Now(), epoch: 1},
			},
		}}
	}
	store := func(numbers ...int) func(*verdict) {
		return func(v *verdict) {
			v.stored[0] = nil
			for offset, number := range numbers {
				v.stored[0] = append(v.stored[0], check.Read{Offset: int64(offset), Number: number})
			}
			v.consumed[0] = v.stored[0]
		}
	}
	if found := correct().judge(); len(found) > 0 {
		t.Fatalf("a correct history has violations: %v", found)
	}

	for want, spoil := range map[string]func(*verdict){
		"duplicate:":                 store(2, 3, 2),
		"reordered:":                 store(3, 2),
		"lost:":                      store(2),
		"invalid records are stored": store(0, 2, 3),
		"reports a refusal":          store(1, 2, 3),
		"records are not stored":     func(v *verdict) { v.outcomes[1] = outcome{reported: true, offset: -1} },
		"their outcome was known":    func(v *verdict) { v.leaderDied = true; store(2, 3, 2)(v) },
		"have timed out":             func(v *verdict) { v.outcomes[3].reported = false },
		"outside a refused batch":    func(v *verdict) { v.outcomes[2].failure = "refused" },
		"2 records have failed":      func(v *verdict) { v.attempts[0].code = kerr.UnknownServerError.Code },
		"the consumer's 1 records":   func(v *verdict) { v.consumed[0] = v.consumed[0][1:] },
		"reset its sequence numbers": func(v *verdict) { v.withInvalid = false },
		"refused the sequence number": func(v *verdict) {
			v.withInvalid, v.attempts[0].code = false, kerr.OutOfOrderSequenceNumber.Code
		},
		"is not idempotent": func(v *verdict) { v.attempts[0].producerID = -1 },
		"log truncation":    func(v *verdict) { v.note("error log truncation") },
	} {
		v := correct()
		spoil(v)
		if found := fmt.Sprint(v.judge()); !strings.Contains(found, want) {
			t.Errorf("want a violation with %q, got %s", want, found)
		}
	}
}
