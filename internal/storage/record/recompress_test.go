package record

import (
	"bytes"
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"reflect"
	"testing"
)

// TestRecompress: a topic's compression.type changes the codec of a batch, and nothing else.
func TestRecompress(t *testing.T) {
	names := map[string]Codec{"uncompressed": None, "gzip": Gzip, "snappy": Snappy, "lz4": Lz4, "zstd": Zstd}
	for from := None; from <= Zstd; from++ {
		b := Builder{Codec: from, Transactional: true}
		b.SetProducer(7, 3, 11)
		for i := range 20 {
			b.Append(Record{
				Timestamp: int64(1000 - i),
				Key:       []byte{byte(i)},
				Value:     make([]byte, 100),
				Headers:   []HeaderField{{Key: "h"}},
			})
		}
		in, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		before, _ := Header(bytes.Clone(in))
		for name, codec := range names {
			c, ok := CodecOf(name)
			if !ok || c != codec {
				t.Fatalf("%s is %s, %v", name, c, ok)
			}
			out, err := Recompress(in, c, ValidateOptions{})
			if err != nil {
				t.Fatal(err)
			}
			after, err := Validate(out, ValidateOptions{})
			if err != nil || after.Codec() != c {
				t.Fatalf("%s to %s: %s, %v", from, c, after.Codec(), err)
			}
			if !reflect.DeepEqual(keptRecords(t, after), keptRecords(t, before)) {
				t.Errorf("%s to %s: other records", from, c)
			}
			if !bytes.Equal(out[offLastOffsetDelta:HeaderSize], in[offLastOffsetDelta:HeaderSize]) ||
				!after.IsTransactional() {
				t.Errorf("%s to %s: another header", from, c)
			}
		}
	}
	if _, ok := CodecOf("producer"); ok {
		t.Error("the producer's choice does not stay")
	}
}

func TestRecompressTooLarge(t *testing.T) {
	b := Builder{Codec: Gzip}
	b.Append(Record{Value: make([]byte, 10_000)})
	in, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Recompress(in, None, ValidateOptions{MaxBytes: 5000}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("over the limit: %v", err)
	}
	if out, err := Recompress(in, Gzip, ValidateOptions{MaxBytes: 5}); err != nil || &out[0] != &in[0] {
		t.Errorf("the same codec: %v", err)
	}
}

// TestZstdWithoutRepetitions: hexadecimal digits become smaller, although no part of them comes twice. Otherwise,
// compaction would write batches that are larger than those of the producer.
func TestZstdWithoutRepetitions(t *testing.T) {
	raw := make([]byte, 32<<10)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(raw)
	digits := []byte(hex.EncodeToString(raw))
	out, err := Compress(nil, digits, Zstd)
	if err != nil {
		t.Fatal(err)
	}
	if len(out) > len(digits)*6/10 {
		t.Errorf("%d bytes became %d", len(digits), len(out))
	}
}
