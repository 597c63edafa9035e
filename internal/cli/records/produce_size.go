package records

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/client/records"
	"chronik/internal/storage/record"
)

// franz-go limits a batch before compression, and a topic limits it afterwards. So a record that exceeds the topic's
// limit before compression is checked here, and goes alone through a client whose own limit is out of the way.

// Upper bounds for the bytes that framing adds. franz-go counts the length prefix of a batch, too.
const (
	batchOverhead  = record.HeaderSize + 5
	recordOverhead = 36
	headerOverhead = 10
)

// maxWireSize returns an upper bound for the uncompressed bytes of a record in a batch.
func maxWireSize(rec *kgo.Record) int {
	size := recordOverhead + len(rec.Key) + len(rec.Value)
	for _, h := range rec.Headers {
		size += headerOverhead + len(h.Key) + len(h.Value)
	}
	return size
}

// codecsOf returns the codecs with which a large record may be sent. The first is that of all other records. Without
// --compression, only a copy falls back to compression, because its original may have needed it.
func codecsOf(name string, chosen, isCopy bool) []record.Codec {
	if codec, ok := record.CodecOf(name); ok {
		return []record.Codec{codec}
	}
	if isCopy && !chosen {
		return records.FallbackCodecs
	}
	return []record.Codec{record.None}
}

func compresses(codecs []record.Codec) bool {
	return slices.ContainsFunc(codecs, func(c record.Codec) bool { return c != record.None })
}

// sizeHint returns the advice on a record that is too large.
func (p *producing) sizeHint() string {
	advice := fmt.Sprintf("'chronik topic alter %s --config max.message.bytes=N' allows more", p.topic)
	if p.to.limitAssumed {
		advice = "the limit is assumed, because reading the topic's own needs the operation DescribeConfigs"
	}
	if !slices.Contains(p.codecs, record.Zstd) {
		advice += "; the limit counts compressed bytes, so --compression zstd may help"
	}
	return advice
}

// isLarge reports whether a record may exceed the topic's limit before compression.
func (p *producing) isLarge(rec *kgo.Record) bool {
	return p.to.limit.Known && batchOverhead+maxWireSize(rec) > p.to.limit.MaxBytes
}

// codecFor returns the codec with which a large record fits the topic.
func (p *producing) codecFor(n int64, rec *kgo.Record) (fits record.Codec, _ error) {
	var b record.Builder
	b.Append(records.Plain(rec))
	err := p.to.limit.Fit(&b, p.codecs, func(codec record.Codec, _ []byte) error {
		fits = codec
		return nil
	})
	if err != nil {
		return fits, hint.With(fmt.Errorf("line %d: %w", n, err), p.sizeHint())
	}
	return fits, nil
}

// sendLarge sends a record in a batch of its own. It waits before and after that, to keep the order of the records.
func (p *producing) sendLarge(ctx context.Context, n int64, rec *kgo.Record, codec record.Codec) error {
	cl, err := p.largeClient()
	if err != nil {
		return err
	}
	if err := p.cl.Flush(ctx); err != nil || p.failure.Load() != nil {
		return err
	}

	p.compressor.use(codec, record.CompressTightly)
	defer p.compressor.use(p.codecs[0], record.Compress)
	p.produce(ctx, cl, n, rec)
	p.unflushed = 0
	return cl.Flush(ctx)
}

// boundBatches keeps the batches of the client for large records within the topic's limit, if it sends all records.
func (p *producing) boundBatches(ctx context.Context, rec *kgo.Record) error {
	size := maxWireSize(rec)
	if p.unflushed += size; !p.oneClient || batchOverhead+p.unflushed <= p.to.limit.MaxBytes {
		return nil
	}
	p.unflushed = size
	return p.cl.Flush(ctx)
}

// largeOptions returns the options of the client for large records.
func (p *producing) largeOptions() []kgo.Opt {
	const largest = record.DefaultMaxDecompressed + batchOverhead
	p.compressor.use(p.codecs[0], record.Compress)
	return []kgo.Opt{kgo.ProducerBatchMaxBytes(largest), kgo.MaxBufferedBytes(largest), kgo.WithCompressor(&p.compressor)}
}

// switchableCompressor lets a large record be compressed exactly as in the check of its size. It is switched only
// while no batch waits.
type switchableCompressor struct{ current atomic.Pointer[compression] }

type compression struct {
	codec    record.Codec
	compress func(dst, src []byte, c record.Codec) ([]byte, error)
}

func (c *switchableCompressor) use(codec record.Codec, compress func(_, _ []byte, _ record.Codec) ([]byte, error)) {
	c.current.Store(&compression{codec, compress})
}

// Compress implements kgo.Compressor.
func (c *switchableCompressor) Compress(dst *bytes.Buffer, src []byte, _ ...kgo.CompressFlag,
) ([]byte, kgo.CompressionCodecType) {
	with := c.current.Load()
	if with.codec == record.None {
		return src, kgo.CodecNone
	}
	out, err := with.compress(dst.AvailableBuffer(), src, with.codec)
	if err != nil {
		return nil, kgo.CodecError
	}
	return out, kgo.CompressionCodecType(with.codec)
}
