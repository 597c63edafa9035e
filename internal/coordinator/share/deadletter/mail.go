package deadletter

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"chronik/internal/base/api"
	"chronik/internal/base/bytepool"
	"chronik/internal/base/hint"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// schemaIDHeaders are the headers in which a serializer can put the schema id of the key and of the value. A copy
// cannot be decoded without them, so they are a part of it. They follow the other headers.
var schemaIDHeaders = [...]string{"__key_schema_id", "__value_schema_id"}

// The values of api.DeadLetterHeaderOmitted.
const (
	tooLarge = "too large" // for the dead-letter topic
	removed  = "removed"   // by retention or compaction
)

// messages has Kafka's values of api.DeadLetterHeaderMessage.
var messages = map[sharestate.AckType]string{
	sharestate.Reject:    "Offset rejected by client.",
	sharestate.Exhausted: "Offset delivery count exceeded the threshold.",
}

const (
	readBytes = 256 << 10
	// sendBytes is the size from which dead-letter records are sent, and headerBytes about that of their headers
	// without the names.
	sendBytes, headerBytes = 512 << 10, 256
	// maxBatch is the size of the largest batch, which fits into a message between nodes.
	maxBatch = 32 << 20
)

// mail makes the dead-letter records of one job, and sends them in the order of their offsets.
type mail struct {
	w      *Writer
	job    *Job
	source metadata.TopicID
	target *metadata.Partition
	rules  topicconfig.Values // of the target

	rest   []sharestate.Run // the records that have no dead-letter record yet
	unsent []deadLetter
	size   int // of unsent
}

type deadLetter struct {
	of         sharestate.Run // First is the offset
	key, value []byte
	schemaIDs  []record.HeaderField
	omitted    string
}

// copyOf returns the content of a dead-letter record with the copy of a record. It keeps no memory of r.
func copyOf(r record.Record) deadLetter {
	l := deadLetter{key: bytes.Clone(r.Key), value: bytes.Clone(r.Value)}
	for _, h := range r.Headers {
		if i := slices.Index(schemaIDHeaders[:], h.Key); i >= 0 {
			l.schemaIDs = append(l.schemaIDs, record.HeaderField{Key: schemaIDHeaders[i], Value: bytes.Clone(h.Value)})
		}
	}
	return l
}

func (l *deadLetter) hasCopy() bool { return l.key != nil || l.value != nil || l.schemaIDs != nil }

func (l *deadLetter) copySize() int {
	size := len(l.key) + len(l.value)
	for _, h := range l.schemaIDs {
		size += len(h.Key) + len(h.Value)
	}
	return size
}

func (m *mail) write(ctx context.Context, copies bool) error {
	m.rest = slices.Clone(m.job.DeadLetters)
	for copies && len(m.rest) > 0 {
		if err := m.copySome(ctx); err != nil {
			return err
		}
	}
	if err := m.addBelow(ctx, math.MaxInt64, deadLetter{}); err != nil {
		return err
	}
	return m.flush(ctx)
}

