//go:build integration

package cli

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// withDeadLetters returns an operator whose share group jobs reads orders, and has a dead-letter topic.
func withDeadLetters(t *testing.T) *operator {
	t.Helper()
	o := newOperator(t)
	o.shows("group reset jobs --topic orders --create --share --to earliest")
	o.shows("topic create dlq.jobs --partitions 1 --config errors.deadletterqueue.group.enable=true")
	o.shows("group alter jobs --config errors.deadletterqueue.topic.name=dlq.jobs " +
		"--config errors.deadletterqueue.copy.record.enable=true")
	return o
}

func TestGroupWithoutDeadLetterTopic(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset jobs --topic orders --create --share --to earliest")
	o.refuses("group dead-letters jobs")
	o.refuses("group redrive jobs --all")
}

// work takes n jobs of the group jobs, and gives each the same answer.
func (o *operator) work(n int, ack kgo.AckStatus) []*kgo.Record {
	o.t.Helper()
	return o.workIn("jobs", "orders", n, ack)
}

func (o *operator) workIn(group, topic string, n int, ack kgo.AckStatus) (jobs []*kgo.Record) {
	o.t.Helper()
	cl := o.client(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.FetchMaxWait(50*time.Millisecond))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(o.t.Context(), time.Minute)
	defer cancel()
	for len(jobs) < n {
		records := cl.PollFetches(ctx).Records()
		cl.MarkAcks(ack, records...)
		testkit.NoErr(o.t, ctx.Err())
		testkit.NoErr(o.t, cl.FlushAcks(ctx))
		jobs = append(jobs, records...)
	}
	return jobs
}

func (o *operator) produce(records ...*kgo.Record) {
	o.t.Helper()
	cl := o.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	testkit.NoErr(o.t, cl.ProduceSync(o.t.Context(), records...).FirstErr())
}

// waiting returns the ids of the dead-letter records that wait.
func (o *operator) waiting() string {
	o.t.Helper()
	var list adminapi.DeadLetters
	o.get("/v1/groups/dead-letters?group=jobs", &list)
	var ids []string
	for _, one := range list.Records {
		ids = append(ids, one.ID)
	}
	return strings.Join(ids, " ")
}

// madeDeadLetter is a dead-letter record that no node has written.
func madeDeadLetter(group, topic string, offset int, value []byte) *kgo.Record {
	r := &kgo.Record{Topic: "dlq.jobs", Value: value}
	for name, text := range map[string]string{
		"group": group, "topic": topic, "partition": "0", "offset": fmt.Sprint(offset),
	} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + name, Value: []byte(text)})
	}
	return r
}

func TestRetry(t *testing.T) {
	o := withDeadLetters(t)
	o.says("group dead-letters jobs")
	large := bytes.Repeat([]byte("\x1b[2J"), 500_000) // it fits only with compression
	trace := kgo.RecordHeader{Key: "trace", Value: []byte("t-1")}
	o.shows("topic alter orders --config max.message.bytes=1000000")
	o.shows("topic alter dlq.jobs --config max.message.bytes=4000000")
	cl := o.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(4<<20))
	last := &kgo.Record{Topic: "orders", Key: []byte("k"), Value: large, Headers: []kgo.RecordHeader{trace}}
	testkit.NoErr(t, cl.ProduceSync(t.Context(), last).FirstErr())
	o.work(6, kgo.AckReject)
	o.awaitText("group dead-letters jobs", "0:5 waiting")
	o.shows("group dead-letters jobs", "orders 0 1 rejected 1 b\n", `\x1b[2J\x1b[2J`)

	o.says("group redrive jobs --all --dry-run")
	o.says("group redrive jobs --all --topic orders")
	o.refuses("group describe jobs.retried", "GROUP_ID_NOT_FOUND")
	o.refuses("group redrive jobs 0:1,0:2")
	o.refuses("group redrive jobs 0:1 0:9")
	o.misused("group redrive jobs")
	o.says("group redrive jobs 0:5 0:1 0:1")
	o.says("group dismiss jobs 0:3")
	if got := o.waiting(); got != "0:0 0:2 0:4" {
		t.Errorf("these wait: %s", got)
	}
	jobs := o.work(2, kgo.AckAccept)
	id := testkit.Must(kadm.NewClient(cl).ListTopics(t.Context()))["dlq.jobs"].ID
	want := []kgo.RecordHeader{
		trace,
		{Key: "__chronik.retry.group", Value: []byte("jobs")},
		{Key: "__chronik.retry.offset", Value: []byte("5")},
		{Key: "__chronik.retry.letter", Value: fmt.Appendf(nil, "%x 0:5", id[:])},
	}
	if len(jobs) != 2 || string(jobs[0].Value) != "b" || string(jobs[1].Key) != "k" {
		t.Fatalf("the group gets %d other jobs", len(jobs))
	}
	if !bytes.Equal(jobs[1].Value, large) || fmt.Sprint(jobs[1].Headers) != fmt.Sprint(want) {
		t.Errorf("the job has %d bytes and the headers %s", len(jobs[1].Value), jobs[1].Headers)
	}

	o.refuses("group redrive jobs 0:1", "--again")
	o.refuses("group redrive jobs 0:3")
	o.says("group redrive jobs 0:1 --again")
	var done adminapi.Retried
	if status := o.post("/v1/groups/retry?group=jobs", nil); status != http.StatusBadRequest {
		t.Errorf("without dead-letter records: status %d", status)
	}
	o.post("/v1/groups/retry?group=jobs&all=true", &done)
	if len(done.Records) != 3 || done.Records[2].NewOffset != 11 || o.waiting() != "" {
		t.Errorf("the rest: %+v", done)
	}
	o.says("group redrive jobs --all")
	o.shows("group dead-letters jobs --handled", "STATE WRITTEN", "0:2 retried", "0:3 dismissed", "0:4 retried")
	o.shows("group redrive jobs 0:3 --again")
	o.shows("group dead-letters jobs --handled", "0:3 retried")
	if out := o.shows("group describe jobs.retried", "dlq.jobs 0 6 6 0"); strings.Contains(out, "orders") {
		t.Error(out)
	}
}

