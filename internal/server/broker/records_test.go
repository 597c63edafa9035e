package broker

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/schema/registry"
	"chronik/internal/security/acl"
	"chronik/internal/server/operate"
)

// TestSearchAndSend uses the routes of the console for records. No node has an address for the schema registry.
func TestSearchAndSend(t *testing.T) {
	t.Parallel()
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	cl := client(t, c.cfg[1], kgo.DefaultProduceTopic("t"))
	anyTime := map[string]*string{"message.timestamp.after.max.ms": new("9223372036854775807")}
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 3, 3, anyTime, "t"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the schema is registered", func() error {
		a := c.b[1].session().schemas.Ask(t.Context(), &registry.Request{
			Method: http.MethodPost, Path: "/subjects/other-value/versions", Body: []byte(`{"schema":"\"int\""}`),
		})
		if a.Status != http.StatusOK {
			return errors.New(string(a.Body))
		}
		return nil
	})
	var records []*kgo.Record
	for i := range 30 { // their values are the numbers 0 to 29
		records = append(records, &kgo.Record{Key: fmt.Append(nil, "k", i), Value: []byte{0, 0, 0, 0, 1, byte(2 * i)}})
	}
	if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if got := c.search("regex=^2.$&limit=3"); len(got) != 10 || got[0].ValueDecoded.JSON[0] != '2' {
		t.Errorf("20 to 29: %+v", got)
	}
	c.sendRecords(records)
	c.watchRecords(cl)
	c.recordsWithReadOnly()
}

// page returns one answer of a search, and the parameter for the next one.
func (c *trio) page(query string) (got operate.Records, next string) {
	c.t.Helper()
	c.must(2, "GET", "/v1/topics/t/records?"+query, (*raw)(&got))
	if len(got.Errors)+len(got.Warnings) > 0 || got.End != (got.Left == 0) {
		c.t.Fatalf("%s: %+v", query, got)
	}
	return got, "&next=" + strings.Trim(string(testkit.Must(got.Next.MarshalJSON())), `"`)
}

// search returns the records of all pages.
func (c *trio) search(query string) (all []operate.Record) {
	c.t.Helper()
	for got, next := (operate.Records{}), ""; !got.End; {
		got, next = c.page(query + next)
		all = append(all, got.Records...)
	}
	return all
}

func (c *trio) sendRecords(records []*kgo.Record) {
	cl := testkit.Must(c.b[3].Source().Kafka(&acl.Client{}))
	defer cl.Close()
	as := operate.New(cl, nil)
	for _, r := range records {
		sent, err := as.Send(c.t.Context(), operate.Sending{Topic: "t", Partition: -1, DryRun: true}, r)
		if err != nil || sent.Partition != r.Partition {
			c.t.Errorf("a client has sent the key %s to partition %d: %+v, %v", r.Key, r.Partition, sent, err)
		}
	}
	large := &kgo.Record{Value: make([]byte, 2<<20)}
	if _, err := as.Send(c.t.Context(), operate.Sending{Topic: "t"}, large); !errors.Is(err, api.ErrInput) {
		c.t.Errorf("a record above max.message.bytes: %v", err)
	}
	far := &kgo.Record{Key: []byte("far"), Timestamp: time.UnixMilli(1e15)} // microseconds in place of milliseconds
	if _, err := as.Send(c.t.Context(), operate.Sending{Topic: "t"}, far); err != nil {
		c.t.Fatal(err)
	}
	if got := c.search("key=far"); len(got) != 1 || got[0].TimestampMS != 1e15 {
		c.t.Errorf("a record of the year 33658: %+v", got)
	}
	var sent operate.Sent
	old := records[7]
	again := fmt.Sprintf("/v1/topics/t/records/again?partition=%d&offset=%d", old.Partition, old.Offset)
	c.must(3, "POST", again+"&dry_run=true", &sent)
	c.must(3, "POST", again, &sent)
	got := c.search("key=k7")
	if len(got) != 2 || got[1].Offset != sent.Offset || !bytes.Equal(got[1].Value, old.Value) {
		c.t.Errorf("after %+v: %+v", sent, got)
	}
	for path, want := range map[string]int{
		"t/records": http.StatusBadRequest, "t/records/again?partition=0": http.StatusBadRequest,
		"t/records/again?partition=3&offset=0":    http.StatusBadRequest,
		"t/records/again?partition=0&offset=99":   http.StatusConflict,
		"none/records/again?partition=0&offset=0": http.StatusNotFound,
	} {
		if code, text := c.ask(1, "POST", "/v1/topics/"+path, &sent); code != want {
			c.t.Errorf("%s: %d %s", path, code, text)
		}
	}
}

// watchRecords: a live view shows only new records. It keeps up with many, unless it has conditions.
func (c *trio) watchRecords(cl *kgo.Client) {
	got, begin := c.page("live=true")
	if len(got.Records) > 0 {
		c.t.Errorf("old records: %+v", got)
	}
	var many []*kgo.Record
	for i := range 20 {
		many = append(many, &kgo.Record{Key: []byte("k"), Value: fmt.Append(nil, "new ", i)})
	}
	if err := cl.ProduceSync(c.t.Context(), many...).FirstErr(); err != nil {
		c.t.Fatal(err)
	}
	got, next := c.page("live=true&limit=2" + begin)
	if len(got.Records) != 2 || string(got.Records[1].Value) != "new 19" || got.Skipped != 18 {
		c.t.Errorf("the newest two: %+v", got)
	}
	if got, _ = c.page("live=true" + next); len(got.Records) > 0 {
		c.t.Errorf("twice: %+v", got)
	}
	got, _ = c.page("live=true&limit=2&contains=k" + begin)
	if len(got.Records) != 2 || string(got.Records[0].Value) != "new 0" || got.Left != 18 {
		c.t.Errorf("with a condition: %+v", got)
	}
}

// recordsWithReadOnly: a user with Read on the topic gets decoded records, but neither sends nor sees the schema.
func (c *trio) recordsWithReadOnly() {
	s := c.b[1].session()
	submit(c.t, s, metadata.UserChange{Name: "admin", Superuser: new(true)})
	read := acl.ACL{
		Resource: acl.Topic, Name: "t", Pattern: acl.Literal, Principal: acl.Everybody, Host: acl.Wildcard,
		Operation: acl.Read, Permission: acl.Allow,
	}
	var text any
	c.must(2, "GET", "/v1/registry/schemas/ids/1", &text)
	for _, command := range []metadata.Command{
		&metadata.AlterACLs{Create: []acl.ACL{read}, At: 1}, &metadata.SetACLMode{Mode: metadata.ACLOn, At: 1},
	} {
		if _, err := s.controller.Submit(c.t.Context(), command); err != nil {
			c.t.Fatal(err)
		}
	}
	for node := 1; node <= 3; node++ {
		if err := (cluster{c.b[node].session()}).ReadMetadata(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
	}
	if code, body := c.ask(2, "GET", "/v1/registry/schemas/ids/1", &text); code != http.StatusNotFound {
		c.t.Errorf("the schema of another topic: %d %s", code, body)
	}
	got := c.search("key=k9&decode=true")
	if len(got) != 1 || got[0].ValueDecoded.JSON != "9" {
		c.t.Fatalf("%+v", got)
	}
	path := fmt.Sprintf("/v1/topics/t/records/again?partition=%d&offset=%d", got[0].Partition, got[0].Offset)
	if code, body := c.ask(2, "POST", path, &text); code != http.StatusForbidden || !strings.Contains(body, "Write") {
		c.t.Errorf("sending again: %d %s", code, body)
	}
}
