//go:build integration

package pairs

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/record"
)

// job is an acknowledged record of the topic of the jobs.
type job struct {
	partition  int32
	offset     int64
	timestamp  int64
	key, value []byte
	deliverAt  int64 // 0 without the header
	txn        *transaction
	// removed: the last audit has not found it in the log.
	removed bool

	delivery
}

func (j *job) String() string { return fmt.Sprintf("job %d:%d (key %q)", j.partition, j.offset, j.key) }

func (j *job) isCommitted() bool { return j.txn == nil || j.txn.committed }

// transaction is open until one of its fields is set.
type transaction struct{ committed, aborted bool }

// producer is idempotent. It is transactional if it has a name.
type producer struct {
	name      string
	id        int64
	epoch     int16
	sequences [jobPartitions]int32
	txn       *transaction
}

// batch describes a batch. The zero value of each field gives valid records.
type batch struct {
	// jobs has a word for each record: the name of its plan, a colon, and its key.
	jobs  string
	codec record.Codec
	// timestamp changes the leader's time, in milliseconds.
	timestamp func(now int64) int64
	// deliverAt returns the header chronik.deliver.at.
	deliverAt func(now int64) string
	flaw      flaw
}

type flaw int

const (
	noFlaw flaw = iota
	nullKey
	nullValue
	keyWithoutSchema
	valueWithoutSchema
	valueAgainstSchema
)

// sentBatch has what a producer needs to send a batch again.
type sentBatch struct {
	bytes []byte
	first *job
	at    time.Time
}

// jobLog writes the jobs, and is the model of their topic.
type jobLog struct {
	*cluster
	jobs     [jobPartitions][]*job // in the order of their offsets
	schemaID byte

	idempotent, committer, aborter *producer
	// repeatable is the last batch of the idempotent producer.
	repeatable sentBatch
}

func newJobLog(c *cluster) *jobLog {
	l := &jobLog{cluster: c}
	l.registerSchema(topicconfig.ValidateKeys, topicconfig.KeyStrategy, "jobs-key")
	l.registerSchema(topicconfig.ValidateValues, topicconfig.ValueStrategy, "jobs-value")
	l.idempotent, l.committer, l.aborter = l.newProducer(""), l.newProducer("committer"), l.newProducer("aborter")
	return l
}

// registerSchema registers the schema of keys and values only under the subject that the topic's strategy names.
func (l *jobLog) registerSchema(validation, strategy, subject string) {
	if !l.enabled(jobsTopic, validation) {
		return
	}
	switch name := l.text(jobsTopic, strategy); {
	case strings.HasSuffix(name, ".RecordNameStrategy"):
		subject = "Job"
	case strings.HasSuffix(name, ".TopicRecordNameStrategy"):
		subject = "jobs-Job"
	}

	const schema = `{"type":"record","name":"Job","fields":[{"name":"text","type":"string"}]}`
	var registered struct{ ID byte }
	body := fmt.Sprintf(`{"schema":%q}`, schema)
	testkit.NoErr(l.t, l.Registry(http.MethodPost, 1, "/subjects/"+subject+"/versions", body, &registered))
	l.schemaID = registered.ID
}

// encode returns a short text in Avro, behind the id of its schema.
func (l *jobLog) encode(text string) []byte {
	return append([]byte{0, 0, 0, 0, l.schemaID, byte(2 * len(text))}, text...)
}

func (l *jobLog) newProducer(name string) *producer {
	p := &producer{name: name}
	req := &kmsg.InitProducerIDRequest{Version: 5, TransactionTimeoutMillis: 900_000, ProducerID: -1, ProducerEpoch: -1}
	if name != "" {
		req.TransactionalID, p.txn = &name, &transaction{}
	}
	testkit.NoErr(l.t, l.atCoordinator(txnCoordinator, cmp.Or(name, "any"), func(node int) error {
		resp := l.request(node, req).(*kmsg.InitProducerIDResponse)
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
		return kerr.ErrorForCode(resp.ErrorCode)
	}))
	return p
}

func (l *jobLog) endTransaction(p *producer, commit bool) {
	req := &kmsg.EndTxnRequest{
		Version: 5, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit,
	}
	testkit.NoErr(l.t, l.atCoordinator(txnCoordinator, p.name, func(node int) error {
		resp := l.request(node, req).(*kmsg.EndTxnResponse)
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
		return kerr.ErrorForCode(resp.ErrorCode)
	}))

	*p.txn = transaction{committed: commit, aborted: !commit}
	p.txn, p.sequences = &transaction{}, [jobPartitions]int32{}
	time.Sleep(100 * time.Millisecond) // the markers follow the response
}

func (l *jobLog) produceBacklog() {
	if l.number(jobsTopic, "max.message.bytes") < record.HeaderSize {
		l.produce(nil, 0, batch{jobs: "accept:refused"})
		l.change(jobsTopic, "max.message.bytes", "10000")
	}
	for p := range int32(jobPartitions) {
		l.produce(nil, p, batch{jobs: "accept:a accept:backlog"})
	}
}

