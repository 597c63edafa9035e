//go:build integration

package cli

import (
	"bytes"
	"crypto/rand"
	"fmt"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/storage/record"
)

// noise returns text that no codec can shrink by half.
func noise(size int) string {
	var b strings.Builder
	for b.Len() < size {
		b.WriteString(rand.Text())
	}
	return b.String()[:size]
}

// defaultZstd compresses like the producers of Java and librdkafka. The window of franz-go is smaller.
type defaultZstd struct{}

func (defaultZstd) Compress(_ *bytes.Buffer, src []byte, _ ...kgo.CompressFlag) ([]byte, kgo.CompressionCodecType) {
	return testkit.Must(zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))).EncodeAll(src, nil), kgo.CodecZstd
}

// withCompressedRecords returns an operator whose topic docs has three records. Those at the offsets 1 and 2 fit only
// with compression. The repetitions of the last one are too far apart for gzip.
func withCompressedRecords(t *testing.T) *operator {
	t.Helper()
	o := newOperator(t)
	o.transcript.Masks = []testkit.Mask{testkit.MaskPattern(`\d+ bytes`, "<n> bytes")} // the noise is random
	o.createLimited("docs", 50_000)
	cl := o.client(kgo.WithCompressor(defaultZstd{}))
	for _, value := range []string{"first", strings.Repeat("in stock ", 20_000), strings.Repeat(noise(40_000), 4)} {
		if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "docs", Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	return o
}

func (o *operator) createLimited(topic string, maxBytes int, flags ...string) {
	o.t.Helper()
	o.shows(fmt.Sprintf("topic create %s --partitions 1 --config max.message.bytes=%d %s", topic, maxBytes,
		strings.Join(flags, " ")))
}

// wantSizes compares the sizes of the values of a topic.
func (o *operator) wantSizes(topic, want string) {
	o.t.Helper()
	out := o.shows("consume " + topic + " --from-beginning --exit-at-end --isolation read_committed --format %V")
	if got := strings.Join(strings.Fields(out), " "); got != want {
		o.t.Errorf("the values of %s have the sizes %.200s, want %.200s", topic, got, want)
	}
}

func TestSkipAndSendAgainCompress(t *testing.T) {
	o := withCompressedRecords(t)
	o.createLimited("failed", 50_000)
	o.createLimited("tiny", 0)
	o.createLimited("plain", 50_000, "--config compression.type=uncompressed")
	o.shows("group reset g --topic docs --create --to 1")

	const skip = "group skip g --topic docs --partition 0 --offset "
	o.refuses(skip + "1 --copy-to tiny --dry-run")
	o.refuses(skip + "1 --copy-to plain --dry-run")
	o.says(skip + "1 --copy-to failed")
	o.says(skip + "2 --copy-to failed")
	o.wantSizes("failed", "180000 160000")

	const again = "/v1/topics/docs/records/again?partition=0&offset=2"
	for query, want := range map[string]int{
		"": http.StatusOK, "&to=tiny": http.StatusBadRequest, "&to=tiny&dry_run=true": http.StatusBadRequest,
	} {
		if status := o.post(again+query, new(adminapi.Sent)); status != want {
			t.Errorf("send again with %q: status %d, want %d", query, status, want)
		}
	}
	o.wantSizes("docs", "5 180000 160000 160000")
}

// TestCopyOfARecordAtTheLimit: the copy must be compressed at least as well as a producer's default does it.
func TestCopyOfARecordAtTheLimit(t *testing.T) {
	o := newOperator(t)
	words := noise(40 * 3000)
	random := mathrand.New(mathrand.NewPCG(1, 2))
	var value []byte
	for range 20_000 {
		at := 40 * random.IntN(3000)
		value = append(value, words[at:at+40]...)
	}

	// A few bytes of framing change the compressed size by several percent, so the limit comes from the whole record.
	var b record.Builder
	b.Append(records.Plain(&kgo.Record{Value: value}))
	original, _ := defaultZstd{}.Compress(nil, testkit.Must(b.Build())[record.HeaderSize:])
	o.createLimited("docs", record.HeaderSize+len(original))
	cl := o.client(kgo.WithCompressor(defaultZstd{}))
	testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "docs", Value: value}).FirstErr())

	const again = "/v1/topics/docs/records/again?partition=0&offset=0"
	if status := o.post(again, new(adminapi.Sent)); status != http.StatusOK {
		t.Errorf("send again: status %d", status)
	}
	if out, code := o.run("produce docs --compression zstd", string(value)); code != 0 {
		t.Error(out)
	}
}

