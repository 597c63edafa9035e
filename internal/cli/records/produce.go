// Package records has the commands produce and consume.
package records

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/textfile"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/client/records"
	"chronik/internal/storage/record"
)

type produceFlags struct {
	b            connect.Bootstrap
	file         string
	acks         string
	linger       time.Duration
	batchRecords int
	keySeparator string
	compression  string
	encoding     string
	idempotent   bool
	quiet        bool
	json         bool
	requireKey   bool
	dryRun       bool
	fields       fieldFlags
	encode       encodeFlags
	txn          txnFlags
	codecs       []record.Codec // the result of codecsOf
}

const produceLong = `Send each line of stdin or a file as a record.

--key gives all records the same key. With --key-separator, each line has its own.

Text from Windows applications is recognized: a byte-order mark at the beginning is left out, and UTF-16 becomes UTF-8. If the first line is
text and ends with CR LF, every CR LF is the end of a line. All other bytes are sent as they are, and with --encoding binary every byte.
The last line needs no newline.

With --input json, the input has the JSON objects that 'chronik consume --json' prints, with keys, values, headers and times. The fields
topic and offset do not choose the place, and the partition only with --keep-partitions. So a topic can be copied:

    chronik consume orders --from-beginning --exit-at-end --isolation read_committed --json | chronik produce copy --input json

If the offsets show that the input has the newest record first, it is read to its end, and sent with the oldest first.

Without --uncommitted, an object of an aborted transaction is left out with a warning, and one of an open
transaction stops the command.

With --encode value, each value is JSON, and is sent as Avro, Protobuf or JSON Schema with the newest version of the
subject TOPIC-value. --encode key,value does the same for the keys. With --input json, the JSON is in value_decoded, so
the output of 'chronik consume --decode --json' can be edited and sent again. It keeps its schema and its time.

With --input csv, the first row names the columns, and each further row becomes a JSON object. With --encode value, its
cells get the types of the schema's fields. Otherwise they are texts, unless --column-type chooses another type. A cell
with two possible meanings, such as 1,234 or 01/02/2026, stops the command, and the error names the flag that decides.

The topic's max.message.bytes counts the bytes after compression, so --compression lets larger records through. Without
this flag, --input json compresses the records that do not fit otherwise, with gzip or else zstd. The command stops
before a record that is too large. If the cluster refuses records, a warning lists their lines.

A file is checked first, and nothing is sent if a record of it does not fit. A pipe is sent as it comes, and the command
stops before the first record that does not fit. Sizes are checked first only if the topic exists.

Without --encode, the command sends bytes. It stops if key_decoded or value_decoded was changed or lacks its bytes. It
warns if a key or value without the id of a schema goes to a topic with a subject for it. It asks the registry that the
flags, the environment or the profile name. Only with --encode does it also ask the brokers for their registry.

A key chooses its partition as in Kafka's Java client (murmur2). Clients that are built on librdkafka use another
hash by default, so a new value can miss the partition of its key. A tombstone does not: in a compacted topic, it goes
to each partition that has its key. For that, the command reads the topic once, which needs the operation Read.
--partition and --keep-partitions choose the partition of all records, also of tombstones.

An unknown topic is created if topic.auto_create is set. At the end, a summary goes to stderr. The exit code is 1 if
a record was not acknowledged. A warning then lists the lines that were refused, and those that may have been written.
After Ctrl-C the command waits up to five seconds for outstanding acknowledgements.
Ctrl-C or an error aborts the transaction of --transactional-id.`

