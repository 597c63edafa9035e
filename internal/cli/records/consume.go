package records

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/group"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
)

type consumeFlags struct {
	b             connect.Bootstrap
	fromBeginning bool
	exitAtEnd     bool
	group         string
	partition     int32
	offset        int64 // -1 unless --offset names a single one
	offsetTexts   []string
	last          int64
	exactOffset   bool
	isolation     string
	format        string
	json          bool
	csv           bool
	columns       []string
	newestFirst   bool
	max           int64
	decode        bool
	only          selection
	commitSkipped bool

	atTerminal bool
	kind       string // of the group; empty if it is not known
	// awaitsOffset: the next record must be the one at --offset.
	awaitsOffset bool
	// blocked has the partitions in which --exit-at-end stops before an open transaction.
	blocked []topicPartition
}

type topicPartition struct {
	topic     string
	partition int32
}

const consumeLong = `Print records, one per line.

Without other flags, the command prints new records only, until Ctrl-C. If no broker responds, it reports that on
stderr, waits, and continues.

--from-beginning, --from and --last choose an earlier start. --last N prints the last N records of each partition,
oldest first, and then follows the topic unless --exit-at-end is given. --before ends the range, and the command stops
there. Conditions such as --where select among the records of the range.

The usual flags of kcat, rpk and kafka-console-consumer work, too: -o -5, -o beginning, -o 10:20, -t, -c, -G, -J, -K,
-f and --max-messages.

At a terminal, control characters in records are escaped, such as \x1b. A pipe or a file gets the bytes as they are.

With --group, the offset of a record is committed after the record was printed. After a failure, the records of the last second may be
printed again. A group without committed offsets starts at the first readable record. With --exit-at-end, a member of a group stops when
the whole group has read to the end. The command uses the protocol that the group has, and the classic one for a new group. It
refuses share groups.

With --decode or --registry, keys and values that begin with the id of a schema are printed as JSON. With --json
they are in the further fields key_decoded and value_decoded. Everything that cannot be decoded is printed as it is,
with one warning for each cause.

--where selects records by plain text, or by conditions such as 'status = PAID and total > 990'. Conditions can also
name key, header.NAME, partition, offset and time. They have the operators =, !=, <, <=, >, >=, contains, matches and
exists, and are joined by and, or, not and brackets.

With --newest-first, the command reads from the end to the beginning, as the web console does, and then stops.

With --csv, a cell that a spreadsheet would run or change begins with an apostrophe. --json has the exact data.

--key, --contains, --regex, --field and --header select records, too. A record must meet all conditions. With --decode
or --registry, they search the decoded JSON. A warning counts the records that could not be checked, and names a key,
field or header that no record has. --max counts only the printed records.

With --group, the records that do not match are committed, too, so the group skips them. So the command refuses
that without --commit-skipped. To search without a change, leave out --group.

By default, the command leaves out the records of aborted transactions. It prints those of open ones, and warns unless
they are committed in the end. --isolation read_uncommitted prints all records. So does --json, with the field
transaction: aborted, open, or unknown if the outcome cannot be found. With --isolation read_committed, --exit-at-end
stops before the first open transaction of a partition. A warning counts the offsets from there on, which may also have
committed records.`