// TestUncheckedSizeIsNamed: a user who may not read the limit still gets the copy, and the dry run says what it omits.
func TestUncheckedSizeIsNamed(t *testing.T) {
	o := newOperator(t)
	cl := o.client(kgo.ProducerBatchMaxBytes(4<<20), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	large := &kgo.Record{Topic: "orders", Partition: 1, Value: bytes.Repeat([]byte("x"), 2<<20)}
	if err := cl.ProduceSync(t.Context(), large).FirstErr(); err != nil {
		t.Fatal(err)
	}
	o.shows("group reset g --topic orders --create --to earliest")
	allow := o.withACLs()
	allow("read --topic orders --group g")
	allow("write --topic orders")

	const skip = "group skip g --topic orders --partition 1 --offset 0 --copy-to orders"
	o.says(skip + " --dry-run")
	anyPartition := testkit.MaskPattern(`\d of orders-\d\n`, "<n> of orders-<n>\n") // the copy has no key
	o.golden(skip, o.shows(skip), anyPartition)
}

func TestProduceCompressesLargeRecords(t *testing.T) {
	o := withCompressedRecords(t)

	// Together, the small records exceed the limit, so they need several batches.
	small := strings.Repeat(`{"value":"`+noise(30_000)+`"}`+"\n", 3)
	input := small + o.shows("consume docs --from-beginning --exit-at-end --json") + small
	const sizes = "30000 30000 30000 5 180000 160000 30000 30000 30000"
	for i, flags := range []string{"", "--compression zstd", "--transactional-id t", "--acks 1"} {
		topic := fmt.Sprint("copy", i)
		o.createLimited(topic, 50_000)
		if out, code := o.run("produce "+topic+" --input json --linger 1s "+flags, input); code != 0 {
			t.Fatalf("with %q: %s", flags, out)
		}
		o.wantSizes(topic, sizes)
	}

	// The command stops before the record that does not fit, and a dry run finds it.
	o.createLimited("part", 50_000)
	for _, flags := range []string{"--compression gzip --dry-run", "--compression none --dry-run", "--compression gzip"} {
		o.fed("produce part --input json "+flags, input, 1)
	}
	o.wantSizes("part", "30000 30000 30000 5 180000")

	o.createLimited("lines", 50_000)
	if out, code := o.run("produce lines --compression snappy", "a\n"+strings.Repeat("b", 200_000)+"\nc\n"); code != 0 {
		t.Fatal(out)
	}
	o.wantSizes("lines", "1 200000 1")
}

func TestFileOfLinesIsCheckedFirst(t *testing.T) {
	o := newOperator(t)
	o.createLimited("lines", 50_000)
	file := filepath.Join(t.TempDir(), "lines.txt")
	testkit.NoErr(t, os.WriteFile(file, []byte("a\n"+strings.Repeat("b", 200_000)+"\nc\n"), 0o600))
	o.refuses("produce lines --file " + file)
	o.shows("produce lines --compression zstd --file " + file)
	o.wantSizes("lines", "1 200000 1")
}

func TestProduceListsRefusedLines(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create keyed --partitions 1 --config cleanup.policy=compact")
	o.fed("produce keyed --key-separator : --batch-records 1", "a:1\nno key\nc:3\n", 1)
	o.wantSizes("keyed", "1")
}