// Produce returns the command 'chronik produce'.
func Produce() *cobra.Command {
	var f produceFlags
	c := &cobra.Command{
		Use: "produce TOPIC", Short: "send each line of stdin or a file as a record", Long: produceLong,
		Args: withTopicFlag(cobra.ExactArgs(1)),
		RunE: func(c *cobra.Command, args []string) error {
			t := &translation{c: c}
			if err := t.applyAliases(produceAliases); err != nil {
				return err
			}
			opts, err := f.options(c)
			if err != nil {
				return t.explain(err)
			}
			topics, err := f.b.TopicNames(c, topicsOf(c, args)...)
			if err != nil {
				return err
			}
			topic := topics[0]
			access := "--produce " + topic
			if f.txn.id != "" {
				access += " --transactional-id " + f.txn.id
			}
			return connect.WithGrant(c.Context(), f.run(c, topic, opts), access)
		},
	}
	f.b.Register(c)
	c.Flags().StringVar(&f.file, "file", "", "read lines from this file instead of stdin")
	c.Flags().StringVar(&f.acks, "acks", "all", "all, 1 or 0")
	ui.DurationVar(c.Flags(), &f.linger, "linger", 5*time.Millisecond, "how long a batch waits for more records")
	c.Flags().IntVar(&f.batchRecords, "batch-records", 0,
		"send this many records at a time and wait for their acknowledgement (0: depends on size and --linger)")
	c.Flags().StringVarP(&f.keySeparator, "key-separator", "K", "",
		`a line is a key and a value with this text between them; \t is a tab, as in consume --format`)
	c.Flags().BoolVar(&f.requireKey, "require-key", false,
		"stop at a line without the key separator; otherwise its record has no key, and a warning follows at the end")
	f.fields.register(c)
	f.encode.register(c)
	c.Flags().BoolVar(&f.dryRun, "dry-run", false,
		"check the input, its schemas and the permission to write, and send nothing")
	c.Flags().StringVarP(&f.compression, "compression", "z", "none", "none, gzip, snappy, lz4 or zstd")
	c.Flags().StringVar(&f.encoding, "encoding", "auto",
		"encoding of the input: "+strings.Join(textfile.Encodings(), ", ")+"; utf-8 means auto")
	c.Flags().BoolVar(&f.idempotent, "idempotent", true,
		"have the broker drop duplicates from retries (needs --acks all)")
	f.txn.register(c)
	c.Flags().String("registry", "", "the URLs of the schema registry that checks and encodes records")
	c.Flags().BoolVarP(&f.quiet, "quiet", "q", false, "print neither progress nor a summary")
	c.Flags().BoolVar(&f.json, "json", false, "print the summary to stdout as JSON")
	registerAliases(c, produceAliases)
	return c
}

// Codecs are the values of --compression.
var Codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// deliveryTimeout is how long a record may wait for its acknowledgement.
const deliveryTimeout = 2 * time.Minute

// maxBuffered limits the bytes of unacknowledged records.
const maxBuffered = 64 << 20

func (f *produceFlags) options(c *cobra.Command) ([]kgo.Opt, error) {
	codec, known := Codecs[cmp.Or(f.compression, "none")]
	if !known {
		return nil, ui.Usagef("unknown compression %q, want none, gzip, snappy, lz4 or zstd", f.compression)
	}
	if f.linger < 0 || f.linger > time.Minute {
		return nil, ui.Usagef("--linger %v: want 0s to 1m", f.linger)
	}
	f.encoding = strings.ToLower(f.encoding)
	if f.encoding == "utf-8" || f.encoding == "utf8" {
		f.encoding = string(textfile.Auto)
	}
	if !slices.Contains(textfile.Encodings(), f.encoding) {
		return nil, ui.Usagef("unknown encoding %q, want %s", f.encoding, strings.Join(textfile.Encodings(), ", "))
	}
	if f.batchRecords < 0 {
		return nil, ui.Usagef("--batch-records %d: want 0 or higher", f.batchRecords)
	}
	if f.requireKey && f.keySeparator == "" {
		return nil, ui.Usagef("--require-key needs --key-separator")
	}
	fieldOpts, err := f.fields.options(c)
	if err != nil {
		return nil, err
	}
	f.codecs = codecsOf(f.compression, c.Flags().Changed("compression"), f.fields.isJSON())
	hasKeys := f.fields.isJSON() || f.keySeparator != "" || f.fields.fixed.Key != nil ||
		len(f.fields.csv.opt.KeyColumns) > 0
	if f.fields.encoding, err = f.encode.encoding(c, hasKeys); err != nil {
		return nil, err
	}
	txnOpts, err := f.txn.options(c, f)
	if err != nil {
		return nil, err
	}
	opts := append(slices.Concat(fieldOpts, txnOpts),
		kgo.ProducerLinger(f.linger), kgo.ProducerBatchCompression(codec),
		kgo.MaxBufferedRecords(100_000),
	)
	if !f.fields.haveTimes() { // the client takes the time of a record for that of its sending
		opts = append(opts, kgo.RecordDeliveryTimeout(deliveryTimeout))
	}
	acks := kgo.AllISRAcks()
	switch f.acks {
	case "all", "-1":
		if f.idempotent {
			return append(opts, kgo.RequiredAcks(acks)), nil
		}
	case "1":
		acks = kgo.LeaderAck()
	case "0":
		acks = kgo.NoAck()
	default:
		return nil, ui.Usagef("unknown acks %q, want all, 1 or 0", f.acks)
	}
	if f.idempotent && c.Flags().Changed("idempotent") {
		return nil, ui.Usagef("--idempotent needs --acks all")
	}
	return append(opts, kgo.RequiredAcks(acks), kgo.DisableIdempotentWrite()), nil
}

