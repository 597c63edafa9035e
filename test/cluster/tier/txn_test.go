package tier

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// TestNightlyTransactions reads with read_committed while transactions begin in one remote segment and end in another.
// The last stable offset limits remote reads, too.
func TestNightlyTransactions(t *testing.T) {
	harness.Nightly(t)
	t.Parallel()
	s := newScene(t, harness.Options{})
	var want []string
	writer := func(id string) *kgo.Client {
		return s.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.DefaultProduceTopic(topic),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerBatchMaxBytes(segmentBytes/5))
	}
	write := func(cl *kgo.Client, name string, n int, stays bool) {
		var records []*kgo.Record
		for i := range n {
			v := fmt.Sprintf("%s.%d", name, i)
			records = append(records, kgo.StringRecord(fmt.Sprintf("%-*s", recordBytes, v)))
			if stays {
				want = append(want, v)
			}
		}
		testkit.NoErr(t, cl.ProduceSync(t.Context(), records...).FirstErr())
	}
	short, long := writer("short"), writer("long")
	shorts := func(name string) {
		for i := range 10 {
			commit := i%3 > 0
			testkit.NoErr(t, short.BeginTransaction())
			write(short, fmt.Sprint(name, i), 20*i+1, commit)
			testkit.NoErr(t, short.EndTransaction(t.Context(), kgo.TransactionEndTry(commit)))
		}
	}
	check := func(name string, want []string) {
		t.Helper()
		s.Eventually(10*time.Second, "the committed records of "+name, func() error { // markers follow the answer
			got := strings.Fields(s.must("consume", name, "--from-beginning", "--exit-at-end", "--isolation",
				"read_committed"))
			if !slices.Equal(got, want) {
				return fmt.Errorf("%d records, want %d", len(got), len(want))
			}
			return nil
		})
	}
	shorts("first")
	stable := slices.Clone(want)
	testkit.NoErr(t, long.BeginTransaction())
	write(long, "aborted", 5, false)
	shorts("second")
	s.awaitOffloaded(topic)
	check(topic, stable)

	s.must("topic", "clone", topic, "cloned") // the clone aborts the open transaction
	check("cloned", want)

	testkit.NoErr(t, long.EndTransaction(t.Context(), kgo.TryAbort))
	check(topic, want)
	shorts("third") // the marker becomes remote, too
	s.awaitOffloaded(topic)
	s.restartAll()
	check(topic, want)
}
