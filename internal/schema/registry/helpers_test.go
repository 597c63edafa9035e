package registry

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/schema/formats"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// memLog is a Log in memory.
type memLog struct {
	sync.Mutex
	batches [][]byte
	end     int64
	epoch   int32 // 0: the replica follows
	// open is the first offset of the open transaction, or -1.
	open    int64
	aborted []segment.Aborted
	// With hold, proposals wait in pending.
	hold    bool
	pending []func()
	// deposed: the replica has not noticed that another one leads.
	deposed bool
	watcher *partition.Watcher
}

func (l *memLog) set(f func()) {
	l.Lock()
	f()
	w := l.watcher
	l.Unlock()
	if w != nil {
		w.Notify()
	}
}

func get[T any](l *memLog, f func() T) T {
	l.Lock()
	defer l.Unlock()
	return f()
}

func (l *memLog) Watch(w *partition.Watcher) { l.set(func() { l.watcher = w }) }
func (l *memLog) Unwatch(*partition.Watcher) {}
func (l *memLog) IsMirror() bool             { return false }
func (l *memLog) MirrorEnded() bool          { return false }
func (l *memLog) LogStartOffset() int64      { return 0 }
func (l *memLog) HighWatermark() int64       { return get(l, func() int64 { return l.end }) }
func (l *memLog) LastStable() int64          { return get(l, l.stable) }

func (l *memLog) stable() int64 {
	if l.open >= 0 {
		return l.open
	}
	return l.end
}

func (l *memLog) Leader() (bool, int32) {
	epoch := get(l, func() int32 { return l.epoch })
	return epoch != 0, epoch
}

func (l *memLog) ReadIndex(context.Context) error {
	if get(l, func() bool { return l.deposed }) {
		return partition.ErrTimeout
	}
	return nil
}

func (l *memLog) ReadCommitted(offset int64, _ int) (partition.ReadResult, error) {
	l.Lock()
	defer l.Unlock()
	res := partition.ReadResult{LastStableOffset: l.stable()}
	i, _ := slices.BinarySearchFunc(l.batches, offset, func(b []byte, offset int64) int {
		return int(testkit.Must(record.Header(b)).LastOffset() - offset)
	})
	if i < len(l.batches) && testkit.Must(record.Header(l.batches[i])).BaseOffset() < l.stable() {
		res.Data, res.Aborted = l.batches[i], l.aborted
	}
	return res, nil
}

func (l *memLog) AppendOwn(batch []byte, epoch int32, done func(error)) {
	apply := func() {
		if epoch != l.epoch {
			done(partition.ErrNotLeader)
			return
		}
		l.add(batch)
		done(nil)
	}
	l.set(func() {
		if l.hold {
			l.pending = append(l.pending, apply)
			return
		}
		apply()
	})
}

func (l *memLog) add(batch []byte) {
	record.Stamp(batch, l.end, l.epoch)
	l.batches, l.end = append(l.batches, batch), testkit.Must(record.Header(batch)).NextOffset()
}

// records returns each record as its key and value, with " = " between them.
func (l *memLog) records() (all []string) {
	l.Lock()
	defer l.Unlock()
	_ = record.ForEach(slices.Concat(l.batches...), func(r record.Record) error {
		all = append(all, fmt.Sprintf("%s = %s", r.Key, r.Value))
		return nil
	})
	return all
}

// compact keeps the last record of each key, unless it is a tombstone.
func (l *memLog) compact() {
	last := map[string]int64{}
	all := slices.Concat(l.batches...)
	_ = record.ForEach(all, func(r record.Record) error {
		last[string(r.Key)] = r.Offset
		return nil
	})
	l.batches = nil
	_ = record.ForEach(all, func(r record.Record) error {
		if last[string(r.Key)] == r.Offset && r.Value != nil {
			b := batchOf(fmt.Sprintf("%s = %s", r.Key, r.Value))
			record.Stamp(b, r.Offset, 1)
			l.batches = append(l.batches, b)
		}
		return nil
	})
}

// batchOf returns a batch of records in the form of memLog.records.
func batchOf(records ...string) []byte { return build(&record.Builder{}, records) }