// grace is how long an interrupted command waits for outstanding acknowledgements.
const grace = 5 * time.Second

func (f *produceFlags) run(c *cobra.Command, topic string, opts []kgo.Opt) error {
	in := c.InOrStdin()
	if f.file != "" {
		file, err := os.Open(f.file)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }() // read only
		in = file
	}
	registry, missing := schema.OpenFor(c, &f.b, ui.Either(f.fields.encodes(), schema.ConvertRecords, schema.WarnOnly))
	if missing == nil {
		defer registry.Close()
	} else if c.Flags().Changed("registry") || f.fields.encodes() {
		return missing
	}
	schemas := records.NewSchemaCheck(topic, registry, missing)
	schemas.Encoding = f.fields.encoding
	warnings := newWarnings(c.ErrOrStderr())
	keys := &keyPlacer{flags: f, topic: topic, pinned: map[string]int32{}}
	defer keys.close()
	if err := f.checkFirst(c, in, f.reader(topic, schemas, warnings, keys)); err != nil || f.dryRun {
		return err
	}
	to, err := f.prepare(c.Context(), topic)
	if err != nil {
		return err
	}
	if to.created && !f.quiet {
		ui.Printf(c.ErrOrStderr(), "created topic %s: %s\n", topic, ui.Counted(to.partitions, "partition"))
	}
	p := f.reader(topic, schemas, warnings, keys)
	p.setTopic(to)
	if err := keys.open(c.Context(), true); err != nil {
		return err
	}
	if f.acks != "0" {
		f.b.Watch = p.refusals.watch
	}
	var retries connect.RetryReason
	watch, stopWatch := f.b.WatchAdvertised(c)
	defer stopWatch()
	opts = append(opts, kgo.DefaultProduceTopic(topic), kgo.WithLogger(&retries), watch)
	closeClients, err := f.connect(c.Context(), p, opts)
	if err != nil {
		return err
	}
	defer closeClients()
	cl := p.cl
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.Context()))
	defer cancel()
	defer context.AfterFunc(c.Context(), func() { time.AfterFunc(grace, cancel) })()
	p.start = time.Now()
	file, _ := regularFile(in)
	p.order.live = file == nil
	p.every, p.retries = f.batchRecords, &retries
	if err := f.txn.begin(cl); err != nil {
		return err
	}
	stop := func() {}
	if !f.quiet {
		stop = p.progress(c.ErrOrStderr())
	}
	if f.fields.haveTimes() {
		defer p.limitSilence(cancel)()
	}
	err = p.produceLines(ctx, c.Context().Done(), textfile.NewReader(keys.watch(in), textfile.Encoding(f.encoding)))
	flushErr := cl.Flush(ctx)
	err = cmp.Or(err, flushErr)
	stop()
	if failed := p.failure.Load(); failed != nil {
		err = p.refusals.explain(*failed)
	}
	p.outcome, err = f.txn.end(ctx, cl, err)
	return f.report(c, p, err)
}

