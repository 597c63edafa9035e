//go:build integration

package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/storage/partition"
)

// withScatteredKeys creates a compacted topic in which no key is where murmur2 puts it. The key b has two partitions.
func (o *operator) withScatteredKeys(topic string) {
	o.t.Helper()
	// Without the lag, compaction would change the contents during a slow test.
	o.shows("topic create " + topic + " --partitions 6 --config cleanup.policy=compact --config min.compaction.lag.ms=3600000")
	o.putKey(topic, "a", 0)
	o.putKey(topic, "b", 1)
	o.putKey(topic, "b", 5)
}

// After partitions were added, an export may have the newer value of a key first.
func TestOlderValueOfAnotherPartitionIsNotCopiedLast(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create prices --partitions 2 --config cleanup.policy=compact")
	const export = `{"partition":1,"offset":0,"timestamp_ms":2000,"key":"tea","value":"new"}
{"partition":0,"offset":0,"timestamp_ms":1000,"key":"tea","value":"old"}
`
	o.fed("produce prices --input json --quiet", export, 1)
	if out := o.shows("consume prices --from-beginning --exit-at-end"); strings.Contains(out, "old") {
		t.Errorf("the topic has:\n%s", out)
	}
	o.feeds("produce prices --input json --keep-partitions", export)
	o.feeds("produce orders --input json", export)
}

func (o *operator) putKey(topic, key string, partition int32) {
	o.t.Helper()
	if records.HashPartition([]byte(key), 6) == partition {
		o.t.Fatalf("murmur2 puts %s into partition %d, too", key, partition)
	}
	o.feeds(fmt.Sprintf("produce %s --key %s --partition %d", topic, key, partition), "old\n")
}

// feeds runs a command with an input. It must succeed.
func (o *operator) feeds(line, input string) {
	o.t.Helper()
	if out, code := o.run(line, input); code != 0 {
		o.t.Fatalf("chronik %s: exit code %d: %s", line, code, out)
	}
}

// contents returns the records of a topic as PARTITION:KEY=VALUE, in the order of their partitions and offsets.
func (o *operator) contents(topic string) string {
	o.t.Helper()
	words := strings.Fields(o.shows("consume " + topic + " --from-beginning --exit-at-end --format %p:%k=%v"))
	slices.SortStableFunc(words, func(a, b string) int { return int(a[0]) - int(b[0]) })
	return strings.Join(words, " ")
}

func (o *operator) wantContents(topic, want string) {
	o.t.Helper()
	if got := o.contents(topic); got != want {
		o.t.Errorf("%s has\n%s, want\n%s", topic, got, want)
	}
}

// sendsOverHTTP sends a record with the admin API, and compares the status.
func (o *operator) sendsOverHTTP(topic, query, body string, wantStatus int) (sent adminapi.Sent) {
	o.t.Helper()
	url := "http://" + o.admin + "/v1/topics/" + topic + "/records" + query
	resp := testkit.Must(http.Post(url, "application/json", strings.NewReader(body)))
	defer func() { _ = resp.Body.Close() }()
	answer := testkit.Must(io.ReadAll(resp.Body))
	if resp.StatusCode != wantStatus {
		o.t.Fatalf("%s with %s: status %d, want %d: %s", url, body, resp.StatusCode, wantStatus, answer)
	}
	if wantStatus == http.StatusOK {
		testkit.NoErr(o.t, json.Unmarshal(answer, &sent))
	}
	return sent
}

func tombstone(key string) string { return `{"key":"` + key + `","value":null}` + "\n" }

