//go:build long

package mirror

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// logs has the records of partitions.
type logs map[part][]*kgo.Record

// judge stops the writers and teams, and compares their notes with the committed records of a cluster.
func judge(at *site, writers []*writer, teams []*team) {
	t := at.t
	t.Helper()
	var topics []string
	for _, w := range writers {
		w.stop()
		topics = append(topics, w.topic)
	}
	slices.Sort(topics)
	all := at.read(kgo.ReadCommitted(), slices.Compact(topics)...)
	for _, w := range writers {
		errs := append(w.check(all), w.errs...)
		if len(errs) > 0 {
			t.Errorf("%s: %d faults, the first ones:\n%v", w.name, len(errs), errors.Join(errs[:min(len(errs), 5)]...))
		}
		t.Logf("%s has written %d records, and %d are stored", w.name, len(w.ledger), w.stored)
	}
	for _, m := range teams {
		eventually(t, "the group "+m.group+" has read each record", func() error { return m.missing(all) })
		m.stop()
		for _, w := range writers {
			for number, e := range w.ledger {
				if e.fate == aborted && m.seen[w.value(number)] {
					t.Fatalf("the group %s has read the aborted record %q", m.group, w.value(number))
				}
			}
		}
	}
}

// check compares the ledger with the logs.
func (w *writer) check(all logs) (errs []error) {
	type key struct {
		part part
		key  string
	}
	found, newest := map[int]bool{}, map[key]int64{}
	for p, records := range all {
		last := -1
		for _, r := range records {
			text, mine := strings.CutPrefix(string(r.Value), w.name+" ")
			if !mine {
				continue
			}
			number, err := strconv.Atoi(text)
			if err != nil || number >= len(w.ledger) {
				return []error{fmt.Errorf("%v has %q at %d, which was never written", p, r.Value, r.Offset)}
			}
			switch e := w.ledger[number]; {
			case e.fate == aborted:
				errs = append(errs, fmt.Errorf("%v has the aborted record %d at %d", p, number, r.Offset))
			case w.kind != plain && number <= last:
				errs = append(errs, fmt.Errorf("%v has record %d at %d, after record %d", p, number, r.Offset, last))
			case e.part == p && e.offset == r.Offset:
				found[number] = true
			case w.kind != plain && e.fate == stored:
				errs = append(errs, fmt.Errorf("%v has record %d at %d, the answer was %+v", p, number, r.Offset, e))
			}
			last, newest[key{p, string(r.Key)}] = number, r.Offset
		}
	}
	for number, e := range w.ledger {
		compacted := w.kind == keyed && newest[key{e.part, e.key}] > e.offset
		if e.fate == stored && !found[number] && !compacted {
			errs = append(errs, fmt.Errorf("record %d is not at offset %d of %v", number, e.offset, e.part))
		}
	}
	return errs
}

// missing returns an error if the group has not read a record of its topics.
func (m *team) missing(all logs) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for p, records := range all {
		for _, r := range records {
			if slices.Contains(m.topics, p.topic) && !m.seen[string(r.Value)] {
				return fmt.Errorf("it lacks %q at %d of %v, and has committed %d", r.Value, r.Offset, p, m.floor[p])
			}
		}
	}
	return nil
}

// lose gives up the records that a failover has not got, and returns their number. The last transaction before the end
// of a partition may lack its marker, so it is in doubt, too.
func (w *writer) lose(ends map[part]int64) (lost int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := map[part]int{} // the records before the end, counted from it
	for i := range slices.Backward(w.ledger) {
		e := &w.ledger[i]
		if e.offset < ends[e.part] {
			before[e.part]++
		}
		switch {
		case e.fate != stored:
		case e.offset >= ends[e.part]:
			e.fate = unanswered
			lost++
		case w.kind == transactional && before[e.part] <= transactionSize:
			e.fate = unanswered
		}
	}
	return lost
}

// sameRecords fails the test unless both clusters have the same records before the ends, or at all if ends is nil.
func sameRecords(source, copied *site, ends map[part]int64, topics ...string) {
	t := source.t
	t.Helper()
	describe := func(at *site) map[part][]string {
		all := map[part][]string{}
		for p, records := range at.read(kgo.ReadUncommitted(), topics...) {
			for _, r := range records {
				if ends == nil || r.Offset < ends[p] {
					all[p] = append(all[p], fmt.Sprintf("offset %d, epoch %d, time %d, producer %d: %.40q", r.Offset,
						r.LeaderEpoch, r.Timestamp.UnixMilli(), r.ProducerID, r.Value))
				}
			}
		}
		return all
	}
	want, got := describe(source), describe(copied)
	if len(want) == 0 || len(got) != len(want) {
		t.Fatalf("%v: the source has records in %d partitions, and the copy in %d", topics, len(want), len(got))
	}
	for p := range want {
		for i := range min(len(want[p]), len(got[p])) {
			if got[p][i] != want[p][i] {
				t.Fatalf("%v differs:\nsource: %s\ncopy:   %s", p, want[p][i], got[p][i])
			}
		}
		if len(got[p]) != len(want[p]) {
			t.Fatalf("%v has %d records in the source, and %d in the copy", p, len(want[p]), len(got[p]))
		}
	}
}