// connect gives p its clients. That for large records connects when it is needed.
func (f *produceFlags) connect(ctx context.Context, p *producing, opts []kgo.Opt) (closeAll func(), err error) {
	var clients []*kgo.Client
	open := func(more ...kgo.Opt) (*kgo.Client, error) {
		cl, err := f.b.Client(ctx, slices.Concat(opts, more)...)
		if err == nil {
			clients = append(clients, cl)
		}
		return cl, err
	}
	p.largeClient = sync.OnceValues(func() (*kgo.Client, error) { return open(p.largeOptions()...) })

	// A transaction has one producer. Without acknowledgements, only one connection keeps the order.
	single := f.txn.id != "" || f.acks == "0"
	switch batchBytes := p.to.batchBytes(); {
	case single && compresses(f.codecs):
		p.oneClient = true
		p.cl, err = p.largeClient()
	default:
		p.cl, err = open(kgo.ProducerBatchMaxBytes(int32(batchBytes)),
			kgo.MaxBufferedBytes(max(maxBuffered, 2*batchBytes)))
		if single {
			p.largeClient = func() (*kgo.Client, error) { return p.cl, nil }
		}
	}
	return func() {
		for _, cl := range clients {
			cl.Close()
		}
	}, err
}

// reader returns the state for one pass over the input. Without a client, it only checks the records.
func (f *produceFlags) reader(topic string, schemas *records.SchemaCheck, w *warnings, keys *keyPlacer) *producing {
	return &producing{
		topic:      topic,
		sep:        separator(f.keySeparator),
		codecs:     f.codecs,
		binary:     f.encoding == string(textfile.Binary),
		requireKey: f.requireKey,
		fields:     &f.fields,
		schemas:    schemas,
		warnings:   w,
		keys:       keys,
		start:      time.Now(),
		failed:     make(chan struct{}),
	}
}

func (p *producing) setTopic(to *receiver) {
	p.to, p.limit = *to, to.batchBytes()
	if compresses(p.codecs) {
		p.limit = record.DefaultMaxDecompressed
	}
}

// report prints the warnings and the summary of a command that has ended with err.
func (f *produceFlags) report(c *cobra.Command, p *producing, err error) error {
	ui.Warn(c.ErrOrStderr(), p.inputWarnings()...)
	if err == nil && f.fields.isCSV() && p.sent.Load() == 0 {
		ui.Warn(c.ErrOrStderr(), "the input has no row below the names of its columns")
	}
	switch sent := p.acked.Load(); {
	case err == nil || p.outcome != "":
	case f.fields.isCSV(), p.rows.hasGap(), p.order.state == newestFirst:
		noun := ui.Either(f.fields.isCSV(), "row", "record")
		ui.Warn(c.ErrOrStderr(), p.rows.describe(noun, p.order.state == newestFirst))
	case sent > 0 && f.fields.encodes():
		ui.Warn(c.ErrOrStderr(), fmt.Sprintf("records that were sent before the error: %d; with --file or "+
			"--transactional-id, input that does not fit sends nothing", sent))
	}
	switch {
	case f.json:
		return cmp.Or(err, json.NewEncoder(c.OutOrStdout()).Encode(p.result()))
	case !f.quiet:
		p.summary(c.ErrOrStderr())
	}
	return err
}

// producing is the state of a running produce command.
type producing struct {
	cl    *kgo.Client
	topic string
	every int
	sep   []byte
	to    receiver
	limit int // the largest record in bytes before compression, which also limits a line
	start time.Time

	codecs      []record.Codec
	compressor  switchableCompressor
	largeClient func() (*kgo.Client, error)
	oneClient   bool // whether cl is the client for large records
	unflushed   int  // bytes since the last flush

	binary     bool // whether every byte belongs to the records
	crlf       bool // whether lines end with CR LF, as the first one does
	requireKey bool
	fields     *fieldFlags
	retries    *connect.RetryReason
	refusals   refusals
	schemas    *records.SchemaCheck
	warnings   *warnings
	keys       *keyPlacer
	order      inputOrder
	origins    keyOrigins

	aborted    int64 // objects of aborted transactions, which are left out
	old        int64 // records that are older than the retention
	noKey      int64 // lines without the separator
	firstNoKey int64
	foreign    int64 // the first line that is text and not UTF-8, or 0
	oneLine    bool  // whether the first line contains CR

	absent      int64 // tombstones whose keys are in no partition
	firstAbsent int64

	rows    sentRows
	sent    atomic.Int64
	acked   atomic.Int64
	bytes   atomic.Int64
	outcome string // of the transaction
	failure atomic.Pointer[error]
	failed  chan struct{} // closed with the first failure

	mu        sync.Mutex
	latencies []time.Duration // of at most the first million records
}

