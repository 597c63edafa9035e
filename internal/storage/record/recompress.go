package record

import (
	"encoding/binary"
	"fmt"
	"math"
)

// CodecOf returns the codec that a topic's compression.type asks for; false if the producer's choice stays.
func CodecOf(compressionType string) (c Codec, ok bool) {
	switch compressionType {
	case "uncompressed":
		return None, true
	case "gzip":
		return Gzip, true
	case "snappy":
		return Snappy, true
	case "lz4":
		return Lz4, true
	case "zstd":
		return Zstd, true
	}
	return None, false
}

// Recompress returns the batch b, which Validate has accepted with opt, compressed with c. All other fields stay. If b
// has this codec already, the result is b. Errors: ErrTooLarge, if the new batch is over opt.MaxBytes.
func Recompress(b []byte, c Codec, opt ValidateOptions) ([]byte, error) {
	h, err := Header(b)
	if err != nil || h.Codec() == c {
		return b, err
	}
	buf := getBuffer()
	defer putBuffer(buf)
	body, err := Decompress((*buf)[:0], b[HeaderSize:], h.Codec(), opt.maxDecompressed())
	if err != nil {
		return nil, err
	}
	*buf = body
	out := make([]byte, HeaderSize, HeaderSize+len(body))
	copy(out, b)
	if out, err = Compress(out, body, c); err != nil {
		return nil, err
	}
	limit := opt.MaxBytes
	if limit <= 0 {
		limit = math.MaxInt32
	}
	if len(out) > limit {
		return nil, fmt.Errorf("%w: %d bytes with the compression type %s of the topic, the limit is %d", ErrTooLarge,
			len(out), c, limit)
	}
	binary.BigEndian.PutUint32(out[offBatchLength:], uint32(len(out)-lengthOverhead))
	binary.BigEndian.PutUint16(out[offAttributes:], uint16(h.Attributes()&^attrCodecMask)|uint16(c))
	putCRC(out)
	return out, nil
}
