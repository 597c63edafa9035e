package kafka

import (
	"math"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// TestBatchBehindARetriableError: a producer hears of a gap only if its retries cannot fill it (correctness rule 3).
func TestBatchBehindARetriableError(t *testing.T) {
	gap, moved := partition.ErrOutOfOrderSequence, kerr.NotLeaderForPartition
	outOfOrder := kerr.OutOfOrderSequenceNumber
	type batch struct {
		seq    int32
		result error // of the partition
		want   *kerr.Error
		conn   uint64
		epoch  int16
	}
	lost := batch{seq: 4, result: partition.ErrLeadershipLost, want: moved}
	for name, batches := range map[string][]batch{
		"all that are in flight": {lost, {seq: 6, result: gap, want: moved}, {seq: 8, result: gap, want: moved}},
		"each retry":             {lost, {seq: 6, result: gap, want: moved}, lost, {seq: 6, result: gap, want: moved}},
		"answers in another order": {
			{seq: 6, result: partition.ErrNotLeader, want: moved}, lost, {seq: 8, result: gap, want: moved},
		},
		"backpressure": {
			{seq: 4, result: partition.ErrBusy, want: kerr.NotEnoughReplicas},
			{seq: 6, result: gap, want: kerr.NotEnoughReplicas},
		},
		"the sequence wraps": {
			{seq: math.MaxInt32 - 1, result: partition.ErrNotLeader, want: moved}, {seq: 0, result: gap, want: moved},
		},
		"the client gives up":  {lost, {seq: 6, result: gap, want: moved}, {seq: 6, result: gap, want: outOfOrder}},
		"a real gap":           {lost, {seq: 7, result: gap, want: outOfOrder}},
		"another connection":   {lost, {seq: 6, conn: 1, result: gap, want: outOfOrder}},
		"another epoch":        {lost, {seq: 6, epoch: 1, result: gap, want: outOfOrder}},
		"the first was stored": {lost, {seq: 6}},
		"the retry is rejected": {
			lost,
			{seq: 4, result: record.ErrInvalidRecord, want: kerr.InvalidRecord},
			{seq: 6, result: gap, want: outOfOrder},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, f := newHandler(t)
			p := f.topic("orders", 1, nil)[0]
			for _, b := range batches {
				p.appendErr = b.result
				wantCode(t, "the batch", produceSequence(t, h, b.conn, b.epoch, b.seq), b.want)
			}
		})
	}
}

// TestBatchBehindOneThatMissedThePartition: the errors before Append count too.
func TestBatchBehindOneThatMissedThePartition(t *testing.T) {
	h, f := newHandler(t)
	wantCode(t, "before the topic exists", produceSequence(t, h, 0, 0, 0), kerr.UnknownTopicOrPartition)
	p := f.topic("orders", 1, nil)[0]
	p.appendErr = partition.ErrOutOfOrderSequence
	wantCode(t, "the next batch", produceSequence(t, h, 0, 0, 2), kerr.UnknownTopicOrPartition)
}

// produceSequence sends two records of producer 7, and returns the error code.
func produceSequence(t *testing.T, h *Handler, conn uint64, epoch int16, seq int32) int16 {
	batch := batchOf(t, record.None, now(), now())
	record.SetProducer(batch, 7, epoch, seq)
	r, replies := request(t, produceOf("orders", -1, batch)), make(chan kmsg.Response, 1)
	r.ConnNumber = conn
	h.Serve(t.Context(), nil, r, func(resp kmsg.Response) { replies <- resp })
	return (<-replies).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
}
