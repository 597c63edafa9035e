package broker

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/schema/registry"
)

// listing is an answer of GET /v1/topics/T/records, as a script reads it.
type listing struct {
	Records []struct {
		Offset      int64
		Value       []byte
		Transaction string
	}
	Warnings, Absent []string
	Doubts           []struct {
		Cause           string
		Records, Offset int64
	}
	Skipped int64
	Partial bool
	Next    string
}

// values returns the values of the records. One that is not committed has the outcome after a colon.
func (l listing) values() string {
	var all []string
	for _, r := range l.Records {
		all = append(all, strings.TrimSuffix(string(r.Value)+":"+r.Transaction, ":"))
	}
	return strings.Join(all, " ")
}

// viewer uses the routes for records of one topic on a single node.
type viewer struct {
	*trio
	topic string
	cl    *kgo.Client
}

func (v viewer) list(query string) (got listing) {
	v.t.Helper()
	eventually(v.t, "the search ends within its limits", func() error { // a busy machine can need too long
		got = listing{}
		v.must(1, "GET", "/v1/topics/"+v.topic+"/records?"+query, &got)
		if got.Partial {
			return fmt.Errorf("%+v", got.Warnings)
		}
		return nil
	})
	return got
}

func (v viewer) post(path, body string) (code int, text string) {
	v.t.Helper()
	address := "http://" + v.cfg[1].Admin.Listen + "/v1/topics/" + v.topic + path
	req := testkit.Must(http.NewRequestWithContext(v.t.Context(), "POST", address, strings.NewReader(body)))
	resp := testkit.Must(http.DefaultClient.Do(req))
	defer func() { _ = resp.Body.Close() }()
	return resp.StatusCode, string(testkit.Must(io.ReadAll(resp.Body)))
}

func (v viewer) produce(records ...*kgo.Record) {
	v.t.Helper()
	if err := v.cl.ProduceSync(v.t.Context(), records...).FirstErr(); err != nil {
		v.t.Fatal(err)
	}
}

