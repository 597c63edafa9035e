//go:build long

package clients

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

const deadLetterTopic = "dlq.jobs"

// reasons has the message in the dead-letter record of a record, by the acknowledgement that members always give it.
var reasons = map[kgo.AckStatus]string{
	kgo.AckReject: "Offset rejected by client.", kgo.AckRelease: "Offset delivery count exceeded the threshold.",
}

// giveUpSome rejects four records of ten, and releases one at each delivery.
func giveUpSome(number uint32, _ int32) kgo.AckStatus {
	switch n := number % 10; {
	case n < 4:
		return kgo.AckReject
	case n == 4:
		return kgo.AckRelease
	}
	return 0
}

// read returns all records of a topic.
func (q *queue) read(topic string) (all []*kgo.Record) {
	q.t.Helper()
	cl := q.c.Client(kgo.ConsumeTopics(topic))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(q.t.Context(), time.Minute)
	defer cancel()
	ends := testkit.Must(kadm.NewClient(cl).ListEndOffsets(ctx, topic))
	testkit.NoErr(q.t, ends.Error())
	want := 0
	ends.Each(func(o kadm.ListedOffset) { want += int(o.Offset) })
	for len(all) < want {
		all = append(all, cl.PollFetches(ctx).Records()...)
		testkit.NoErr(q.t, ctx.Err())
	}
	return all
}

func (q *queue) leader(partition string) (node int) {
	q.t.Helper()
	q.c.Eventually(time.Minute, partition+" has a leader", func() (err error) {
		node, _, err = q.c.Leader(partition)
		return err
	})
	return node
}

// TestFull_DeadLettersSurviveKills kills the leader of a partition of the queue, the leader of the dead-letter topic
// and the coordinator, while members give up half of the records (rule Q11).
func TestFull_DeadLettersSurviveKills(t *testing.T) {
	testkit.Full(t)
	const rounds, perRound = 6, 5000
	q := newQueue(t, 3, rounds*perRound)
	q.refuse = giveUpSome
	q.c.CreateTopic(deadLetterTopic, 1, "errors.deadletterqueue.group.enable=true", "max.message.bytes=16384")
	q.c.Must("group", "alter", name, "--config", "errors.deadletterqueue.topic.name="+deadLetterTopic,
		"--config", "errors.deadletterqueue.copy.record.enable=true")
	stop := q.start(3)
	victims := []func() int{
		func() int { return q.leader(name + "-0") }, func() int { return q.leader(deadLetterTopic + "-0") }, q.coordinator,
	}
	for round := range rounds {
		node, accepted := victims[round%len(victims)](), q.produced/2
		q.produce(perRound)
		q.await(accepted + 1)
		q.c.Kill(node)
		q.await(q.produced / 2)
		q.c.Eventually(time.Minute, "all records are finished", q.finished)
		q.restart(node)
	}
	stop()
	q.checkDeadLetters()
}

// checkDeadLetters checks that exactly the records that members have given up have dead-letter records.
func (q *queue) checkDeadLetters() {
	all, deadLetters := q.read(deadLetterTopic), map[string]*kgo.Record{}
	header := func(r *kgo.Record, key string) string {
		for _, h := range r.Headers {
			if h.Key == key {
				return string(h.Value)
			}
		}
		return ""
	}
	for _, l := range all {
		deadLetters[header(l, api.DeadLetterHeaderPartition)+"/"+header(l, api.DeadLetterHeaderOffset)] = l
	}
	for _, r := range q.read(name) {
		at := fmt.Sprintf("%d/%d", r.Partition, r.Offset)
		switch l, want := deadLetters[at], reasons[giveUpSome(binary.BigEndian.Uint32(r.Value), 0)]; {
		case l == nil && want == "":
		case l == nil:
			q.t.Fatalf("the record %s has no dead-letter record", at)
		case header(l, api.DeadLetterHeaderMessage) != want || !bytes.Equal(l.Value, r.Value):
			q.t.Fatalf("the record %s has the dead-letter record %s with the value %x, want %q", at, l.Headers, l.Value, want)
		}
	}
	if len(deadLetters) != q.produced/2 {
		q.t.Errorf("%d of %d records have dead-letter records", len(deadLetters), q.produced)
	}
	q.t.Logf("%d records have %d dead-letter records", len(deadLetters), len(all))
}
