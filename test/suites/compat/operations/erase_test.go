//go:build long && unix

package operations

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// erase removes a key from each place of a batch, in committed and aborted transactions, and from the end of the log.
func erase(isolation string) func(*scene) {
	return func(s *scene) {
		s.create("NAME", "--partitions 1")
		for _, codec := range []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.Lz4Compression()} {
			cl := s.source.Client(kgo.TransactionalID(s.name), kgo.ManualFlushing(), kgo.ProducerBatchCompression(codec))
			for _, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
				testkit.NoErr(s.t, cl.BeginTransaction())
				others := s.writeBatches(cl, "x", "xa", "axa", "ax")
				testkit.NoErr(s.t, cl.EndTransaction(s.t.Context(), end))
				if end == kgo.TryCommit || isolation == "read_uncommitted" {
					s.owed = append(s.owed, others...)
				}
			}
			cl.Close()
		}
		s.owed = append(s.owed, s.writeBatches(s.source.Client(kgo.ManualFlushing()), "ax", "x")...)

		s.must(s.source, "topic erase NAME --key x --wait")
		consumer := s.start(s.source, "consume", s.name, "isolation.level="+isolation)
		s.catchUp()
		s.write(s.source, s.name, 1, 1) // it lies behind the erased end
		s.finish(consumer)
	}
}

// writeBatches writes a batch for each string of keys. It returns the values whose key is not x.
func (s *scene) writeBatches(cl *kgo.Client, batches ...string) (others []string) {
	for _, keys := range batches {
		for _, key := range keys {
			r := &kgo.Record{Topic: s.name, Key: []byte{byte(key)}, Value: fmt.Appendf(nil, "v%0200d", s.written)}
			s.written++
			cl.Produce(s.t.Context(), r, nil) // the consumer's records show a failure
			if key != 'x' {
				others = append(others, string(r.Value))
			}
		}
		testkit.NoErr(s.t, cl.Flush(s.t.Context()))
	}
	return others
}