func TestCommandsNameBlockedDeadLetters(t *testing.T) {
	o := withDeadLetters(t)
	const use = " --config errors.deadletterqueue.topic.name=dlq.plain"
	o.says("group alter jobs" + use)
	o.shows("topic create dlq.plain")
	o.work(5, kgo.AckReject)
	o.await("the group names the obstacle", func() bool {
		g := o.group("jobs")
		return strings.Contains(strings.Join(g.Problems, " "), "errors.deadletterqueue.group.enable")
	})
	o.saysOf("group describe jobs", "dlq.plain")
	o.says("group dead-letters jobs", "'chronik topic alter dlq.plain")
	o.says("group redrive jobs --all")
	o.awaitNoMembers("jobs")
	o.refuses("group delete jobs", "dlq.plain")
	o.refuses("group delete jobs --force", "--delete-config")
	o.refuses("group reset jobs --topic orders --to earliest")
}

func TestRetryOfUnusualDeadLetters(t *testing.T) {
	o := withDeadLetters(t)
	o.shows("topic create payments")
	start := kadm.OffsetsList{{Topic: "orders", At: 2}}
	_, err := kadm.NewClient(o.client()).DeleteRecords(t.Context(), start.Offsets())
	testkit.NoErr(t, err)
	twice := func() *kgo.Record { return madeDeadLetter("jobs", "orders", 3, nil) }
	o.produce(twice(), madeDeadLetter("other", "orders", 4, nil), twice(),
		&kgo.Record{Topic: "dlq.jobs"}, madeDeadLetter("jobs", "orders", 0, []byte("copy")),
		madeDeadLetter("jobs", "orders", 1, nil), madeDeadLetter("jobs", "payments", 0, []byte("pay me")))
	if got := o.waiting(); got != "0:0 0:4 0:5 0:6" {
		t.Errorf("these wait: %s", got)
	}
	o.refuses("group redrive jobs --all")
	if got := o.waiting(); got != "0:5 0:6" {
		t.Errorf("afterwards, these wait: %s", got)
	}
	o.shows("consume orders --from-beginning --exit-at-end", "c\nd\ne\ncopy\nd\n")
	o.shows("group describe jobs.retried", "dlq.jobs 0 5 7 2")

	o.refuses("group dead-letters jobs.retried")
	o.refuses("group dead-letters job")
	o.refuses("group dead-letters jobs --topic dlq.gone")
}

// A schema id in a header is part of the value: without it, no worker can decode the job.
func TestRetryOfACopyKeepsSchemaIDs(t *testing.T) {
	o := withDeadLetters(t)
	o.work(5, kgo.AckAccept)
	ids := []kgo.RecordHeader{
		{Key: "__key_schema_id", Value: []byte{0, 0, 0, 0, 1}}, {Key: "__value_schema_id", Value: []byte{0, 0, 0, 0, 2}},
	}
	o.produce(&kgo.Record{Topic: "orders", Key: []byte("k"), Value: []byte("v"), Headers: ids})
	o.work(1, kgo.AckReject)
	o.awaitText("group dead-letters jobs", "0:0 waiting")
	o.shows("topic empty orders --force")

	o.says("group redrive jobs 0:0")
	got := o.work(1, kgo.AckAccept)[0].Headers
	if len(got) != 5 || fmt.Sprint(got[:2]) != fmt.Sprint(ids) {
		t.Errorf("the job has the headers %q", got)
	}
}