// Consume returns the command 'chronik consume'.
func Consume() *cobra.Command {
	f := consumeFlags{offset: -1}
	c := &cobra.Command{
		Use: "consume TOPIC...", Short: "print records, one per line", Long: consumeLong,
		Args: withTopicFlag(cobra.MinimumNArgs(1)),
		RunE: func(c *cobra.Command, args []string) error {
			topics := slices.Compact(slices.Sorted(slices.Values(topicsOf(c, args))))
			t := &translation{c: c}
			if err := f.translate(t); err != nil {
				return err
			}
			if err := cmp.Or(f.checkRange(c, len(topics)), f.check(c)); err != nil {
				return t.explain(err)
			}
			if err := f.checkSkipping(); err != nil {
				return err
			}
			topics, err := f.b.TopicNames(c, topics...)
			if err != nil {
				return err
			}
			topics = slices.Compact(slices.Sorted(slices.Values(topics))) // an id and a name can mean one topic
			access := "--consume " + strings.Join(topics, " --consume ")
			if f.group != "" {
				access += " --group " + f.group
			}
			return connect.WithGrant(c.Context(), f.run(c, topics), access)
		},
	}
	f.b.Register(c)
	f.only.register(c)
	f.registerCommitSkipped(c)
	c.Flags().BoolVar(&f.fromBeginning, "from-beginning", false, "start at the first readable record")
	c.Flags().BoolVarP(&f.exitAtEnd, "exit-at-end", "e", false,
		"stop at the end that the partitions had when the command started")
	c.Flags().StringVarP(&f.group, "group", "g", "", "consume as a member of this consumer group, and commit offsets")
	c.Flags().Int32VarP(&f.partition, "partition", "p", -1, "read only this partition")
	c.Flags().Int64Var(&f.last, "last", -1, "start with the last N records of each partition")
	c.Flags().StringArrayVarP(&f.offsetTexts, "offset", "o", nil, "start at this `offset` (needs --partition); also "+
		"-N for --last, FIRST:END for --from and --before, beginning, end, and json for --json")
	c.Flags().BoolVar(&f.exactOffset, "exact-offset", false,
		"fail if there is no record at --offset; otherwise the command warns and starts with the next one")
	c.Flags().StringVar(&f.isolation, "isolation", "",
		"read_uncommitted or read_committed; default: all records but the aborted ones")
	c.Flags().StringVar(&f.format, "format", "%v",
		`json, or a layout: %v value, %k key, %t topic, %p partition, %o offset, %d timestamp, \t tab (franz-go's layout)`)
	c.Flags().BoolVar(&f.json, "json", false, "print each record as a JSON object; a key or value that is no text is "+
		"in key_base64 or value_base64, and a tombstone has tombstone: true")
	c.Flags().BoolVar(&f.csv, "csv", false, "print CSV for a spreadsheet, with a line of names")
	c.Flags().StringArrayVar(&f.columns, "column", nil, "a column of --csv, such as key or customer.name; repeatable "+
		"(default partition, offset, time, key and value)")
	c.Flags().BoolVar(&f.newestFirst, "newest-first", false, "print the stored records from the newest to the oldest")
	c.Flags().Int64VarP(&f.max, "max", "n", 0, "stop after this many records (0: no limit)")
	c.Flags().String("registry", "", "decode keys and values with the schema registry at these URLs")
	c.Flags().BoolVar(&f.decode, "decode", false,
		"decode keys and values with the schema registry that the schema commands use")
	registerAliases(c, consumeAliases)
	c.Flag("last").DefValue = "0" // the help shows no default
	for name, short := range map[string]string{"output": "", "format-string": "f", "key-delimiter": "K"} {
		c.Flags().StringP(name, short, "", "")
		c.Flag(name).Hidden = true
	}
	return c
}

func (f *consumeFlags) check(c *cobra.Command) error {
	given := c.Flags().Changed
	switch {
	case f.isolation != "" && f.isolation != "read_uncommitted" && f.isolation != "read_committed":
		return ui.Usagef("unknown isolation %q, want read_uncommitted or read_committed", f.isolation)
	case given("group") && given("partition"):
		return ui.Usagef("--group and --partition exclude each other")
	case given("partition") && f.partition < 0:
		return ui.Usagef("--partition %d: want 0 or higher", f.partition)
	case f.json && given("format") && f.format != "json":
		return ui.Usagef("--json and --format exclude each other")
	case f.csv && (f.json || given("format")):
		return ui.Usagef("--csv excludes --json and --format")
	case given("column") && !f.csv:
		return ui.Usagef("--column needs --csv")
	case f.max < 0:
		return ui.Usagef("--max %d: want 0 or higher", f.max)
	}
	if err := f.only.check(c); err != nil {
		return err
	}
	f.exitAtEnd = f.exitAtEnd || f.only.before != nil
	return f.checkFormat()
}

