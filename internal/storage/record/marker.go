package record

import (
	"encoding/binary"
	"errors"
)

// Marker is the end of a transaction in a partition. It is stored as a control batch with one record:
//
//	key    version 2 (0), type 2 (0 abort, 1 commit)
//	value  version 2 (0), coordinator epoch 4
//	header "first": offset 8
//
// Key and value are Kafka's. Clients ignore the header. From it, the index of aborted transactions is built again.
type Marker struct {
	ProducerID  int64
	Epoch       int16
	Commit      bool  // false: the transaction is aborted
	Coordinator int32 // the term of the coordinator's leader
	First       int64 // the offset of the transaction's first record in the partition
	Timestamp   int64 // ms since 1970
}

const firstHeader = "first"

// EndMarker returns the control batch of m.
func EndMarker(m Marker) []byte {
	be := binary.BigEndian
	outcome := uint16(0)
	if m.Commit {
		outcome = 1
	}
	b := Builder{Transactional: true, Control: true}
	b.SetProducer(m.ProducerID, m.Epoch, NoSequence)
	b.Append(Record{
		Timestamp: m.Timestamp,
		Key:       be.AppendUint16(make([]byte, 2), outcome),
		Value:     be.AppendUint32(make([]byte, 2), uint32(m.Coordinator)),
		Headers:   []HeaderField{{Key: firstHeader, Value: be.AppendUint64(nil, uint64(m.First))}},
	})
	out, err := b.Build()
	if err != nil {
		panic(err) // one small record is always possible
	}
	return out
}

var errNoMarker = errors.New("no marker")

// Marker returns the marker in a control batch that Chronik has written; false if the batch is anything else.
func (b Batch) Marker() (Marker, bool) {
	m, ok := b.ForeignMarker()
	if !ok || m.First < 0 {
		return Marker{}, false
	}
	return m, true
}

// ForeignMarker is Marker for a batch of any cluster. First is -1 if the marker lacks it, as those of Kafka do.
func (b Batch) ForeignMarker() (m Marker, ok bool) {
	if !b.IsControl() || b.NumRecords() != 1 {
		return m, false
	}
	err := b.ForEach(func(r Record) error {
		if len(r.Key) != 4 || len(r.Value) != 6 {
			return errNoMarker
		}
		outcome := be32(r.Key, 0) // with the version, which is 0
		if (outcome != 0 && outcome != 1) || be16(r.Value, 0) != 0 {
			return errNoMarker
		}
		m = Marker{
			ProducerID: b.ProducerID(), Epoch: b.ProducerEpoch(), Commit: outcome == 1, Coordinator: be32(r.Value, 2),
			First: -1, Timestamp: r.Timestamp,
		}
		if len(r.Headers) == 1 && r.Headers[0].Key == firstHeader && len(r.Headers[0].Value) == 8 {
			m.First = be64(r.Headers[0].Value, 0)
		}
		return nil
	})
	return m, err == nil
}
