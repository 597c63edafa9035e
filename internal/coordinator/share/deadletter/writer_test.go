package deadletter

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

const (
	group       = "workers"
	maxMessage  = 2000
	thirdReject = 0x82 // the state of a record that is rejected at its third delivery
)

// node plays all that is around a Writer. It has the queue "dlq.jobs" with three partitions, the dead-letter topic
// "dlq.failed" with two, and the plain topic "dlq.closed". The jobs are about partition 2 of the queue.
type node struct {
	peers.Cluster
	t *testing.T
	w *Writer

	// log has the queue's records by offset. Retention has removed those below start.
	log   [][]byte
	start int64

	readMetadata func() error
	readErr      error
	// room is the number of batches that the dead-letter topic still takes.
	room    int
	written []record.Record
	done    []int64
}

var errFault = errors.New("fault")

func newNode(t *testing.T, topic string, copies bool) *node {
	n := &node{t: t, room: math.MaxInt, readMetadata: func() error { return nil }}
	n.w = New(Options{Topics: n, Self: peers.Self{
		Cluster: n, Node: 1, Log: slog.New(slog.DiscardHandler), Wall: time.Now,
		Metadata: metadata.NewCache(), Leaders: leaders.New(1), Methods: peers.NewMethods(),
	}})
	n.w.AddMethods(n.w.opt.Methods)
	n.configure(topic, copies)
	return n
}

// configure installs metadata in which the group has these settings.
func (n *node) configure(topic string, copies bool) {
	const replicas = `[{"id":%d,"node":1,"store":"00000000000000000000000000000001"}]`
	lines := []string{
		fmt.Sprintf(`{"format":"chronik-metadata","version":13,"index":%d,"level":1,"cluster_id":"c","coordinators":1,`+
			`"next_group":99,"next_replica":99,"next_producer_id":0}`, n.w.opt.Metadata.Image().Index+1),
		`{"broker":{"node":1,"store":"00000000000000000000000000000001"}}`,
		fmt.Sprintf(`{"group":{"group":1,"generation":1,"replicas":`+replicas+`}}`, 1),
		fmt.Sprintf(`{"settings":{"id":%q,"values":{%q:%q,"errors.deadletterqueue.copy.record.enable":"%v"}}}`,
			group, groupconfig.DeadLetterTopic, topic, copies),
	}

	raftGroup := 10
	for i, name := range []string{"dlq.closed", "dlq.failed", "dlq.jobs"} {
		id := testkit.Must(json.Marshal(metadata.TopicID{0: 1, 15: byte(i)}))
		lines = append(lines, fmt.Sprintf(
			`{"topic":{"id":%s,"name":%q,"partitions":%d,"configs":{%q:"%v","max.message.bytes":"%d"}}}`,
			id, name, i+1, topicconfig.DeadLetters, name != "dlq.closed", maxMessage))
		for p := range i + 1 {
			raftGroup++
			lines = append(lines, fmt.Sprintf(
				`{"group":{"group":%d,"topic_id":%s,"partition":%d,"generation":1,"replicas":`+replicas+`}}`,
				raftGroup, id, p, raftGroup))
			n.w.opt.Leaders.Set(ident.RaftGroupID(raftGroup), 1, true)
		}
	}

	lines = append(lines, fmt.Sprintf(`{"end":%d}`, len(lines)-1))
	testkit.Must(metadata.Open(n.w.opt.Metadata)(nil, "", []byte(strings.Join(lines, "\n")), nil))
}

func (n *node) partition(topic string, i int) *metadata.Partition {
	return n.w.opt.Metadata.Image().Topic(topic).Partitions[i]
}

func (n *node) ReadMetadata(context.Context) error { return n.readMetadata() }

func (n *node) CreateOnDemand(_ context.Context, name string, _ map[string]string) error {
	n.t.Errorf("%s is created, although the node does not allow it", name)
	return errFault
}

func (n *node) AppendBatch(_ context.Context, g ident.RaftGroupID, batch []byte) error {
	if g != n.partition("dlq.failed", 0).RaftGroup || len(batch) > maxMessage {
		n.t.Errorf("%d bytes go to the Raft group %d", len(batch), g)
	}
	if n.room == 0 {
		return errFault
	}

	n.room--
	return record.ForEach(batch, func(r record.Record) error {
		kept := record.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}
		for _, h := range r.Headers {
			h.Key, h.Value = strings.Clone(h.Key), bytes.Clone(h.Value)
			kept.Headers = append(kept.Headers, h)
		}
		n.written = append(n.written, kept)
		return nil
	})
}

func (n *node) HighWatermark() int64 { return int64(len(n.log)) }

func (n *node) ReadIndex(context.Context) error { return n.readErr }

// Read returns two records at most, so that a job needs several reads. A nil value stands for a compacted record.
func (n *node) Read(offset int64, _ int) (partition.ReadResult, error) {
	res := partition.ReadResult{HighWatermark: n.HighWatermark(), LogStartOffset: n.start}
	if offset < n.start {
		return res, partition.ErrOffsetOutOfRange
	}

	for found := 0; offset < res.HighWatermark && found < 2; offset++ {
		if n.log[offset] == nil {
			continue
		}
		b := record.Builder{BaseOffset: offset}
		b.Append(record.Record{Key: []byte("key"), Value: n.log[offset], Headers: []record.HeaderField{
			{Key: "trace", Value: []byte("private")}, {Key: "__value_schema_id", Value: []byte("7")},
		}})
		res.Data = append(res.Data, testkit.Must(b.Build())...)
		found++
	}
	return res, n.readErr
}