// checkRange checks the flags that choose the first and the last record.
func (f *consumeFlags) checkRange(c *cobra.Command, topics int) error {
	given, exact := c.Flags().Changed, f.offset >= 0
	switch {
	case exact && !given("partition"):
		return hint.With(ui.Usagef("--offset needs --partition"),
			fmt.Sprintf("--from %d starts each partition at this offset", f.offset))
	case f.exactOffset && !exact:
		return ui.Usagef("--exact-offset needs --offset")
	case exact && f.fromBeginning:
		return ui.Usagef("--offset and --from-beginning exclude each other")
	case exact && given("from"):
		return ui.Usagef("--from and --offset exclude each other")
	case f.newestFirst && (given("group") || exact):
		return ui.Usagef("--newest-first excludes --group and --offset: --before gives it a beginning")
	case f.newestFirst && f.only.fromText == "latest":
		return ui.Usagef("--newest-first stops at --from, so --from latest would print nothing")
	case given("last") && f.last < 0:
		return ui.Usagef("--last %d: want 0 or higher", f.last)
	case given("last") && f.newestFirst:
		return ui.Usagef("--last and --newest-first exclude each other; --max limits the newest records of a topic")
	case given("last") && (exact || f.fromBeginning || given("from") || given("group")):
		return ui.Usagef("--last excludes --offset, --from, --from-beginning and --group")
	case given("before") && given("group"):
		return ui.Usagef("--before and --group exclude each other")
	case topics > 1 && (exact || f.newestFirst || f.csv):
		return ui.Usagef("--offset with a single offset, --newest-first and --csv take only one topic")
	}
	return nil
}

// readsOld reports whether the command may start before the end of a partition.
func (f *consumeFlags) readsOld() bool {
	return f.fromBeginning || f.group != "" || f.offset >= 0 || f.only.fromText != "" || f.last >= 0 ||
		f.only.before != nil
}

// span is a range of offsets of a partition. It does not include to.
type span struct{ from, to int64 }

