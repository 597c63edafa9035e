package shard

import (
	"encoding/binary"

	"chronik/internal/base/codec"
)

// An entry of a coordinator's log begins with a header:
//
//	offset  bytes
//	0       1      version, 1
//	1       1      kind
//	2       8      the leader's time in milliseconds, big-endian
//	10             the content of this kind
const (
	EntryVersion = 1
	HeaderBytes  = 10
)

// NewEntry returns the header of an entry. The content is appended to it.
func NewEntry[K ~byte](kind K, nowMs int64) []byte {
	b := make([]byte, 2, 256)
	b[0], b[1] = EntryVersion, byte(kind)
	return binary.BigEndian.AppendUint64(b, uint64(nowMs))
}

// ReadHeader reads the header of an entry. The known kinds are 1 to last. If only a newer release knows the entry, the
// reader's error wraps codec.ErrNewer.
func ReadHeader[K ~byte](r *codec.Reader, last K) (kind K, nowMs int64) {
	r.Version(EntryVersion)
	at := r.Offset()
	switch kind = K(r.U8("kind")); {
	case kind > last:
		r.Fail(at, "kind %d: %w", kind, codec.ErrNewer)
	case kind == 0:
		r.Fail(at, "kind 0")
	}
	return kind, int64(r.U64("time"))
}