// copySome reads the log once, and adds the dead-letter records of all records that it has passed.
func (m *mail) copySome(ctx context.Context) error {
	from, gone := m.rest[0].First, deadLetter{omitted: removed}
	if from >= m.job.Replica.HighWatermark() { // this node is not the leader, or a recovery has lost the record
		if err := m.job.Replica.ReadIndex(ctx); err != nil {
			return err
		}
		if from >= m.job.Replica.HighWatermark() {
			return m.addBelow(ctx, math.MaxInt64, gone)
		}
	}
	res, err := m.job.Replica.Read(from, readBytes)
	defer bytepool.Put(res.Buffer)
	switch {
	case errors.Is(err, partition.ErrOffsetOutOfRange) && from < res.LogStartOffset:
		return m.addBelow(ctx, res.LogStartOffset, gone)
	case err != nil:
		advice := "repair this, or set errors.deadletterqueue.copy.record.enable=false for the group"
		if errors.Is(err, partition.ErrMissing) {
			advice = "wait until the backfill has ended, or a complete replica leads"
		}
		return cmp.Or(m.flush(ctx), hint.With(fmt.Errorf("their records cannot be read: %w", err), advice))
	case len(res.Data) == 0:
		return m.addBelow(ctx, res.HighWatermark, gone)
	}
	for b := range res.All() {
		if len(m.rest) == 0 || b.NextOffset() <= m.rest[0].First {
			continue
		}
		err := b.ForEach(func(r record.Record) error {
			if err := m.addBelow(ctx, r.Offset, gone); err != nil {
				return err
			}
			if len(m.rest) == 0 || m.rest[0].First != r.Offset {
				return nil
			}
			return m.addBelow(ctx, r.Offset+1, copyOf(r))
		})
		if err == nil {
			err = m.addBelow(ctx, b.NextOffset(), gone)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// addBelow adds a dead-letter record with this content for each record below end that has none yet.
func (m *mail) addBelow(ctx context.Context, end int64, content deadLetter) error {
	for len(m.rest) > 0 && m.rest[0].First < end {
		next := &m.rest[0]
		content.of = *next
		m.unsent = append(m.unsent, content)
		next.First++
		if next.First == next.End {
			m.rest = m.rest[1:]
		}
		m.size += headerBytes + len(m.job.Group) + content.copySize()
		if m.size < sendBytes {
			continue
		}
		if err := m.flush(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (m *mail) flush(ctx context.Context) error {
	deadLetters := m.unsent
	m.unsent, m.size = nil, 0
	if len(deadLetters) == 0 {
		return nil
	}
	return m.send(ctx, deadLetters)
}

// send writes dead-letter records in batches that fit into the topic. A dead-letter record that is too large loses its
// copy.
func (m *mail) send(ctx context.Context, deadLetters []deadLetter) error {
	batch, fits, err := m.encode(deadLetters)
	first, half := &deadLetters[0], len(deadLetters)/2
	switch {
	case err != nil:
		return err
	case fits:
	case half > 0:
		if err := m.send(ctx, deadLetters[:half]); err != nil {
			return err
		}
		return m.send(ctx, deadLetters[half:])
	case first.hasCopy():
		*first = deadLetter{of: first.of, omitted: tooLarge}
		return m.send(ctx, deadLetters)
	}
	reply := methodAppend.AskLeader(ctx, m.w.opt.Self, m.target.RaftGroup, appendRequest{m.target.RaftGroup, batch})
	if reply.Err != nil {
		return hint.With(fmt.Errorf("%s does not take them: %w", m.target.Name(), reply.Err),
			"repair this topic, or set another errors.deadletterqueue.topic.name for the group")
	}
	m.w.sent(m.job.Group, m.target.Topic, deadLetters)
	return m.job.Done(deadLetters[len(deadLetters)-1].of.First + 1)
}

// encode returns dead-letter records as a batch that the topic's leader stores with this size. fits is false if it is
// too large.
func (m *mail) encode(deadLetters []deadLetter) (batch []byte, fits bool, err error) {
	codecs := []record.Codec{record.None}
	if codec, ok := record.CodecOf(m.rules.Compression); ok {
		codecs[0] = codec // the leader would recompress any other
	} else if len(deadLetters) == 1 {
		// The job may have fitted into its own topic only with compression. All clients read gzip, so it is first.
		codecs = append(codecs, record.Gzip, record.Zstd)
	}

	for _, codec := range codecs {
		b := m.builderOf(deadLetters, codec)
		if batch, err = b.Build(); err != nil {
			return nil, false, err
		}
		if len(batch) <= min(m.rules.MaxMessageBytes, maxBatch) && b.Size() <= record.DefaultMaxDecompressed {
			return batch, true, nil
		}
	}
	return batch, false, nil
}

func (m *mail) builderOf(deadLetters []deadLetter, codec record.Codec) *record.Builder {
	b := &record.Builder{Codec: codec}
	r := record.Record{Timestamp: m.w.opt.Wall().UnixMilli()}
	add := func(key, value string) {
		r.Headers = append(r.Headers, record.HeaderField{Key: key, Value: []byte(value)})
	}
	for _, l := range deadLetters {
		reason, deliveries := l.of.DeadLetter()
		r.Key, r.Value, r.Headers = l.key, l.value, r.Headers[:0]
		add(api.DeadLetterHeaderTopic, m.job.Of.Topic)
		add(api.DeadLetterHeaderPartition, strconv.Itoa(int(m.job.Of.Partition)))
		add(api.DeadLetterHeaderOffset, strconv.FormatInt(l.of.First, 10))
		add(api.DeadLetterHeaderGroup, m.job.Group)
		add(api.DeadLetterHeaderDeliveryCount, strconv.Itoa(int(deliveries)))
		add(api.DeadLetterHeaderMessage, messages[reason])
		if l.omitted != "" {
			add(api.DeadLetterHeaderOmitted, l.omitted)
		}
		add(api.DeadLetterHeaderTopicID, hex.EncodeToString(m.source[:]))
		r.Headers = append(r.Headers, l.schemaIDs...)
		b.Append(r)
	}
	return b
}