// spans returns the range to read from each partition: from its start, the committed offset or --offset, up to
// its present end. The range of a partition may be empty.
func (f *consumeFlags) spans(ctx context.Context, adm records.OffsetLister, topic string) (map[int32]span, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	starts, startErr := adm.ListStartOffsets(ctx, topic)
	ends, endErr := f.ends(ctx, adm, topic)
	if err := cmp.Or(startErr, endErr, starts.Error(), ends.Error()); err != nil {
		return nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	committed, err := f.committed(ctx, adm.Client)
	if err != nil {
		return nil, err
	}
	out := map[int32]span{}
	ends.Each(func(o kadm.ListedOffset) {
		if f.partition >= 0 && f.partition != o.Partition {
			return
		}
		s := span{from: o.Offset, to: o.Offset}
		if start, ok := starts.Lookup(topic, o.Partition); ok && f.readsOld() {
			s.from = max(start.Offset, f.offset)
		}
		if cm, ok := committed.Lookup(topic, o.Partition); ok {
			s.from = max(s.from, cm.At)
		}
		out[o.Partition] = s
	})
	return out, f.only.start(ctx, adm, topic, out)
}

func (f *consumeFlags) committed(ctx context.Context, adm *kadm.Client) (kadm.OffsetResponses, error) {
	if f.group == "" {
		return nil, nil
	}
	offsets, err := adm.FetchOffsets(ctx, f.group)
	if err := cmp.Or(err, offsets.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("group %s: %w", f.group, err)
	}
	return offsets, nil
}

// options returns the client options for the partitions to read. left has the ranges that --exit-at-end waits for, or
// nil.
func (f *consumeFlags) options(topics []string, all, left map[topicPartition]span) []kgo.Opt {
	start := kgo.NewOffset().AtEnd()
	if f.readsOld() {
		start = kgo.NewOffset().AtStart()
	}
	// The markers of transactions are not printed, but the last offset of a partition may be one.
	opts := []kgo.Opt{kgo.ConsumeResetOffset(start), kgo.FetchMaxWait(500 * time.Millisecond), kgo.KeepControlRecords()}
	opts = append(opts, kgo.KeepRetryableFetchErrors()) // for records.Stream
	if f.isolation == "read_committed" {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	exact := left
	if f.partition >= 0 || left == nil {
		exact = all
	}
	if f.kind == adminapi.KindConsumer {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	switch {
	case f.group != "":
		return append(opts, kgo.ConsumerGroup(f.group), kgo.ConsumeTopics(topics...), kgo.AutoCommitMarks(),
			kgo.AutoCommitInterval(time.Second))
	case exact != nil:
		at := map[string]map[int32]kgo.Offset{}
		for p, s := range exact {
			if at[p.topic] == nil {
				at[p.topic] = map[int32]kgo.Offset{}
			}
			at[p.topic][p.partition] = kgo.NewOffset().At(s.from)
		}
		return append(opts, kgo.ConsumePartitions(at))
	}
	return append(opts, kgo.ConsumeTopics(topics...))
}

func (f *consumeFlags) run(c *cobra.Command, topics []string) error {
	out := ui.Raw(c.OutOrStdout()) // the printer escapes, and only at a terminal
	f.atTerminal = ui.IsScreen(out)
	printer, err := f.newPrinter(c.ErrOrStderr())
	if err != nil {
		return err
	}
	registry, err := f.openRegistry(c)
	if err != nil {
		return err
	}
	plan, err := f.plan(c, topics)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	if file, ok := out.(*ui.Output); ok {
		go file.Watch(ctx, cancel)
	}
	if registry != nil {
		defer registry.Close()
		f.only.decoder = search.NewDecoder(registry, topics[0])
		printer.Decoder = f.only.decoder
	}
	if f.csv {
		defer explainCSV(printer, f.only.warnings)
		if _, err := out.Write(printer.Table.AppendHeader(nil)); err != nil {
			return err
		}
	}
	defer f.only.explain(true)
	switch {
	case f.newestFirst:
		if err := f.printNewest(ctx, topics[0], printer, out); !errors.Is(err, context.Canceled) {
			return err
		}
	case !f.exitAtEnd || len(plan.left) > 0:
		return f.printOldest(ctx, c, topics, plan, printer)
	}
	return nil
}

// printOldest prints the records in the order in which a consumer gets them.
func (f *consumeFlags) printOldest(ctx context.Context, c *cobra.Command, topics []string, plan *plan,
	printer *records.Printer,
) error {
	watch, stopWatch := f.b.WatchAdvertised(c)
	defer stopWatch()
	cl, err := f.b.Client(c.Context(), append(plan.opts, watch)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	marks, closeMarks, err := f.openUncommitted(ctx, topics)
	if err != nil {
		return err
	}
	defer closeMarks()
	r := &reading{
		consumeFlags: f, topics: topics, cl: cl, adm: kadm.NewClient(cl), left: plan.left,
		printer: printer, out: bufio.NewWriterSize(ui.Raw(c.OutOrStdout()), 1<<16),
		waiting: waiting{w: c.ErrOrStderr()}, uncommitted: marks,
	}
	r.stream = records.Stream{Client: cl, Group: f.group, Unreadable: r.waiting.print, Rejoins: r.waiting.stopped}
	err = r.loop(ctx)
	if errors.Is(err, context.Canceled) {
		err = nil // Ctrl-C is the normal end of the command
	}
	if err := cmp.Or(err, r.flush(), r.commit()); err != nil {
		return err
	}
	r.warnOfUnended(ctx)
	return nil
}

// plan holds the client options and the ranges of a consume command.
type plan struct {
	opts []kgo.Opt
	left map[topicPartition]span // nil without --exit-at-end
}

func (f *consumeFlags) plan(c *cobra.Command, topics []string) (*plan, error) {
	cl, err := f.b.Client(c.Context())
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	for _, topic := range topics {
		n, err := connect.AwaitTopic(c.Context(), cl, topic, false)
		if err != nil {
			return nil, err
		}
		if int(f.partition) >= n {
			return nil, fmt.Errorf("topic %s has no partition %d: it has %d", topic, f.partition, n)
		}
	}
	if f.newestFirst {
		return &plan{}, nil
	}
	if f.group != "" {
		f.kind = group.KindOf(c.Context(), operate.New(cl, nil), f.group)
	}
	if f.kind == adminapi.KindShare {
		return nil, hint.With(fmt.Errorf("group %s is a share group, which this command cannot join", f.group),
			"without --group, --partition P --offset N reads from a start offset of 'chronik group describe'")
	}
	if f.kind == adminapi.KindStreams {
		return nil, hint.With(fmt.Errorf("group %s is a Streams group, which this command cannot join", f.group),
			"without --group, --partition P --offset N reads from an offset of 'chronik group describe'")
	}
	f.checkGroupStart(c.Context(), kadm.NewClient(cl), topics)
	p := &plan{}
	if !f.exitAtEnd && f.partition < 0 && f.only.fromText == "" && f.last < 0 {
		p.opts = f.options(topics, nil, nil)
		return p, nil
	}

	all := map[topicPartition]span{}
	for _, topic := range topics {
		ranges, err := f.ranges(c.Context(), cl, topic)
		if err != nil {
			return nil, err
		}
		for partition, s := range ranges {
			all[topicPartition{topic, partition}] = s
		}
	}
	if f.exitAtEnd {
		p.left = maps.Clone(all)
		maps.DeleteFunc(p.left, func(_ topicPartition, s span) bool { return s.from >= s.to })
	}
	if f.exitAtEnd && (!f.readsOld() || f.only.from.Name == "latest") {
		fmt.Fprintln(c.ErrOrStderr(),
			"chronik: hint: consume begins at the end of the topic; --from-beginning reads the stored records")
	}
	p.opts = f.options(topics, all, p.left)
	return p, nil
}

// ranges returns the spans of a topic, narrowed by --before and --last.
func (f *consumeFlags) ranges(ctx context.Context, cl *kgo.Client, topic string) (map[int32]span, error) {
	adm := f.offsetLister(kadm.NewClient(cl))
	all, err := f.spans(ctx, adm, topic)
	if err != nil {
		return nil, err
	}
	if s, ok := all[f.partition]; ok {
		if err := f.checkOffset(topic, s); err != nil {
			return nil, err
		}
	}
	if err := f.only.stopBefore(ctx, adm, topic, all); err != nil {
		return nil, err
	}
	return all, f.startAtLast(ctx, cl, topic, all)
}

// checkGroupStart warns if the offsets of the group replace --from-beginning.
func (f *consumeFlags) checkGroupStart(ctx context.Context, adm *kadm.Client, topics []string) {
	if !f.fromBeginning {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	committed, _ := f.committed(ctx, adm) // the consumer reports the same error, or waits until it passes
	for _, offset := range committed.Sorted() {
		if offset.At > 0 && slices.Contains(topics, offset.Topic) {
			f.only.warnings.once(fmt.Sprintf("--from-beginning has no effect where group %s has committed offsets: "+
				"'chronik group reset' changes them", f.group))
		}
	}
}

// reading is the state of a running consume command.
type reading struct {
	*consumeFlags
	topics  []string
	topic   string // of the last record
	cl      *kgo.Client
	adm     *kadm.Client
	left    map[topicPartition]span
	printer *records.Printer
	out     *bufio.Writer
	shown   []*kgo.Record // printed to out, which may not be flushed yet, and markers and unwanted records
	count   int64

	uncommitted *uncommitted
	waiting     waiting
	stream      records.Stream
}

// flush flushes the output. Only then may the offsets of the printed records be committed.
func (r *reading) flush() error {
	if err := r.out.Flush(); err != nil {
		return err
	}
	if r.group != "" {
		r.cl.MarkCommitRecords(r.shown...)
	}
	r.shown = r.shown[:0]
	return nil
}

func (r *reading) commit() error {
	if r.group == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := r.cl.CommitMarkedOffsets(ctx); err != nil {
		return fmt.Errorf("commit of group %s: %w", r.group, err)
	}
	return nil
}

// idle is how long --exit-at-end waits for records before it checks whether more can come.
const idle = time.Second

// silence is how long the command waits for records before it checks whether there is an obstacle.
const silence = 5 * time.Second

func (r *reading) loop(ctx context.Context) error {
	for r.left == nil || len(r.left) > 0 {
		fetches, err := r.poll(ctx)
		if err != nil {
			return err
		}
		if fetches.NumRecords() == 0 && r.left != nil {
			switch err := r.dropUnavailable(ctx); {
			case err == nil:
				r.waiting.answered()
			case passes(err) && ctx.Err() == nil:
				r.waiting.stopped(err)
			default:
				return err
			}
		}
		enough, err := r.print(ctx, fetches)
		if err := cmp.Or(err, r.flush()); err != nil || enough {
			return err
		}
		if err := r.dropAborted(ctx, fetches); err != nil {
			return err
		}
		r.pauseFinished(fetches)
	}
	return nil
}

// pauseFinished stops fetching the partitions that have reached --before. They may have many more records.
func (r *reading) pauseFinished(fetches kgo.Fetches) {
	if r.only.before == nil {
		return
	}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if _, open := r.left[topicPartition{p.Topic, p.Partition}]; !open && len(p.Records) > 0 {
			r.cl.PauseFetchPartitions(map[string][]int32{p.Topic: {p.Partition}})
		}
	})
}

// poll waits for records for a limited time.
func (r *reading) poll(ctx context.Context) (kgo.Fetches, error) {
	limit := silence
	if r.left != nil {
		limit = idle
	}
	pctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	fetches, err := r.stream.Poll(pctx)
	if err := cmp.Or(ctx.Err(), err); err != nil {
		return nil, err
	}
	if fetches.NumRecords() > 0 {
		r.waiting.goesOn()
	} else if r.left == nil && errors.Is(pctx.Err(), context.DeadlineExceeded) {
		r.explainSilence(ctx)
		r.only.explain(false)
	}
	return fetches, nil
}

// explainSilence reports an obstacle if there is one. Without one, there are just no new records.
func (r *reading) explainSilence(ctx context.Context) {
	switch err := obstacle(ctx, r.cl, r.topics...); {
	case ctx.Err() != nil:
	case err != nil:
		r.waiting.stopped(err)
	default:
		r.waiting.answered()
	}
}

// dropUnavailable removes from left the ranges that will not arrive any more, because their records were deleted or
// because another member of the group has read them.
func (r *reading) dropUnavailable(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	starts, err := r.offsetLister(r.adm).ListStartOffsets(ctx, r.topics...)
	if err := cmp.Or(err, starts.Error()); err != nil {
		return fmt.Errorf("topic %s: %w", strings.Join(r.topics, ", "), err)
	}
	committed, err := r.committed(ctx, r.adm)
	if err != nil {
		return err
	}
	for p, s := range r.left {
		start, ok := starts.Lookup(p.topic, p.partition)
		cm, hasCommit := committed.Lookup(p.topic, p.partition)
		if (ok && start.Offset >= s.to) || (hasCommit && cm.At >= s.to) {
			delete(r.left, p)
		} else {
			r.left[p] = span{max(s.from, start.Offset, cm.At), s.to}
		}
	}
	return nil
}

// print prints the fetched records, up to the ends in left and up to --max records.
func (r *reading) print(ctx context.Context, fetches kgo.Fetches) (enough bool, err error) {
	var buf []byte
	r.uncommitted.polled(fetches)
	for iter := fetches.RecordIter(); !iter.Done(); {
		rec := iter.Next()
		if rec.Topic != r.topic {
			r.topic = rec.Topic
			r.only.decoder.SetTopic(rec.Topic)
		}
		if err := r.checkFirst(rec.Topic, rec); err != nil {
			return false, err
		}
		if r.left != nil {
			p := topicPartition{rec.Topic, rec.Partition}
			s, wanted := r.left[p]
			if !wanted || rec.Offset >= s.to {
				delete(r.left, p)
				continue
			}
			if rec.Offset+1 == s.to {
				delete(r.left, p)
			}
		}
		wanted := !rec.Attrs.IsControl()
		if wanted {
			if wanted, err = r.only.wants(ctx, rec); err != nil {
				return false, err
			}
		} else {
			r.uncommitted.ended(rec)
		}
		if !wanted {
			r.shown = append(r.shown, rec)
			continue
		}
		outcome, err := r.uncommitted.outcomeOf(ctx, rec)
		if err != nil {
			return false, err
		}
		if outcome == adminapi.OutcomeAborted && r.hidesAborted() {
			r.shown = append(r.shown, rec)
			continue
		}
		buf = r.printer.Append(ctx, buf[:0], rec, outcome)
		if r.only.decoder != nil && ctx.Err() != nil {
			return false, ctx.Err() // Ctrl-C may have ended the request for the record's schema
		}
		if _, err := r.out.Write(buf); err != nil {
			return false, err
		}
		r.shown = append(r.shown, rec)
		r.count++
		if r.max > 0 && r.count >= r.max {
			return true, nil
		}
	}
	return false, nil
}