func txnBatchOf(records ...string) []byte {
	b := &record.Builder{Transactional: true}
	b.SetProducer(7, 0, 0)
	return build(b, records)
}

func build(b *record.Builder, records []string) []byte {
	for _, r := range records {
		key, value, _ := strings.Cut(r, " = ")
		rec := record.Record{Key: []byte(key)}
		if value != "" {
			rec.Value = []byte(value)
		}
		b.Append(rec)
	}
	return testkit.Must(b.Build())
}

// testCluster allows everything to a client without a name.
type testCluster struct {
	sync.Mutex
	rights []string // "anna Write orders"
	denied []string // like rights
	topics []string
	// auditMode: refusals are only recorded.
	auditMode bool
	audit     []string
	// otherTopics are those of the last refusal.
	otherTopics []string
	unfit       error
	// confirm is Confirm, unless it is nil.
	confirm func() error
}

func (c *testCluster) Decide(client *acl.Client, op acl.Operation, _ acl.Resource, name string) acl.Decision {
	c.Lock()
	defer c.Unlock()
	right := fmt.Sprint(client.User, " ", op, " ", name)
	if slices.Contains(c.denied, right) {
		return acl.Decision{By: &acl.ACL{Permission: acl.Deny}}
	}
	return acl.Decision{Allowed: client.User == "" || slices.Contains(c.rights, right)}
}

func (c *testCluster) Sees(client *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	return c.auditMode || c.Decide(client, op, typ, name).Allowed
}

func (c *testCluster) May(client *acl.Client, op acl.Operation, typ acl.Resource, name string) bool {
	if !c.Decide(client, op, typ, name).Allowed {
		c.Changed(client, audit.Change{Text: fmt.Sprint("refused ", op, " ", name)})
	}
	return c.Sees(client, op, typ, name)
}

func (c *testCluster) MayUseSubject(client *acl.Client, op acl.Operation, topic string, s audit.SubjectUse) bool {
	if !c.Decide(client, op, acl.Topic, topic).Allowed {
		c.Changed(client, audit.Change{Text: fmt.Sprint("refused ", op, " ", topic, " for ", s.Name)})
		c.Lock()
		c.otherTopics = s.OtherTopics
		c.Unlock()
	}
	return c.Sees(client, op, acl.Topic, topic)
}

func (c *testCluster) HasTopic(name string) bool { return slices.Contains(c.topics, name) }

func (c *testCluster) Changed(client *acl.Client, change audit.Change) {
	c.Lock()
	defer c.Unlock()
	if change.Outcome == audit.Unknown {
		change.Text += " (unknown)"
	}
	c.audit = append(c.audit, client.User+": "+change.Text)
}

func (c *testCluster) Confirm(context.Context, *acl.Client) error {
	if c.confirm == nil {
		return nil
	}
	return c.confirm()
}

func (c *testCluster) Prepare(context.Context) error { return c.unfit }
func (c *testCluster) Findings() []string            { return nil }
func (c *testCluster) IDFloor() int32                { return 0 }
func (c *testCluster) MaxRecord() int                { return 1 << 20 }

// scene is a registry whose replica leads.
type scene struct {
	t       *testing.T
	r       *Registry
	log     *memLog
	cluster *testCluster
	user    string
	// tolerant: the client accepts unknown fields.
	tolerant bool
	// timeout is that of a request. In real time, it only guards against a hang.
	timeout time.Duration
}

func newScene(t *testing.T) *scene {
	s := &scene{t: t, log: &memLog{epoch: 1, open: -1}, cluster: &testCluster{}, timeout: time.Minute}
	s.r = New(s.log, "ours", Options{
		Cluster: s.cluster, Wall: time.Now, Log: slog.New(slog.DiscardHandler), Parse: formats.Parse,
	})
	return s
}

func runScene(t *testing.T, test func(s *scene)) {
	synctest.Test(t, func(t *testing.T) {
		s := newScene(t)
		s.timeout = 4 * time.Second
		defer s.r.Close()
		synctest.Wait()
		test(s)
	})
}

