//go:build long

package latency

import (
	"encoding/binary"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
)

// attempt is one transmission of a batch, as the proxy has seen it. Only the wire shows which records shared a batch,
// and it does so in the same way for all libraries.
type attempt struct {
	node       int
	partition  int32
	producerID int64
	epoch      int16
	sequence   int32
	numbers    []int
	bytes      int
	sent       time.Time // when the request reached the node

	answered time.Time // when the response reached the client; zero if it never did
	code     int16
	offset   int64
}

func (a *attempt) String() string {
	const clock = "15:04:05.000"
	text := fmt.Sprintf("%s node %d partition %d: producer %d epoch %d sequence %d, records %d to %d: ",
		a.sent.Format(clock), a.node, a.partition, a.producerID, a.epoch, a.sequence,
		a.numbers[0], a.numbers[len(a.numbers)-1])
	switch {
	case a.answered.IsZero():
		return text + "no response"
	case a.code != 0:
		return text + kerr.TypedErrorForCode(a.code).Message + " at " + a.answered.Format(clock)
	}
	return text + fmt.Sprintf("offset %d at %s", a.offset, a.answered.Format(clock))
}

// tap decodes one connection between a client and a node, and notes in the streams what it sees.
type tap struct {
	node    int
	streams *streams

	mu                  sync.Mutex
	requests, responses []byte                   // the beginning of the next frame
	inFlight            map[int32]produceRequest // by correlation id
}

type produceRequest struct {
	topic    string
	version  int16
	attempts map[int32]*attempt // by partition; a producer has only one topic
}

// watch is a harness.Watcher.
func (t *tap) watch(toNode bool, b []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	buffer, decode := &t.responses, t.decodeResponse
	if toNode {
		buffer, decode = &t.requests, t.decodeRequest
	}

	*buffer = append(*buffer, b...)
	for len(*buffer) >= 4 {
		end := 4 + int(binary.BigEndian.Uint32(*buffer))
		if len(*buffer) < end {
			return
		}
		decode((*buffer)[4:end])
		*buffer = (*buffer)[end:]
	}
}

func (t *tap) decodeRequest(frame []byte) {
	key, version := kmsg.Key(binary.BigEndian.Uint16(frame)), int16(binary.BigEndian.Uint16(frame[2:]))
	if key != kmsg.Fetch && key != kmsg.Produce {
		return
	}
	correlationID, bodyAt := int32(binary.BigEndian.Uint32(frame[4:])), 10+int(binary.BigEndian.Uint16(frame[8:]))
	clientID := string(frame[10:bodyAt])

	if key == kmsg.Fetch {
		if topic, ok := strings.CutSuffix(clientID, consumerSuffix); ok && t.node == follower {
			t.streams.update(topic, func(s *stream) { s.followerFetches++ })
		}
		return
	}

	req := kmsg.ProduceRequest{Version: version}
	if req.IsFlexible() {
		bodyAt++ // the header has no tagged fields
	}
	mustDecode(req.ReadFrom(frame[bodyAt:]))
	pending := produceRequest{topic: clientID, version: version, attempts: map[int32]*attempt{}}
	for _, topic := range req.Topics {
		for _, p := range topic.Partitions {
			if p.Records == nil {
				continue // franz-go has failed the batch after it had put it into the request
			}
			a := t.decodeBatch(p.Partition, p.Records)
			pending.attempts[p.Partition] = a
			t.streams.update(clientID, func(s *stream) { s.attempts = append(s.attempts, a) })
		}
	}
	t.inFlight[correlationID] = pending
}

func (t *tap) decodeBatch(partition int32, b []byte) *attempt {
	var batch kmsg.RecordBatch
	mustDecode(batch.ReadFrom(b))
	a := &attempt{
		node: t.node, partition: partition, bytes: len(b), sent: time.Now(),
		producerID: batch.ProducerID, epoch: batch.ProducerEpoch, sequence: batch.FirstSequence,
	}

	records := batch.Records
	if codec := kgo.CompressionCodecType(batch.Attributes & 7); codec != kgo.CodecNone {
		records = testkit.Must(kgo.DefaultDecompressor().Decompress(records, codec))
	}
	for range batch.NumRecords {
		var r kmsg.Record
		mustDecode(r.ReadFrom(records))
		a.numbers = append(a.numbers, numberOf(r.Value))
		length, prefix := binary.Varint(records)
		records = records[prefix+int(length):]
	}
	return a
}

func (t *tap) decodeResponse(frame []byte) {
	correlationID, body := int32(binary.BigEndian.Uint32(frame)), frame[4:]
	req, ok := t.inFlight[correlationID]
	if !ok {
		return
	}
	delete(t.inFlight, correlationID)

	resp := kmsg.ProduceResponse{Version: req.version}
	if resp.IsFlexible() {
		body = body[1:] // the header has no tagged fields
	}
	mustDecode(resp.ReadFrom(body))
	t.streams.update(req.topic, func(*stream) {
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				if a := req.attempts[p.Partition]; a != nil {
					a.answered, a.code, a.offset = time.Now(), p.ErrorCode, p.BaseOffset
				}
			}
		}
	})
}

// mustDecode ends the process, because no verdict holds if the tap misreads the wire.
func mustDecode(err error) {
	if err != nil {
		panic(fmt.Sprint("the tap cannot decode a frame: ", err))
	}
}
