package validation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/metric"
	"chronik/internal/server/usage"
)

const (
	// A node remembers maxSenders of invalid records, and names shownSenders of them.
	maxSenders   = 512
	shownSenders = 5
	// noteFor is how long a note outlasts the last invalid record.
	noteFor = time.Hour
	// maxText bounds the names that clients choose.
	maxText = 100
	// kindInvalid is the kind of the notes.
	kindInvalid = "invalid_records"
)

// report counts the records that have not passed.
type report struct {
	refused, counted, unchecked atomic.Int64

	mu      sync.Mutex
	senders map[senderKey]*sender
	batches uint64
}

// senderKey is a program that writes to a topic. Its instances have client ids of the same pattern.
type senderKey struct {
	topic, user, pattern string
	stored               bool
}

type sender struct {
	senderKey
	records int
	// The other fields describe the last batch.
	client usage.Client
	cause  string
	at     time.Time
	order  uint64
}

// Report counts the result of the last pass.
func (b *Batch) Report(from usage.Client) {
	r := &b.v.report
	if b.unchecked > 0 && b.rules.OnlyCount {
		r.unchecked.Add(int64(b.unchecked))
	}
	switch {
	case b.invalid == 0:
		return
	case b.rules.OnlyCount:
		r.counted.Add(int64(b.invalid))
	default:
		r.refused.Add(int64(b.invalid))
	}
	from.User, from.ID = shorten(from.User), shorten(from.ID)
	r.note(&sender{
		senderKey: senderKey{b.topic, from.User, usage.Pattern(from.ID), b.rules.OnlyCount},
		records:   b.invalid, client: from, cause: b.first.summary(), at: b.now,
	})
}

func shorten(text string) string { return strings.Clone(text[:min(len(text), maxText)]) }

func (r *report) note(s *sender) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.senders[s.senderKey]; old != nil && time.Since(old.at) < noteFor {
		s.records += old.records
	}
	r.batches++
	s.order = r.batches
	r.senders[s.senderKey] = s
	if len(r.senders) > maxSenders {
		for _, old := range r.newestFirst()[maxSenders/2:] {
			delete(r.senders, old.senderKey)
		}
	}
}

func (r *report) newestFirst() []*sender {
	return slices.SortedFunc(maps.Values(r.senders), func(a, b *sender) int { return cmp.Compare(b.order, a.order) })
}

// Problems names the clients that have sent invalid records lately. The cluster stays healthy.
func (v *Validator) Problems() (all []api.GroupProblem) {
	v.report.mu.Lock()
	senders := v.report.newestFirst()
	v.report.mu.Unlock()
	senders = slices.DeleteFunc(senders, func(s *sender) bool { return time.Since(s.at) >= noteFor })
	for _, s := range senders[:min(len(senders), shownSenders)] {
		all = append(all, api.GroupProblem{Problem: v.problemOf(s)})
	}
	if len(senders) > shownSenders {
		all[shownSenders-1].Text += fmt.Sprintf("; the node knows %d such clients", len(senders))
	}
	return all
}

func (v *Validator) problemOf(s *sender) api.Problem {
	action, advice := "refused", "the client gets INVALID_RECORD; correct it, or register its schema"
	if s.stored {
		action, advice = "accepted", "schema.validation.mode=refuse would refuse such records; correct the client first"
	}
	records := fmt.Sprintf("%d invalid records", s.records)
	if s.records == 1 {
		records = "1 invalid record"
	}
	client := fmt.Sprintf("client %q", s.client.ID)
	if s.user != "" {
		client += fmt.Sprintf(" of user %q", s.user)
	}
	if s.client.Host.IsValid() {
		client += " at " + s.client.Host.String()
	}
	text := fmt.Sprintf("topic %s: node %d has %s %s from %s, most recently %v ago: %s", s.topic, v.opt.Node, action,
		records, client, time.Since(s.at).Truncate(time.Second), s.cause)
	return api.Problem{Kind: kindInvalid, Level: api.LevelNote, Text: text, Advice: advice}
}

// Collect sends the metrics of the validation.
func (v *Validator) Collect(ch chan<- prometheus.Metric) {
	const (
		invalid = "chronik_validation_invalid_records_total{action}"
		help    = "Records that have failed the validation of schemas. The action is refused or counted."
	)
	metric.Counter(ch, invalid, help, v.report.refused.Load(), "refused")
	metric.Counter(ch, invalid, help, v.report.counted.Load(), "counted")
	metric.Counter(ch, "chronik_validation_unchecked_records_total",
		"Records that topics in the mode count have taken without an answer of the schema registry.",
		v.report.unchecked.Load())
	metric.Counter(ch, "chronik_validation_lookups_total",
		"Requests with which this node has asked the schema registry about the ids in records.", v.lookups.Load())
}
