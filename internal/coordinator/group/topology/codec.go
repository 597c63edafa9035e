package topology

import (
	"encoding/binary"

	"chronik/internal/base/codec"
)

// The encoding of a Topology is in docs/internals/formats/group.md. The entry or checkpoint around it has the version.

// Append appends the encoding of a topology. Equal topologies have equal bytes.
func (t *Topology) Append(b []byte) []byte {
	return appendList(appendNumber(b, t.Epoch), t.Subtopologies, func(b []byte, s Subtopology) []byte {
		b = appendList(codec.AppendBytes(b, s.ID), s.Sources, codec.AppendBytes)
		b = appendList(b, s.Sinks, codec.AppendBytes)
		b = appendList(appendList(b, s.Repartitions, appendInternal), s.Changelogs, appendInternal)
		return appendList(b, s.Copartitions, func(b []byte, c Copartition) []byte {
			return appendList(appendList(b, c.Sources, appendNumber), c.Repartitions, appendNumber)
		})
	})
}

func appendInternal(b []byte, topic Internal) []byte {
	b = appendNumber(appendNumber(codec.AppendBytes(b, topic.Name), topic.Partitions), topic.Replication)
	return appendList(b, topic.Configs, func(b []byte, c Config) []byte {
		return codec.AppendBytes(codec.AppendBytes(b, c.Key), c.Value)
	})
}

func appendNumber[T int16 | int32](b []byte, n T) []byte { return binary.AppendVarint(b, int64(n)) }

func appendList[T any](b []byte, list []T, element func([]byte, T) []byte) []byte {
	b = binary.AppendUvarint(b, uint64(len(list)))
	for _, e := range list {
		b = element(b, e)
	}
	return b
}

// Decode reads the encoding of a topology, and checks it. The reader has the error.
func Decode(r *codec.Reader) *Topology {
	at := r.Offset()
	t := &Topology{Epoch: readNumber[int32](r), Subtopologies: readList(r, readSubtopology)}
	if err := t.check(); err != nil {
		r.Fail(at, "%w", err)
	}
	return t
}

func readSubtopology(r *codec.Reader) Subtopology {
	return Subtopology{
		ID: readString(r), Sources: readList(r, readString), Sinks: readList(r, readString),
		Repartitions: readList(r, readInternal), Changelogs: readList(r, readInternal),
		Copartitions: readList(r, func(r *codec.Reader) Copartition {
			return Copartition{readList(r, readNumber[int16]), readList(r, readNumber[int16])}
		}),
	}
}

func readInternal(r *codec.Reader) Internal {
	return Internal{
		Name: readString(r), Partitions: readNumber[int32](r), Replication: readNumber[int16](r),
		Configs: readList(r, func(r *codec.Reader) Config { return Config{readString(r), readString(r)} }),
	}
}

func readString(r *codec.Reader) string {
	return string(r.BytesUvarint(MaxBytes, "text of a topology"))
}

func readNumber[T int16 | int32](r *codec.Reader) T {
	at := r.Offset()
	n := r.Varint("number of a topology")
	if int64(T(n)) != n {
		r.Fail(at, "the number %d of a topology is out of range", n)
	}
	return T(n)
}

func readList[T any](r *codec.Reader, element func(*codec.Reader) T) (list []T) {
	for n := r.CountUvarint(1, "parts of a topology"); n > 0 && !r.Failed(); n-- {
		list = append(list, element(r))
	}
	return list
}