func (l *jobLog) produceFirstWave() {
	for p := range int32(jobPartitions) {
		l.produce(l.idempotent, p, batch{jobs: "accept:a reject:b release:c accept:c exhaust:d"})
		l.produce(l.committer, p, batch{jobs: "expire:e accept:e reject:f", codec: record.Lz4})
		l.produce(l.aborter, p, batch{jobs: "accept:a reject:aborted"})
		l.produce(l.idempotent, p, batch{jobs: "renew:g accept:b"})
		l.repeatLastBatch()
	}
	l.endTransaction(l.committer, true)
	l.endTransaction(l.aborter, false)

	// These are more jobs than the lowest share.partition.max.record.locks.
	var many strings.Builder
	for i := range 120 {
		fmt.Fprintf(&many, "accept:many%d ", i%40)
	}
	l.produce(nil, 0, batch{jobs: many.String(), codec: record.Gzip})

	for _, b := range []batch{
		{jobs: "accept:none", flaw: nullKey},
		{jobs: "reject:a", flaw: nullValue},
		{jobs: "accept:raw", flaw: keyWithoutSchema},
		{jobs: "reject:h", flaw: valueWithoutSchema},
		{jobs: "reject:i", flaw: valueAgainstSchema},
		{jobs: "accept:old", timestamp: func(now int64) int64 { return now - 2 }},
		{jobs: "accept:early", timestamp: func(now int64) int64 { return now + 2 }},
		{jobs: "reject:later", deliverAt: func(now int64) string { return fmt.Sprint(now + 3000) }},
		{jobs: "accept:unreadable", deliverAt: func(int64) string { return "tomorrow" }},
	} {
		l.produce(nil, 1, b)
	}
}

func (l *jobLog) openTransactions() {
	for p := range int32(jobPartitions) {
		l.produce(l.aborter, p, batch{jobs: "accept:b accept:aborted"})
		l.produce(l.committer, p, batch{jobs: "accept:c reject:j"})
		l.produce(l.idempotent, p, batch{jobs: "accept:d"})
	}
}

func (l *jobLog) produceSecondWave() {
	l.repeatLastBatch()
	for p := range int32(jobPartitions) {
		l.produce(l.aborter, p, batch{jobs: "accept:e"})
		l.produce(l.idempotent, p, batch{jobs: "reject:b release:k accept:k", codec: record.Snappy})
	}
	l.endTransaction(l.aborter, false)
	l.endTransaction(l.committer, true)

	// Sums of extreme times and extreme settings may overflow. They come last, because they can stop retention.
	for _, ms := range []int64{-1, 0, math.MaxInt64} {
		l.produce(nil, 0, batch{jobs: fmt.Sprint("reject:time", ms), timestamp: func(int64) int64 { return ms }})
	}
	l.produce(nil, 1, batch{jobs: "accept:never", deliverAt: func(int64) string { return "9999-12-31T00:00:00Z" }})
}

func (l *jobLog) produceShortWave() {
	for p := range int32(jobPartitions) {
		l.produce(l.committer, p, batch{jobs: "accept:a release:l"})
		l.produce(l.aborter, p, batch{jobs: "accept:l reject:aborted"})
		l.produce(l.idempotent, p, batch{jobs: "reject:m accept:a renew:n exhaust:o"})
	}
	l.endTransaction(l.committer, true)
	l.endTransaction(l.aborter, false)
}

// produce sends a batch, and checks that it is refused if, and only if, the settings say so. from may be nil.
func (l *jobLog) produce(from *producer, partition int32, b batch) {
	l.t.Helper()
	var (
		jobs     []*job
		sent     []byte
		refusals []error
		resp     kmsg.ProduceResponseTopicPartition
	)
	l.env.Eventually(time.Minute, "the answer to "+b.jobs, func() error {
		now := clockOf(l.leaders[jobsTopic][partition]).UnixMilli()
		jobs, sent = l.build(from, partition, b, now)
		refusals = l.refusals(b, jobs[0], len(sent), now)
		resp = l.send(from, partition, sent)
		return l.retryable(from, errorOf(resp.ErrorCode, resp.ErrorMessage))
	})

	err := errorOf(resp.ErrorCode, resp.ErrorMessage)
	if isOneOf(err, refusals...) {
		l.events[batchRefused] = true
		return
	}
	if err != nil || len(refusals) > 0 {
		l.t.Fatalf("the batch %q gets %v, want %v", b.jobs, err, refusals)
	}

	if before := l.jobs[partition]; len(before) > 0 && resp.BaseOffset <= before[len(before)-1].offset {
		l.t.Fatalf("the batch %q gets offset %d, after %v", b.jobs, resp.BaseOffset, before[len(before)-1])
	}
	for i, j := range jobs {
		j.offset = resp.BaseOffset + int64(i)
		if l.usesAppendTime() {
			j.timestamp = resp.LogAppendTime
		}
	}
	l.jobs[partition] = append(l.jobs[partition], jobs...)
	if from != nil {
		from.sequences[partition] += int32(len(jobs))
	}
	if from == l.idempotent {
		l.repeatable = sentBatch{sent, jobs[0], time.Now()}
	}
}