// transaction writes the values in a transaction of partition 0, and returns the function that ends it.
func (v viewer) transaction(id string, values ...string) (end func(kgo.TransactionEndTry)) {
	v.t.Helper()
	v.cl = client(v.t, v.cfg[1], kgo.TransactionalID(id), kgo.DefaultProduceTopic(v.topic),
		kgo.TransactionTimeout(10*time.Minute), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := v.cl.BeginTransaction(); err != nil {
		v.t.Fatal(err)
	}
	for _, value := range values {
		v.produce(kgo.StringRecord(value))
	}
	return func(commit kgo.TransactionEndTry) {
		before := v.list("limit=1").Next
		if err := v.cl.EndTransaction(v.t.Context(), commit); err != nil {
			v.t.Fatal(err)
		}
		eventually(v.t, "the marker is written", func() error {
			if v.list("limit=1").Next == before {
				return fmt.Errorf("the end is still %s", before)
			}
			return nil
		})
	}
}

func (v viewer) register(subject, format, text string) []byte {
	v.t.Helper()
	var answer struct{ ID byte }
	eventually(v.t, "the schema is registered", func() error {
		a := v.b[1].session().schemas.Ask(v.t.Context(), &registry.Request{
			Method: http.MethodPost, Path: "/subjects/" + subject + "/versions",
			Body: testkit.Must(json.Marshal(map[string]string{"schemaType": format, "schema": text})),
		})
		if a.Status != http.StatusOK {
			return fmt.Errorf("%s", a.Body)
		}
		return json.Unmarshal(a.Body, &answer)
	})
	return []byte{0, 0, 0, 0, answer.ID}
}

// TestRecordViews checks that the routes for records show all that changes the meaning of their answers.
func TestRecordViews(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 1)
	c.start(1)
	c.serving(1)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	for _, s := range []struct {
		topic      string
		partitions int32
		check      func(viewer)
	}{
		{"transactions", 1, viewTransactions},
		{"markers", 1, viewMarkers},
		{"uneven", 30, viewUneven},
		{"searches", 1, viewSearches},
		{"sending", 1, viewSending},
	} {
		t.Run(s.topic, func(sub *testing.T) {
			c.t = sub
			defer func() { c.t = t }()
			cl := client(sub, c.cfg[1], kgo.DefaultProduceTopic(s.topic),
				kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
			if _, err := kadm.NewClient(cl).CreateTopic(sub.Context(), s.partitions, 1, nil, s.topic); err != nil {
				sub.Fatal(err)
			}
			s.check(viewer{c, s.topic, cl})
		})
	}
}

// viewTransactions has transactions before and behind an open one. Large records keep some markers out of the response
// that has their records.
func viewTransactions(v viewer) {
	far := func(id string, commit kgo.TransactionEndTry) {
		end := v.transaction(id, "r"+id)
		v.produce(kgo.SliceRecord(make([]byte, 300_000)))
		end(commit)
	}
	v.transaction("1", "r1")(kgo.TryCommit) // offset 0
	v.transaction("2", "r2")(kgo.TryAbort)  // 2
	far("3", kgo.TryAbort)
	far("4", kgo.TryCommit)
	endOpen := v.transaction("5", "r5") // 10
	v.transaction("6", "r6")(kgo.TryAbort)
	far("7", kgo.TryCommit)
	far("8", kgo.TryAbort)
	const want = "r1 r2:aborted r3:aborted r4 r5:open r6:aborted r7 r8:aborted"
	var found []string
	for page, next := v.list("contains=r"), ""; page.Next != next; page = v.list("contains=r&next=" + next) {
		found, next = append(found, strings.Fields(page.values())...), page.Next
	}
	if got := strings.Join(found, " "); got != want {
		v.t.Errorf("the search finds %s", got)
	}
	if got := strings.Fields(v.list("max_bytes=2").values()); len(got) != 12 || got[1] != "r8:aborted" {
		v.t.Errorf("the newest records are %q", got)
	}
	for query, want := range map[string]int{
		"offset=0": http.StatusOK, "offset=2": http.StatusConflict, "offset=10": http.StatusConflict,
		"offset=2&uncommitted=true": http.StatusOK,
	} {
		if code, text := v.post("/records/again?partition=0&dry_run=true&"+query, ""); code != want {
			v.t.Errorf("%s: %d %s", query, code, text)
		}
	}
	if code, text := v.post("/records", `{"value":"r2","transaction":"aborted"}`); code != http.StatusConflict {
		v.t.Errorf("an aborted record of consume --json: %d %s", code, text)
	}
	endOpen(kgo.TryCommit)
	if got := v.list("from=10&limit=1").values(); got != "r5" {
		v.t.Errorf("after the commit: %s", got)
	}
}

// viewMarkers has offsets without records, as compaction leaves them too.
func viewMarkers(v viewer) {
	begin := v.list("live=true").Next
	for i := range 4 {
		v.transaction("markers", fmt.Sprint(i))(kgo.TryCommit)
	}
	if got := v.list("limit=3").values(); got != "3 2 1" {
		v.t.Errorf("the newest three records are %s", got)
	}
	if got := v.list("limit=5&live=true&next=" + begin); got.values() != "0 1 2 3" || got.Skipped != 0 {
		v.t.Errorf("live: %s, and %d skipped", got.values(), got.Skipped)
	}
}

// viewUneven has old records in all partitions, and the new ones in one.
func viewUneven(v viewer) {
	var records []*kgo.Record
	for i := range 40 {
		at := time.Now().Add(time.Duration(i-100) * time.Second)
		records = append(records, &kgo.Record{Partition: int32(min(i, 29)), Value: fmt.Append(nil, i), Timestamp: at})
	}
	v.produce(records...)
	if got := v.list("limit=13").values(); got != "39 38 37 36 35 34 33 32 31 30 29 28 27" {
		v.t.Errorf("the newest records are %s", got)
	}
}

func viewSearches(v viewer) {
	key := v.register("searches-key", "AVRO", `"string"`)
	order := v.register("searches-value", "PROTOBUF",
		`syntax = "proto3"; message O { message C { string customer_id = 1 [json_name = "who"]; } C the_customer = 1; }`)
	v.produce(
		kgo.StringRecord(`{"id": "A7", "name": "M\u00fcller", "items": [{"sku": "x"}]}`),
		&kgo.Record{Key: append(key, "\x06c-7"...), Value: append(order, "\x00\x0a\x05\x0a\x03c-7"...)},
		kgo.StringRecord("\x00\x00\x00\x00\x63unknown schema"),
	)
	for _, query := range [][3]string{
		{"field", "id = A7", "0"},
		{"field", `$.items[0].sku="x"`, "0"},
		{"contains", "Müller", "0"},
		{"regex", "Mül+er", "0"},
		{"contains", `"id":"A7"`, "0"},
		{"contains", `"who": "c-7"`, "1"},
		{"field", "the_customer.customer_id=c-7", "1"},
		{"field", "theCustomer.who=c-7", "1"},
		{"key", "c-7", "1"},
		{"key", `"c-7"`, "1"},
	} {
		got := v.whole(url.Values{query[0]: {query[1]}}.Encode())
		if len(got.Records) != 1 || fmt.Sprint(got.Records[0].Offset) != query[2] {
			v.t.Errorf("%s %s: %+v", query[0], query[1], got)
		}
	}
	if code, text := v.ask(1, "GET", "/v1/topics/searches/records?field=total%3E990", new(any)); code != 400 {
		v.t.Errorf("a comparison: %d %s", code, text)
	}
	got := v.whole("field=order=1")
	if len(got.Absent) == 0 || got.Absent[0] != `No record has the field "order".` ||
		fmt.Sprint(got.Doubts) != "[{Records that cannot be decoded 1 2}]" {
		v.t.Errorf("a field that no record has: %+v", got)
	}
	for query, want := range map[string]string{
		"from=latest&key=a": "begins at the earliest", "from=1766599200000": "beyond the end",
		"isolation=read_committed": `"isolation" is not known`, "regex=a&regex=b": "several values",
		"contains=100%": "cannot be read",
	} {
		if got := v.list(query).Warnings; !strings.Contains(strings.Join(got, " "), want) {
			v.t.Errorf("%s: the warnings are %q", query, got)
		}
	}
}

// whole returns an answer that has read all three records of viewSearches. On a busy machine, one may stop earlier.
func (v viewer) whole(query string) (got listing) {
	v.t.Helper()
	eventually(v.t, "the search reaches the end", func() error {
		if got = v.list(query); got.Next != "0:3" {
			return fmt.Errorf("%+v", got)
		}
		return nil
	})
	return got
}

func viewSending(v viewer) {
	id := v.register("sending-value", "AVRO", `{"type":"record","name":"R","fields":[{"name":"n","type":"int"}]}`)
	stored := `"value":` + string(testkit.Must(json.Marshal(string(append(id, 2)))))
	for _, c := range []struct {
		query, body string
		code        int
		text        string
	}{
		{"", `{` + stored + `,"value_decoded":{"n":1}}`, http.StatusOK, `true}`},
		{"", `{` + stored + `,"value_decoded":{"n":2}}`, http.StatusBadRequest, "value_decoded differs"},
		{"", `{"value":"{\"n\":1}"}`, http.StatusOK, "the topic has the subject sending-value"},
		{"", `{"value":"a","partition":3}`, http.StatusOK, "the field partition has no effect"},
		{"", `{"value":"a"} {"value":"b"}`, http.StatusBadRequest, "more text after the object"},
		{"&key=a", `{"value":"a"}`, http.StatusBadRequest, `"key" is not known`},
	} {
		code, text := v.post("/records?dry_run=true"+c.query, c.body)
		if code != c.code || !strings.Contains(strings.ReplaceAll(text, "\n", ""), c.text) {
			v.t.Errorf("%s %s: %d %s", c.query, c.body, code, text)
		}
	}
}