func (p *producing) fail(err error) {
	if p.failure.CompareAndSwap(nil, &err) {
		close(p.failed)
	}
}

// progress prints a line every two seconds until the returned function is called.
func (p *producing) progress(w io.Writer) (stop func()) {
	before := int64(0)
	return ui.Repeat(2*time.Second, func() {
		acked, sent := p.acked.Load(), p.sent.Load()
		stalled := ""
		if acked == before && sent > acked {
			stalled = fmt.Sprintf(", %d wait and nothing is acknowledged", sent-acked)
			if reason := p.retries.Reason(true); reason != "" {
				stalled += ": " + reason
			}
		} else {
			p.retries.Reason(false)
		}
		before = acked
		fmt.Fprintf(w, "%s, %.1f MB acknowledged%s\n", ui.Counted(acked, "record"), float64(p.bytes.Load())/1e6,
			stalled)
	})
}

// limitSilence makes the command fail if records wait and none is acknowledged within deliveryTimeout, until the
// returned function is called.
func (p *producing) limitSilence(cancel context.CancelFunc) (stop func()) {
	last, since := int64(0), time.Now()
	return ui.Repeat(time.Second, func() {
		if acked := p.acked.Load(); acked != last || acked == p.sent.Load() {
			last, since = acked, time.Now()
		}
		if time.Since(since) >= deliveryTimeout {
			p.fail(fmt.Errorf("produce to %s: no record was acknowledged within %v: %w", p.topic, deliveryTimeout,
				context.DeadlineExceeded))
			cancel()
		}
	})
}

// produced is the result of a produce command.
type produced struct {
	Records int64   `json:"records"`
	Bytes   int64   `json:"bytes"`
	Seconds float64 `json:"seconds"`
	P50     float64 `json:"p50_ms"`
	P99     float64 `json:"p99_ms"`
	// NoSeparator is the number of lines without the key separator. Their records have no keys.
	NoSeparator int64 `json:"lines_without_separator,omitempty"`
	// Aborted is the number of objects that were left out, because their transactions are aborted.
	Aborted int64 `json:"aborted_left_out,omitempty"`
	// Unknown is the number of records that were not acknowledged, and may have been written.
	Unknown int64 `json:"unknown,omitempty"`
	// Transaction is committed, aborted or unknown; empty without --transactional-id.
	Transaction string `json:"transaction,omitempty"`
	// DryRun says that the records were only checked.
	DryRun bool `json:"dry_run,omitempty"`
}

func (p *producing) result() produced {
	p.mu.Lock()
	defer p.mu.Unlock()
	slices.Sort(p.latencies)
	at := func(q float64) float64 { return ui.MillisAt(p.latencies, q) }
	return produced{
		Records: p.acked.Load(), Bytes: p.bytes.Load(), Seconds: time.Since(p.start).Seconds(), P50: at(0.5),
		P99: at(0.99), NoSeparator: p.noKey, Aborted: p.aborted, Transaction: p.outcome, Unknown: p.unknown(),
	}
}

// unknown counts the records that may have been written or not. A transaction has one outcome for all of them.
func (p *producing) unknown() int64 {
	if p.outcome != "" {
		return 0
	}
	return p.rows.countOpen()
}

func (p *producing) summary(w io.Writer) {
	r := p.result()
	fmt.Fprintf(w, "records=%d bytes=%d seconds=%.3f p50=%.2fms p99=%.2fms", r.Records, r.Bytes, r.Seconds, r.P50,
		r.P99)
	if r.Unknown > 0 {
		fmt.Fprintf(w, " unknown=%d", r.Unknown)
	}
	if r.Transaction != "" {
		fmt.Fprintf(w, " transaction=%s", r.Transaction)
	}
	fmt.Fprintln(w)
}