// retryable returns err if a coordinator or the schema registry may still be starting, and otherwise nil.
func (l *jobLog) retryable(from *producer, err error) error {
	waits := l.schemaID != 0 || (from != nil && from.txn != nil)
	if waits && isOneOf(err, kerr.NotEnoughReplicas, kerr.ConcurrentTransactions) {
		return err
	}
	return nil
}

// repeatLastBatch acts as a producer that has missed a response.
func (l *jobLog) repeatLastBatch() {
	last := l.repeatable
	if time.Since(last.at).Milliseconds() >= l.number(clusterScope, topicconfig.ProducerExpiration) {
		return
	}
	resp := l.send(l.idempotent, last.first.partition, last.bytes)
	if err := errorOf(resp.ErrorCode, resp.ErrorMessage); err != nil || resp.BaseOffset != last.first.offset {
		l.t.Errorf("the repeated batch of %v gets offset %d and the error %v", last.first, resp.BaseOffset, err)
	}
}

func (l *jobLog) build(from *producer, partition int32, b batch, now int64) (jobs []*job, _ []byte) {
	builder := record.Builder{Codec: b.codec}
	template := job{partition: partition, timestamp: now}
	if from != nil {
		builder.SetProducer(from.id, from.epoch, from.sequences[partition])
		builder.Transactional, template.txn = from.txn != nil, from.txn
	}
	if b.timestamp != nil {
		template.timestamp = b.timestamp(now)
	}
	var headers []record.HeaderField
	if b.deliverAt != nil {
		text := b.deliverAt(now)
		headers = []record.HeaderField{{Key: record.DeliverAtHeader, Value: []byte(text)}}
		template.deliverAt, _ = strconv.ParseInt(text, 10, 64)
		if at, err := time.Parse(time.RFC3339, text); err == nil {
			template.deliverAt = at.UnixMilli()
		}
	}

	for word := range strings.FieldsSeq(b.jobs) {
		j := template
		name, key, _ := strings.Cut(word, ":")
		j.plan, j.key = plan(name), l.encode(key)
		j.value = l.encode(fmt.Sprint(partition, "-", len(l.jobs[partition])+len(jobs)))
		switch b.flaw {
		case noFlaw:
		case nullKey:
			j.key = nil
		case nullValue:
			j.value = nil
		case keyWithoutSchema:
			j.key = []byte(key)
		case valueWithoutSchema:
			j.value = []byte("text")
		case valueAgainstSchema:
			j.value = append(j.value, "surplus"...)
		}
		builder.Append(record.Record{Timestamp: j.timestamp, Key: j.key, Value: j.value, Headers: headers})
		jobs = append(jobs, &j)
	}
	return jobs, testkit.Must(builder.Build())
}

func (l *jobLog) send(from *producer, partition int32, batch []byte) kmsg.ProduceResponseTopicPartition {
	req := &kmsg.ProduceRequest{Version: 12, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic:      string(jobsTopic),
		Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
	}}}
	if from != nil && from.txn != nil {
		req.TransactionID = &from.name
	}
	return l.request(l.leaders[jobsTopic][partition], req).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

func (l *jobLog) usesAppendTime() bool {
	return l.text(jobsTopic, "message.timestamp.type") == "LogAppendTime"
}

// refusals returns the errors that the settings demand for a batch. If there are several, the broker may choose.
func (l *jobLog) refusals(b batch, first *job, size int, now int64) (errs []error) {
	refuseIf := func(condition bool, err error) {
		if condition {
			errs = append(errs, err)
		}
	}
	refuseIf(int64(size) > l.number(jobsTopic, "max.message.bytes"), kerr.MessageTooLarge)
	refuseIf(b.flaw == nullKey && l.hasPolicy(jobsTopic, "compact"), kerr.InvalidRecord)

	if !l.usesAppendTime() && first.timestamp >= 0 {
		either := l.number(jobsTopic, "message.timestamp.difference.max.ms")
		before := min(either, l.number(jobsTopic, "message.timestamp.before.max.ms"))
		after := min(either, l.number(jobsTopic, "message.timestamp.after.max.ms"))
		refuseIf(now-first.timestamp > before || first.timestamp-now > after, kerr.InvalidTimestamp)
	}

	if b.deliverAt != nil && l.enabled(jobsTopic, topicconfig.DeliverAt) {
		retention := l.number(jobsTopic, "retention.ms")
		expires := l.hasPolicy(jobsTopic, "delete") && retention >= 0
		refuseIf(first.deliverAt == 0 || (expires && first.deliverAt-now > retention), kerr.InvalidRecord)
	}

	if l.text(jobsTopic, topicconfig.ValidationMode) == "refuse" {
		badValue := b.flaw == valueWithoutSchema ||
			(b.flaw == valueAgainstSchema && l.enabled(jobsTopic, topicconfig.ValidateContent))
		refuseIf(badValue && l.enabled(jobsTopic, topicconfig.ValidateValues), kerr.InvalidRecord)
		refuseIf(b.flaw == keyWithoutSchema && l.enabled(jobsTopic, topicconfig.ValidateKeys), kerr.InvalidRecord)
	}
	return errs
}