func (o *operator) fileWith(text string) string {
	name := filepath.Join(o.t.TempDir(), "input")
	testkit.NoErr(o.t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func TestTombstonesReachTheirKeys(t *testing.T) {
	o := newOperator(t)
	objects := tombstone("a") + tombstone("b")
	for topic, send := range map[string]func(topic string){
		"pipe":  func(topic string) { o.feeds("produce "+topic+" --input json", objects) },
		"file":  func(topic string) { o.shows("produce " + topic + " --input json --file " + o.fileWith(objects)) },
		"lines": func(topic string) { o.feeds("produce "+topic+" -K = --null-marker NULL", "a=NULL\nb=NULL\n") },
		"txn":   func(topic string) { o.feeds("produce "+topic+" --input json --transactional-id t", objects) },
		"api": func(topic string) {
			o.sendsOverHTTP(topic, "", tombstone("a"), http.StatusOK)
			sent := o.sendsOverHTTP(topic, "", tombstone("b"), http.StatusOK)
			if sent.Partition != 1 || !slices.Equal(sent.Others, []adminapi.SentPlace{{Partition: 5, Offset: 1}}) {
				t.Errorf("the answer is %+v", sent)
			}
		},
		"copies": func(topic string) {
			o.feeds("produce orders --input json --partition 1", objects)
			for offset := range 2 {
				o.sendsOverHTTP("orders", fmt.Sprintf("/again?partition=1&offset=%d&to=%s", offset, topic), "", http.StatusOK)
			}
		},
	} {
		o.withScatteredKeys(topic)
		send(topic)
		o.wantContents(topic, "0:a=old 0:a= 1:b=old 1:b= 5:b=old 5:b=")
	}

	o.withScatteredKeys("named")
	o.feeds("produce named --input json --partition 3", tombstone("a"))
	o.sendsOverHTTP("named", "?partition=3", tombstone("b"), http.StatusOK)
	o.wantContents("named", "0:a=old 1:b=old 3:a= 3:b= 5:b=old")

	o.fed("produce named --input json", tombstone("typo"), 0)
	if sent := o.sendsOverHTTP("named", "?dry_run=true", tombstone("other"), http.StatusOK); len(sent.Warnings) != 1 {
		t.Errorf("a key that does not exist has the warnings %q", sent.Warnings)
	}
}

// TestTombstonesAmongValues: a tombstone reaches a value that is not stored yet, and a later value follows it.
func TestTombstonesAmongValues(t *testing.T) {
	o := newOperator(t)
	input := "a=NULL\na=again\nb=new\nb=NULL\n"
	for topic, flags := range map[string]string{"pipe": "", "file": " --file " + o.fileWith(input)} {
		o.withScatteredKeys(topic)
		o.feeds("produce "+topic+" -K = --null-marker NULL --linger 1m"+flags, input)
		o.wantContents(topic, "0:a=old 0:a= 0:a=again 1:b=old 1:b= 2:b=new 2:b= 5:b=old 5:b=")
	}
}

func TestTombstoneReachesARecordThatIsWrittenMeanwhile(t *testing.T) {
	o := newOperator(t)
	o.withScatteredKeys("t")
	in, w := io.Pipe()
	ended := make(chan int)
	go func() { ended <- Run(t.Context(), o.args("produce t --input json -q"), in, t.Output(), t.Output()) }()

	fmt.Fprint(w, tombstone("a"))
	o.await("the first tombstone", func() bool { return strings.HasPrefix(o.contents("t"), "0:a=old 0:a= ") })
	o.putKey("t", "b", 3)
	fmt.Fprint(w, tombstone("b"))
	testkit.NoErr(t, w.Close())
	if code := <-ended; code != 0 {
		t.Errorf("exit code %d", code)
	}
	o.wantContents("t", "0:a=old 0:a= 1:b=old 1:b= 3:b=old 3:b= 5:b=old 5:b=")
}

func TestTombstoneOfAUserWhoMayNotRead(t *testing.T) {
	o := newOperator(t)
	o.withScatteredKeys("t")
	allow := o.withACLs()
	allow("write --topic t")

	const value = `{"key":"c","value":"new"}` + "\n"
	o.fed("produce t --input json", tombstone("a"), 1)
	o.check("produce t --input json --file "+o.fileWith(value+tombstone("a")), 1, nil)
	o.sendsOverHTTP("t", "", tombstone("a"), http.StatusForbidden)
	o.feeds("produce t --input json --partition 0", tombstone("a"))
	o.feeds("produce t --input json", `{"key":"b","value":"new"}`)
	allow("read --topic t")
	o.wantContents("t", "0:a=old 0:a= 1:b=old 2:b=new 5:b=old")

	// A topic that is known not to be compacted is not read.
	allow("write --operation DescribeConfigs --topic orders")
	o.feeds("produce orders --input json", tombstone("a"))
}

func TestSendWithATicketWritesOnce(t *testing.T) {
	if records.TicketLifetime > partition.ShortExpiration {
		t.Error("a partition can forget the producer of a valid ticket")
	}
	o := newOperator(t)
	o.withScatteredKeys("t")
	ticketFor := func(path, body string) string {
		return path + "ticket=" + o.sendsOverHTTP("t", path+"dry_run=true", body, http.StatusOK).Ticket
	}
	repeats := func(path, body string) {
		query := ticketFor(path, body)
		first := o.sendsOverHTTP("t", query, body, http.StatusOK)
		if second := o.sendsOverHTTP("t", query, body, http.StatusOK); second.Offset != first.Offset {
			t.Errorf("%s: the repeated request has the offset %d, want %d", path, second.Offset, first.Offset)
		}
	}
	const value = `{"key":"b","value":"new"}`
	repeats("?", value)
	repeats("?", tombstone("b"))
	repeats("/again?partition=0&offset=0&", "")
	const want = "0:a=old 0:a=old 1:b=old 1:b= 2:b=new 2:b= 5:b=old 5:b="
	o.wantContents("t", want)

	ofValue, ofTombstone := ticketFor("?", value), ticketFor("?", tombstone("a"))
	ofCopy := ticketFor("/again?partition=0&offset=0&", "")
	o.feeds("produce t --key a --partition 0", "newer\n")
	o.putKey("t", "a", 3)
	before := o.contents("t")
	o.sendsOverHTTP("t", ofTombstone, tombstone("a"), http.StatusConflict)
	o.sendsOverHTTP("t", ofCopy, "", http.StatusConflict)
	o.sendsOverHTTP("t", ofValue, tombstone("b"), http.StatusConflict)
	o.sendsOverHTTP("t", "?ticket=x", value, http.StatusBadRequest)
	o.wantContents("t", before)

	o.shows("topic delete t --yes")
	o.shows("topic create t --partitions 6")
	o.sendsOverHTTP("t", ofValue, value, http.StatusConflict)
	o.wantContents("t", "")
}

func TestExportThatIsSentAgain(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create original --partitions 3")
	cl := o.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for i := range 30 {
		r := &kgo.Record{Topic: "original", Partition: int32(i % 3), Key: []byte{0xff, byte(i % 4)}}
		if i%7 > 0 {
			r.Value = []byte{0x80, byte(i)}
			r.Headers = []kgo.RecordHeader{{Key: "n", Value: r.Value}, {Key: "n"}}
		}
		testkit.NoErr(t, cl.ProduceSync(t.Context(), r).FirstErr())
	}
	whole := func(topic string) []string {
		out := o.shows("consume " + topic + " --from-beginning --exit-at-end --json")
		return slices.Sorted(strings.Lines(strings.ReplaceAll(out, `"topic":"`+topic+`"`, "")))
	}

	var saved struct{ Text string }
	o.get("/v1/topics/original/records?export=jsonl&order=newest", &saved)
	printed := o.shows("consume original --newest-first --json")
	for topic, c := range map[string]struct{ flags, input string }{
		"pipe": {"", printed}, "file": {" --file " + o.fileWith(printed), ""}, "saved": {"", saved.Text},
	} {
		o.shows("topic create " + topic + " --partitions 3")
		o.feeds("produce "+topic+" --input json --keep-partitions"+c.flags, c.input)
		if got, want := whole(topic), whole("original"); !slices.Equal(got, want) {
			t.Errorf("%s has\n%s, want\n%s", topic, got, want)
		}
	}

	o.shows("topic create mixed --partitions 3")
	o.fed("produce mixed --input json", printed+printed, 1)
	o.wantContents("mixed", "")
}

// TestTicketOutlastsItsNode repeats a request at other nodes, and after a restart of all of them.
func TestTicketOutlastsItsNode(t *testing.T) {
	t.Parallel()
	c, _ := localCluster(t, nil)
	c.Start(1, 2, 3)
	o := &operator{t: t, kafka: c.Addr(1), admin: c.AdminAddr(1)}
	o.shows("health --wait 60s")
	o.shows("topic create t --partitions 6")
	o.shows("health --wait 60s")

	const keyless = `{"value":"v"}` // without a ticket, each request would choose another partition
	plan := o.sendsOverHTTP("t", "?dry_run=true", keyless, http.StatusOK)
	sendAt := func(node int) {
		o.await("the node answers", func() bool {
			path := "/v1/topics/t/records?ticket=" + plan.Ticket
			return c.Do(http.MethodPost, node, path, strings.NewReader(keyless), new(adminapi.Sent)) == nil
		})
	}
	sendAt(2)
	sendAt(3)
	c.Stop(1, 2, 3)
	c.Start(1, 2, 3)
	sendAt(1)
	o.shows("health --wait 60s")
	o.wantContents("t", fmt.Sprintf("%d:=v", plan.Partition))
}