// The permissions that the manual names are enough.
func TestRightsOfARetry(t *testing.T) {
	o := withDeadLetters(t)
	o.produce(madeDeadLetter("jobs", "orders", 0, nil))
	allow := o.withACLs()
	allow("describe --group jobs")
	allow("describe-configs --group jobs")
	allow("read --group jobs.retried --topic dlq.jobs")
	for _, operation := range []string{"read", "write"} {
		o.shows("group dead-letters jobs", "0:0 waiting")
		o.refuses("group redrive jobs --all")
		allow(operation + " --topic orders")
	}
	o.says("group redrive jobs --all")
}

// The coordinator acts as the user who asks.
func TestRetryNeedsReadOnTheNotes(t *testing.T) {
	o := withDeadLetters(t)
	o.produce(madeDeadLetter("jobs", "orders", 0, nil))
	allow := o.withACLs()
	allow("all --group jobs --topic orders")
	allow("read --topic dlq.jobs")
	o.refuses("group dead-letters jobs")

	allow("describe --group jobs.retried")
	for _, command := range []string{"dismiss", "redrive", "redrive --dry-run"} {
		o.refuses("group " + command + " jobs 0:0")
	}
	o.shows("group dead-letters jobs", "0:0 waiting")
}

// A new topic of the same name has another record at the dead-letter record's offset.
func TestRetryAfterTheQueueWasReplaced(t *testing.T) {
	o := withDeadLetters(t)
	o.work(5, kgo.AckReject)
	o.awaitText("group dead-letters jobs", "0:4 waiting")
	o.shows("topic delete orders --force")
	o.shows("topic create orders --partitions 1")
	o.produce(&kgo.Record{Topic: "orders", Value: []byte("new")})
	o.awaitNoMembers("jobs")
	o.shows("group reset jobs --topic orders --to earliest")
	o.says("group redrive jobs 0:0")
	o.shows("consume orders --from-beginning --exit-at-end", "new\na\n")
}

// The notes have a limited size. A request that would exceed it sends nothing.
func TestRetryOfScatteredDeadLetters(t *testing.T) {
	o := withDeadLetters(t)
	var deadLetters []*kgo.Record
	var odd []string
	for i := range 12_000 { // more than two pages
		deadLetters = append(deadLetters, madeDeadLetter("jobs", "orders", i, []byte("copy")))
		if i%2 == 1 {
			odd = append(odd, fmt.Sprintf("0:%d", i))
		}
	}
	o.produce(deadLetters...)
	o.refuses("group redrive jobs " + strings.Join(odd, " "))
	o.saysOf("group redrive jobs "+strings.Join(odd[5000:], " "), "^0:11999 ")
	var list adminapi.DeadLetters
	o.get("/v1/groups/dead-letters?group=jobs&limit=7", &list)
	if len(list.Records) != 7 || !list.More {
		t.Errorf("with a limit: %d dead-letter records, more: %t", len(list.Records), list.More)
	}
	o.saysOf("group redrive jobs --all", "^0:11998 ")
	o.shows("group describe jobs.retried", "dlq.jobs 0 12000 12000 0")
}

// TestManualOfQueues runs the commands of the guide to queues in their order, and then those of its reference page.
// A Go client stands in for the guide's Python worker.
func TestManualOfQueues(t *testing.T) {
	o := newOperator(t)
	guide := string(testkit.Must(os.ReadFile("../../docs/develop/queues.md")))
	reference := string(testkit.Must(os.ReadFile("../../docs/reference/share-groups.md")))
	pages := strings.ReplaceAll(guide+reference, "\\\n", "")

	command := regexp.MustCompile(`(?m)^ *(?:(?:printf '(.*)' \| )?chronik|\.venv/bin/python) (.*)$`)
	for _, m := range command.FindAllStringSubmatch(pages, -1) {
		switch input, line := strings.ReplaceAll(m[1], `\n`, "\n"), m[2]; line {
		case "worker.py REJECT":
			o.workIn("mailers", "emails", 3, kgo.AckReject)
			for _, value := range []string{"first", "second", "third"} {
				o.awaitText("group dead-letters mailers", value)
			}
		case "worker.py ACCEPT":
			o.workIn("mailers", "emails", 2, kgo.AckAccept)
		default:
			if out, code := o.run(line, input); code != 0 {
				t.Fatalf("chronik %s: %s", line, out)
			}
		}
	}

	o.shows("consume emails --from-beginning --exit-at-end", "first\nsecond\nthird\nfirst\nthird\n")
	o.shows("group dead-letters mailers --topic dlq.emails --handled", "0:0 retried", "0:1 dismissed", "0:2 retried")
}