// ask sends a request like "PUT /config {...}". It returns the body, or the error's code and message.
func (s *scene) ask(request string) string {
	method, rest, _ := strings.Cut(request, " ")
	url, body, _ := strings.Cut(rest, " ")
	path, query, _ := strings.Cut(url, "?")
	ctx, cancel := context.WithTimeout(context.Background(), s.timeout)
	defer cancel()
	a := s.r.Serve(ctx, &Request{
		Method: method, Path: path, Query: query, Body: []byte(body), User: s.user, Tolerant: s.tolerant,
	})
	if a.Code != 0 {
		return fmt.Sprint(a.Code, " ", string(a.Body))
	}
	return string(a.Body)
}

// begin sends a request, and returns when it waits or has its answer. The result compares the answer.
func (s *scene) begin(request string) func(want string) {
	answer := make(chan string, 1)
	go func() { answer <- s.ask(request) }()
	synctest.Wait()
	return func(want string) {
		s.t.Helper()
		s.compare(request, <-answer, want)
	}
}

// expect compares the answer with a body, or with the code of an error. An identifier that the message must have can
// follow the code. With "<golden>" in its place, the message is compared with the golden file.
func (s *scene) expect(request, want string) {
	s.t.Helper()
	s.compare(request, s.ask(request), want)
}

func (s *scene) compare(request, got, want string) {
	s.t.Helper()
	code, part, _ := strings.Cut(want, " ")
	if part == "<golden>" {
		testkit.GoldenStep(s.t, request, strings.TrimPrefix(got, code+" "))
		part = ""
	}
	if got != want && (!strings.HasPrefix(got, code+` {"error_code"`) || !strings.Contains(got, part)) {
		s.t.Fatalf("%.300s\n got %.600s\nwant %s", request, got, want)
	}
}

// recordText returns an Avro record with fields of the type int.
func recordText(name string, fields ...string) string {
	var all []string
	for _, f := range fields {
		all = append(all, fmt.Sprintf(`{"name":%q,"type":"int"}`, f))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(all, ","))
}

// post returns the registration of a schema. more are further fields.
func post(subject, text string, more ...string) string {
	fields := append([]string{fmt.Sprintf(`"schema":%q`, text)}, more...)
	return fmt.Sprintf("POST /subjects/%s/versions {%s}", subject, strings.Join(fields, ","))
}

// refs returns the field with references to the first versions of subjects that have the names of their types.
func refs(subjects ...string) string {
	var all []reference
	for _, s := range subjects {
		all = append(all, reference{s, s, 1})
	}
	return `"references":` + string(marshal(all))
}

func id(n int) string { return fmt.Sprintf(`{"id":%d}`, n) }

func text(schema string) string { return fmt.Sprintf(`{"schema":%q}`, schema) }

// stored returns a record as Confluent's registry writes it.
func stored(subject string, version, id int, schema string, more ...string) string {
	return fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1} = `+
		`{"subject":%[1]q,"version":%[2]d,"id":%d,%s"schema":%q,"deleted":false}`,
		subject, version, id, strings.Join(append(more, ""), ","), schema)
}

// produce sends a batch through the gate.
func (s *scene) produce(batch []byte) error {
	return s.r.Gate(batch, func(epoch int32) { s.log.AppendOwn(batch, epoch, func(error) {}) })
}

// copied fills the topic as another registry would.
func (s *scene) copied(records ...string) {
	s.t.Helper()
	for _, r := range records {
		testkit.NoErr(s.t, s.produce(batchOf(r)))
	}
}

const (
	takeOverRequest = `PUT /chronik/writer {"writer":"chronik"}`
	undoRequest     = `PUT /chronik/writer {"writer":"producers"}`
)

func (s *scene) takeOver() {
	s.t.Helper()
	if got := s.ask(takeOverRequest); !strings.Contains(got, `"writer":"chronik"`) {
		s.t.Fatal(got)
	}
}

func (s *scene) hold() { s.log.set(func() { s.log.hold = true }) }

func (s *scene) release() {
	s.log.set(func() {
		for _, apply := range s.log.pending {
			apply()
		}
		s.log.hold, s.log.pending = false, nil
	})
	synctest.Wait()
}

// compactAndElect compacts the log, and lets the replica lead in a new term.
func (s *scene) compactAndElect() {
	synctest.Wait()
	s.log.set(func() {
		s.log.compact()
		s.log.epoch++
	})
	synctest.Wait()
}