// write runs a job for some ranges of offsets. Their ends are exclusive.
func (n *node) write(ranges ...[2]int64) error {
	job := &Job{Group: group, Of: n.partition("dlq.jobs", 2), Replica: n, Done: func(end int64) error {
		n.done = append(n.done, end)
		return nil
	}}
	for _, r := range ranges {
		job.DeadLetters = append(job.DeadLetters, sharestate.Run{First: r[0], End: r[1], FailedDeliveries: thirdReject})
	}
	return n.w.Write(n.t.Context(), job)
}

// wantWritten checks the offset of each dead-letter record, and its value or the reason why it has none.
func (n *node) wantWritten(want ...string) {
	n.t.Helper()
	var got []string
	for _, r := range n.written {
		headers := map[string]string{}
		for _, h := range r.Headers {
			headers[h.Key] = string(h.Value)
		}
		got = append(got, fmt.Sprintf("%s:%.1s%s", headers[api.DeadLetterHeaderOffset], r.Value,
			headers[api.DeadLetterHeaderOmitted]))
	}
	if !slices.Equal(got, want) {
		n.t.Errorf("written are %q, want %q", got, want)
	}
}

func (n *node) wantDone(want ...int64) {
	n.t.Helper()
	if !slices.Equal(n.done, want) {
		n.t.Errorf("the job is done below %v, want %v", n.done, want)
	}
}

func TestTheContentOfADeadLetterRecord(t *testing.T) {
	for _, copies := range []bool{false, true} {
		n := newNode(t, "dlq.failed", copies)
		n.log = [][]byte{[]byte("a"), []byte("b")}
		testkit.NoErr(t, n.write([2]int64{1, 2}))

		var text strings.Builder
		for _, r := range n.written {
			fmt.Fprintf(&text, "key %q, value %q\n", r.Key, r.Value)
			for _, h := range r.Headers {
				fmt.Fprintf(&text, "%s: %s\n", h.Key, h.Value)
			}
		}
		testkit.Golden(t, fmt.Sprint("copies: ", copies), text.String())
	}
}

// Retention has removed offset 0, compaction 3 and 6, and a recovery 7. Offset 2 was accepted.
func TestARemovedRecordIsReportedWithoutItsCopy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, "dlq.failed", true)
		n.start, n.log = 1, [][]byte{nil, []byte("b"), []byte("c"), nil, []byte("e"), []byte("f"), nil}
		testkit.NoErr(t, n.write([2]int64{0, 2}, [2]int64{3, 8}))
		n.wantWritten("0:removed", "1:b", "3:removed", "4:e", "5:f", "6:removed", "7:removed")

		time.Sleep(noteFor)
		if got := n.w.Problems(); len(got) != 1 || got[0].Kind != "dead_letters_no_copy" || got[0].Group != group {
			t.Errorf("the problems are %+v", got)
		}
		time.Sleep(time.Second)
		if got := n.w.Problems(); len(got) > 0 {
			t.Errorf("the note does not end: %+v", got)
		}
	})
}

func TestOnlyARecordThatFitsInNoWayLosesItsCopy(t *testing.T) {
	n := newNode(t, "dlq.failed", true)
	n.log = [][]byte{
		[]byte("a"), testkit.Noise(1, maxMessage), bytes.Repeat([]byte("c"), 10*maxMessage), []byte("d"),
	}
	testkit.NoErr(t, n.write([2]int64{0, 4}))
	n.wantWritten("0:a", "1:too large", "2:c", "3:d")
}

func TestAJobIsDoneOnlyAsFarAsItIsWritten(t *testing.T) {
	n := newNode(t, "dlq.failed", true)
	n.room, n.log = 1, slices.Repeat([][]byte{bytes.Repeat([]byte("a"), maxMessage/2)}, 2)

	testkit.WantErr(t, n.write([2]int64{0, 2}), errFault)
	n.wantWritten("0:a")
	n.wantDone(1)
}

// Offset 1 lies above the high watermark, but this node cannot confirm that it still leads.
func TestAnUnreadableRecordDoesNotCountAsRemoved(t *testing.T) {
	for offset := range int64(2) {
		n := newNode(t, "dlq.failed", true)
		n.readErr, n.log = errFault, [][]byte{[]byte("a")}

		testkit.WantErr(t, n.write([2]int64{offset, offset + 1}), errFault)
		n.wantWritten()
		n.wantDone()
	}
}

func TestAnUnfitTopicIsRefusedWithARemedy(t *testing.T) {
	for _, topic := range []string{"dlq.jobs", "dlq.closed", "dlq.missing", "orders"} {
		n := newNode(t, topic, false)
		err := n.write([2]int64{0, 1})
		testkit.GoldenErr(t, topic, err)
		n.wantDone()

		if p := n.w.Check(group, "dlq.jobs"); p == nil || p.Advice == "" || p.Advice != hint.Of(err) {
			t.Errorf("%s: the note is %+v, and the job has the remedy %q", topic, p, hint.Of(err))
		}
	}
}

// Rule Q11: the metadata of this node may be older than that of the leader that has archived the records.
func TestOnlyCurrentMetadataDiscardsAJob(t *testing.T) {
	n := newNode(t, "", false)
	n.readMetadata = func() error { return errFault }
	testkit.WantErr(t, n.write([2]int64{0, 1}), errFault)
	n.wantDone()

	n.readMetadata = func() error { return nil }
	testkit.NoErr(t, n.write([2]int64{0, 1}))
	n.wantWritten()
	n.wantDone(math.MaxInt64)

	n.readMetadata = func() error {
		n.configure("dlq.failed", false)
		return nil
	}
	testkit.NoErr(t, n.write([2]int64{1, 2}))
	n.wantWritten("1:")
}
