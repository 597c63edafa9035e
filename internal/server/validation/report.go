package validation

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/metric"
	"chronik/internal/server/usage"
	"chronik/internal/storage/record"
)

const (
	// A node remembers maxSenders of invalid records, and names shownSenders of them.
	maxSenders   = 4096
	shownSenders = 5
	// noteFor is how long a note outlasts the last invalid record.
	noteFor = time.Hour
	// logEvery is the shortest time between two log lines about a sender.
	logEvery = time.Minute
	// maxText bounds the names that clients choose.
	maxText = 100
)

// report counts the records that have not passed.
type report struct {
	refused, counted, unchecked atomic.Int64

	mu      sync.Mutex
	senders map[senderKey]*sender
	batches uint64
}

// check is what invalid records have failed.
type check int8

const (
	schemaRefused check = iota
	schemaCounted       // the records were stored
	deliveryTime
)

// senderKey is an application on one host that writes to a topic. Its instances have client ids of the same pattern.
type senderKey struct {
	topic, user, pattern string
	host                 netip.Addr
	check                check
}

// sender never changes once it is in the report.
type sender struct {
	senderKey
	records  int
	loggedAt time.Time
	// The other fields describe the last batch.
	clientID string
	cause    string
	at       time.Time
	order    uint64
}

// Report counts the result of the last pass.
func (b *Batch) Report(from usage.Client) {
	r := &b.v.report
	if b.unchecked > 0 && b.rules.OnlyCount {
		r.unchecked.Add(int64(b.unchecked))
	}
	switch {
	case b.invalid == 0:
	case b.rules.OnlyCount:
		r.counted.Add(int64(b.invalid))
		b.v.note(b.topic, from, schemaCounted, b.invalid, b.first.summary())
	default:
		r.refused.Add(int64(b.invalid))
		b.v.note(b.topic, from, schemaRefused, b.invalid, b.first.summary())
	}
}

// TimeFault is the reason why a delivery time is refused. It has no bytes of the record (rule 8).
type TimeFault string

// The reasons.
const (
	UnreadableTime TimeFault = "is neither a whole number of Unix milliseconds nor a time of RFC 3339 with a zone"
	ExpiredTime    TimeFault = "has a time beyond the topic's retention.ms"
)

// ReportDeliveryTimes counts records that were refused for their header with the delivery time.
func (v *Validator) ReportDeliveryTimes(topic string, from usage.Client, records int, why TimeFault) {
	v.report.refused.Add(int64(records))
	v.note(topic, from, deliveryTime, records, fmt.Sprintf("the header %s %s", record.DeliverAtHeader, why))
}

func shorten(text string) string { return strings.Clone(text[:min(len(text), maxText)]) }

// note remembers and logs the sender of invalid records.
func (v *Validator) note(topic string, from usage.Client, failed check, records int, cause string) {
	id := shorten(from.ID)
	s := &sender{
		senderKey: senderKey{topic, shorten(from.User), usage.Pattern(id), from.Host, failed},
		records:   records, clientID: id, cause: cause, at: time.Now(),
	}
	if v.report.add(s) {
		v.opt.Logger.Warn("a client sends invalid records", "topic", topic, "client_id", id, "principal", s.user,
			"remote", s.address(), "action", s.action(), "records", s.records, "cause", cause)
	}
}

// add replaces the last entry of a sender. It reports whether a log line is due.
func (r *report) add(s *sender) (log bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old := r.senders[s.senderKey]; old != nil && time.Since(old.at) < noteFor {
		s.records, s.loggedAt = s.records+old.records, old.loggedAt
	}
	if log = s.at.Sub(s.loggedAt) >= logEvery; log {
		s.loggedAt = s.at
	}

	r.batches++
	s.order = r.batches
	r.senders[s.senderKey] = s
	if len(r.senders) > maxSenders {
		for _, old := range r.newestFirst()[maxSenders/2:] {
			delete(r.senders, old.senderKey)
		}
	}
	return log
}

func (r *report) newestFirst() []*sender {
	return slices.SortedFunc(maps.Values(r.senders), func(a, b *sender) int { return cmp.Compare(b.order, a.order) })
}

// recent returns the senders of the last noteFor, the newest first.
func (r *report) recent() []*sender {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.DeleteFunc(r.newestFirst(), func(s *sender) bool { return time.Since(s.at) >= noteFor })
}

func (s *sender) action() string {
	if s.check == schemaCounted {
		return "counted"
	}
	return "refused"
}

func (s *sender) address() string {
	if !s.host.IsValid() {
		return "local"
	}
	return s.host.String()
}

// Problems names the clients that have sent invalid records lately. The cluster stays healthy.
func (v *Validator) Problems() (all []api.GroupProblem) {
	// An application has one note for all its hosts, so that it does not hide the others.
	var applications []sender
	index := map[senderKey]int{}
	for _, s := range v.report.recent() {
		key := s.senderKey
		key.host = netip.Addr{}
		if i, known := index[key]; known {
			applications[i].records += s.records
			continue
		}
		index[key] = len(applications)
		applications = append(applications, *s)
	}

	for i := range min(len(applications), shownSenders) {
		known := 0
		if i == shownSenders-1 && len(applications) > shownSenders {
			known = len(applications)
		}
		all = append(all, v.problemOf(&applications[i], known))
	}
	return all
}

func (v *Validator) problemOf(s *sender, known int) api.GroupProblem {
	action, advice := "refused", ""
	switch s.check {
	case schemaRefused:
	case schemaCounted:
		action, advice = "accepted", "schema.validation.mode=refuse would refuse such records; correct the client first"
	case deliveryTime:
		advice = "the client gets INVALID_RECORD; it must send a time within retention.ms, as text such as " +
			"1893456000000 or 2030-01-01T00:00:00Z"
	}

	invalid := &api.InvalidRecords{
		Action: action, Records: int64(s.records), IdleSeconds: int64(time.Since(s.at).Seconds()), Cause: s.cause,
		Known: known,
	}
	if s.host.IsValid() {
		invalid.Address = s.host.String()
	}
	client := &api.ProblemClient{ClientID: s.clientID, User: s.user}
	return api.GroupProblem{
		Subject: fmt.Sprintf("%s %q %q %d", s.topic, s.user, s.pattern, s.check), Invalid: invalid,
		Problem: finding.InvalidRecords.On(int32(v.opt.Node)).About(s.topic).By(client).AdviseIf(advice != "", advice).
			Text(invalid.Text(s.topic, client, fmt.Sprint("node ", v.opt.Node), 1)),
	}
}

// Collect sends the metrics of the validation.
func (v *Validator) Collect(ch chan<- prometheus.Metric) {
	const (
		invalid = "chronik_validation_invalid_records_total{action}"
		help    = "Records that have failed the validation of schemas or of delivery times. The action is refused or " +
			"counted."
	)
	metric.Counter(ch, invalid, help, v.report.refused.Load(), "refused")
	metric.Counter(ch, invalid, help, v.report.counted.Load(), "counted")
	metric.Counter(ch, "chronik_validation_unchecked_records_total",
		"Records that topics in the mode count have taken without a response from the schema registry.",
		v.report.unchecked.Load())
	metric.Counter(ch, "chronik_validation_lookups_total",
		"Requests with which this node has asked the schema registry about the ids in records.", v.lookups.Load())
}
