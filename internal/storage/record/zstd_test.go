package record

import (
	"bytes"
	"encoding/binary"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// streamedZstd returns the sample as a batch of a client that compresses a stream, with this window in its frame.
func streamedZstd(t *testing.T, descriptor byte) []byte {
	t.Helper()
	plain := build(t, &Builder{}, sample()...)
	var frame bytes.Buffer
	w, err := zstd.NewWriter(&frame, zstd.WithWindowSize(1<<20), zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(plain[HeaderSize:]); err != nil {
		t.Fatal(err)
	}
	if err := w.Flush(); err != nil { // so the frame does not state the size of its content
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	frame.Bytes()[5] = descriptor
	b := append(plain[:HeaderSize:HeaderSize], frame.Bytes()...)
	b[offAttributes+1] |= byte(Zstd)
	binary.BigEndian.PutUint32(b[offBatchLength:], uint32(len(b)-lengthOverhead))
	return reseal(b)
}

// TestZstdOfTheHighestLevels: with compression.zstd.level 21 or 22, Java's producer states a window of 64 or 128 MiB in
// each batch, however small it is.
func TestZstdOfTheHighestLevels(t *testing.T) {
	const level20, level21, level22 = 0x78, 0x80, 0x88
	for _, descriptor := range []byte{level20, level21, level22} {
		sent := streamedZstd(t, descriptor)
		stored := bytes.Clone(sent)
		if _, err := Validate(stored, ValidateOptions{}); err != nil {
			t.Fatalf("window %#x: %v", descriptor, err)
		}
		if !bytes.Equal(stored, streamedZstd(t, level20)) {
			t.Errorf("window %#x: the stored batch is not that of level 20, which all releases read", descriptor)
		}
		checkRecords(t, collect(t, stored), sample(), 0)
		checkRecords(t, collect(t, sent), sample(), 0) // a mirror stores it as it is
		if !bytes.Equal(sent, streamedZstd(t, descriptor)) {
			t.Errorf("window %#x: reading has changed the batch", descriptor)
		}
	}
}
