package kafka

import (
	"maps"
	"slices"
	"sync"
	"time"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/coordinator/group/events"
	"chronik/internal/server/wire"
	"chronik/internal/storage/record"
)

const (
	// expiredMemory is how long a topic keeps its note after its last expired batch.
	expiredMemory = time.Hour
	// maxExpired bounds the topics with such a note on a node.
	maxExpired = 5
)

// expiredBatches remembers topics that get records which are older than their retention. As in Kafka, these records are
// accepted, and may be removed within seconds.
type expiredBatches struct {
	mu     sync.Mutex
	topics map[string]expiredBatch
}

// expiredBatch is the last such batch of a topic.
type expiredBatch struct {
	arrived      time.Time
	newestMs     int64
	client, host string
}

// isExpired reports whether retention.ms is over for a record with this time.
func (r *writeRules) isExpired(ms int64) bool {
	return r.Delete && !r.LogAppendTime && r.RetentionMs >= 0 && ms >= 0 && r.now-ms > r.RetentionMs
}

// check remembers a batch if it is expired.
func (e *expiredBatches) check(from *wire.Request, rules *writeRules, b record.Batch) {
	if !rules.isExpired(b.MaxTimestamp()) {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.forgetOld()
	if e.topics == nil {
		e.topics = map[string]expiredBatch{}
	}
	if _, known := e.topics[rules.topic.Name]; known || len(e.topics) < maxExpired {
		e.topics[rules.topic.Name] = expiredBatch{time.Now(), b.MaxTimestamp(), from.ClientID, clientHost(from)[1:]}
	}
}

func (e *expiredBatches) forgetOld() {
	maps.DeleteFunc(e.topics, func(_ string, b expiredBatch) bool { return time.Since(b.arrived) > expiredMemory })
}

// ExpiredOnArrival returns a note for each topic that has lately got records which its present settings remove at once.
func (h *Handler) ExpiredOnArrival() (all []baseapi.GroupProblem) {
	e := &h.produce.expired
	e.mu.Lock()
	e.forgetOld()
	topics := maps.Clone(e.topics)
	e.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		t, b := h.produce.cluster.Image().Topic(name), topics[name]
		if t == nil {
			continue
		}
		if rules := h.produce.writeRules(t); !rules.isExpired(b.newestMs) {
			continue
		}
		date, client := time.UnixMilli(b.newestMs).UTC(), events.Text(b.client)
		p := finding.ExpiredOnArrival.About(name).By(&baseapi.ProblemClient{ClientID: client}).
			AdviseIf(date.Year() == 1970, "a timestamp counts milliseconds, not seconds: correct the producer").
			Textf("topic %s got records that retention.ms may remove at once: the client %q at %s sent timestamps of %s",
				name, client, b.host, date.Format(time.DateOnly))
		all = append(all, baseapi.GroupProblem{Subject: name, Problem: p})
	}
	return all
}
