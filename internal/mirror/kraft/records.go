package kraft

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"chronik/internal/base/codec"
	"chronik/internal/security/sasl"
	"chronik/internal/storage/record"
)

// The types of the metadata records that matter here.
const (
	setCredential    = 11
	removeCredential = 22
	beginTransaction = 23
	endTransaction   = 24
	abortTransaction = 25
)

var (
	errRecord  = errors.New("not a record of Kafka's metadata")
	mechanisms = map[uint8]string{1: sasl.ScramSHA256, 2: sasl.ScramSHA512}
)

// metadata is the state after some records.
type metadata struct {
	Credentials
	records int
	// pending has the changes of an open transaction. They count only from its end on.
	pending []change
	open    bool
}

// change sets the verifier of a user and a mechanism. nil removes it.
type change struct {
	user, mechanism string
	verifier        *sasl.Verifier
}

func newMetadata() *metadata {
	return &metadata{Credentials: Credentials{Users: map[string]map[string]sasl.Verifier{}}}
}

// applyBatch applies the records of a batch from an offset on.
func (m *metadata) applyBatch(b record.Batch, from int64) error {
	if at := time.UnixMilli(b.MaxTimestamp()); at.After(m.AsOf) {
		m.AsOf = at
	}
	if b.IsControl() {
		return nil
	}
	return b.ForEachPlain(func(r record.Record) error {
		if r.Offset < from {
			return nil
		}
		return m.decodeRecord(r.Value)
	})
}

// decodeRecord applies a record. It begins with three varints: the version of this frame, the type and its version.
func (m *metadata) decodeRecord(value []byte) error {
	r := codec.NewReader(value, errRecord)
	frame, kind, version := r.Uvarint("frame"), r.Uvarint("type"), r.Uvarint("version")
	if r.Failed() || frame != 1 {
		return errRecord
	}
	m.records++
	switch kind {
	case beginTransaction, abortTransaction:
		m.pending, m.open = nil, kind == beginTransaction
	case endTransaction:
		m.open = false
	case setCredential, removeCredential:
		if version != 0 {
			return fmt.Errorf("a SCRAM credential has the version %d, and Chronik knows only 0", version)
		}
		m.pending = append(m.pending, decodeChange(&r, kind))
	}
	if !m.open {
		m.commit()
	}
	return r.Err()
}

// decodeChange leaves the tagged fields at the end unread.
func decodeChange(r *codec.Reader, kind uint64) change {
	compact := func(field string) []byte { return bytes.Clone(r.Bytes(r.Uvarint(field)-1, field)) }
	c := change{user: string(compact("name"))}
	at, number := r.Offset(), r.U8("mechanism")
	c.mechanism = mechanisms[number]
	if c.mechanism == "" {
		r.Fail(at, "the SCRAM mechanism %d is unknown", number)
	}
	if kind == setCredential {
		c.verifier = &sasl.Verifier{
			Salt: compact("salt"), StoredKey: compact("stored key"), ServerKey: compact("server key"),
			Iterations: int(r.U32("iterations")),
		}
	}
	return c
}

func (m *metadata) commit() {
	for _, c := range m.pending {
		switch {
		case c.verifier == nil:
			delete(m.Users[c.user], c.mechanism)
			if len(m.Users[c.user]) == 0 {
				delete(m.Users, c.user)
			}
		case m.Users[c.user] == nil:
			m.Users[c.user] = map[string]sasl.Verifier{c.mechanism: *c.verifier}
		default:
			m.Users[c.user][c.mechanism] = *c.verifier
		}
	}
	m.pending = nil
}
