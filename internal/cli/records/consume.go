package records

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/group"
	"chronik/internal/cli/ui"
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
	offset        int64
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

	atTerminal bool
	kind       string // of the group; empty if it is not known
	// awaitsOffset: the next record must be the one at --offset.
	awaitsOffset bool
	// blocked has the partitions in which --exit-at-end stops before an open transaction.
	blocked []int32
}

// Consume returns the command 'chronik consume'.
func Consume() *cobra.Command {
	var f consumeFlags
	c := &cobra.Command{
		Use: "consume TOPIC", Short: "print records, one per line", Args: cobra.ExactArgs(1),
		Long: `Print records, one per line.

Without other flags, the command prints new records only, until Ctrl-C. If no broker answers, it reports that on stderr, waits, and goes on.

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
field or header that no record has. --max counts only the printed records, and a group also commits the others.

Without --isolation read_committed, the command also prints the records of aborted and of open transactions. With
--json they have the field transaction: aborted, open, or unknown if the outcome cannot be found. Without --json
there is a warning. With --isolation read_committed, --exit-at-end stops before the first open transaction of a
partition. A warning counts the offsets from there on, which may also have committed records.`,
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(c); err != nil {
				return err
			}
			access := "--consume " + args[0]
			if f.group != "" {
				access += " --group " + f.group
			}
			return connect.WithGrant(c.Context(), f.run(c, args[0]), access)
		},
	}
	f.b.Register(c)
	f.only.register(c)
	c.Flags().BoolVar(&f.fromBeginning, "from-beginning", false, "start at the first readable record")
	c.Flags().BoolVar(&f.exitAtEnd, "exit-at-end", false,
		"stop at the end that the partitions had when the command started")
	c.Flags().StringVar(&f.group, "group", "", "consume as a member of this group, and commit offsets")
	c.Flags().Int32Var(&f.partition, "partition", -1, "read only this partition")
	c.Flags().Int64Var(&f.offset, "offset", -1, "start at this offset (needs --partition)")
	c.Flags().BoolVar(&f.exactOffset, "exact-offset", false,
		"fail if there is no record at --offset; otherwise the command warns and starts with the next one")
	c.Flags().StringVar(&f.isolation, "isolation", "read_uncommitted", "read_uncommitted or read_committed")
	c.Flags().StringVar(&f.format, "format", "%v",
		`the format of a record: %v value, %k key, %t topic, %p partition, %o offset, %d timestamp, \t tab (franz-go's layout)`)
	c.Flags().BoolVar(&f.json, "json", false, "print each record as a JSON object; a key or value that is no text is "+
		"in key_base64 or value_base64, and a tombstone has tombstone: true")
	c.Flags().BoolVar(&f.csv, "csv", false, "print CSV for a spreadsheet, with a line of names")
	c.Flags().StringArrayVar(&f.columns, "column", nil, "a column of --csv, such as key or customer.name; repeatable "+
		"(default partition, offset, time, key and value)")
	c.Flags().BoolVar(&f.newestFirst, "newest-first", false, "print the stored records from the newest to the oldest")
	c.Flags().Int64Var(&f.max, "max", 0, "stop after this many records (0: no limit)")
	c.Flags().String("registry", "", "decode keys and values with the schema registry at these URLs")
	c.Flags().BoolVar(&f.decode, "decode", false,
		"decode keys and values with the schema registry that the schema commands use")
	return c
}

func (f *consumeFlags) check(c *cobra.Command) error {
	given := c.Flags().Changed
	switch {
	case f.isolation != "read_uncommitted" && f.isolation != "read_committed":
		return ui.Usagef("unknown isolation %q, want read_uncommitted or read_committed", f.isolation)
	case given("group") && f.group == "":
		return ui.Usagef("--group is empty")
	case given("group") && given("partition"):
		return ui.Usagef("--group and --partition exclude each other")
	case given("offset") && !given("partition"):
		return ui.Usagef("--offset needs --partition")
	case f.exactOffset && !given("offset"):
		return ui.Usagef("--exact-offset needs --offset")
	case given("offset") && f.fromBeginning:
		return ui.Usagef("--offset and --from-beginning exclude each other")
	case given("partition") && f.partition < 0:
		return ui.Usagef("--partition %d: want 0 or higher", f.partition)
	case given("offset") && f.offset < 0:
		return ui.Usagef("--offset %d: want 0 or higher", f.offset)
	case f.json && given("format"):
		return ui.Usagef("--json and --format exclude each other")
	case f.csv && (f.json || given("format")):
		return ui.Usagef("--csv excludes --json and --format")
	case given("column") && !f.csv:
		return ui.Usagef("--column needs --csv")
	case f.newestFirst && (given("group") || given("offset")):
		return ui.Usagef("--newest-first excludes --group and --offset: --before gives it a beginning")
	case f.newestFirst && f.only.fromText == "latest":
		return ui.Usagef("--newest-first stops at --from, so --from latest would print nothing")
	case given("before") && !f.newestFirst:
		return ui.Usagef("--before needs --newest-first")
	case f.max < 0:
		return ui.Usagef("--max %d: want 0 or higher", f.max)
	}
	return f.only.check(c)
}

// readsOld reports whether the command may start before the end of a partition.
func (f *consumeFlags) readsOld() bool {
	return f.fromBeginning || f.group != "" || f.offset >= 0 || f.only.fromText != ""
}

// span is a range of offsets of a partition. It does not include to.
type span struct{ from, to int64 }

// spans returns the range to read from each partition: from its start, the committed offset or --offset, up to
// its present end. The range of a partition may be empty.
func (f *consumeFlags) spans(ctx context.Context, adm *kadm.Client, topic string) (map[int32]span, error) {
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	starts, startErr := adm.ListStartOffsets(ctx, topic)
	ends, endErr := f.ends(ctx, adm, topic)
	if err := cmp.Or(startErr, endErr, starts.Error(), ends.Error()); err != nil {
		return nil, fmt.Errorf("topic %s: %w", topic, err)
	}
	committed, err := f.committed(ctx, adm)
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
func (f *consumeFlags) options(topic string, all, left map[int32]span) []kgo.Opt {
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
	if f.kind == operate.KindConsumer {
		opts = append(opts, kgo.ServerSideBalancer())
	}
	switch {
	case f.group != "":
		return append(opts, kgo.ConsumerGroup(f.group), kgo.ConsumeTopics(topic), kgo.AutoCommitMarks(),
			kgo.AutoCommitInterval(time.Second))
	case exact != nil:
		at := map[int32]kgo.Offset{}
		for p, s := range exact {
			at[p] = kgo.NewOffset().At(s.from)
		}
		return append(opts, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: at}))
	}
	return append(opts, kgo.ConsumeTopics(topic))
}

func (f *consumeFlags) run(c *cobra.Command, topic string) error {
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
	plan, err := f.plan(c, topic)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(c.Context())
	defer cancel()
	if file, ok := out.(*ui.Output); ok {
		go file.Watch(cancel)
	}
	if registry != nil {
		defer registry.Close()
		f.only.decoder = search.NewDecoder(registry, topic)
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
		if err := f.printNewest(ctx, topic, printer, out); !errors.Is(err, context.Canceled) {
			return err
		}
	case !f.exitAtEnd || len(plan.left) > 0:
		return f.printOldest(ctx, c, topic, plan, printer)
	}
	return nil
}

// printOldest prints the records in the order in which a consumer gets them.
func (f *consumeFlags) printOldest(ctx context.Context, c *cobra.Command, topic string, plan *plan,
	printer *records.Printer,
) error {
	watch, stopWatch := f.b.WatchAdvertised(c)
	defer stopWatch()
	cl, err := f.b.Client(c.Context(), append(plan.opts, watch)...)
	if err != nil {
		return err
	}
	defer cl.Close()
	marks, closeMarks, err := f.openUncommitted(ctx, topic, c.Flags().Changed("isolation"), f.only.warnings)
	if err != nil {
		return err
	}
	defer closeMarks()
	r := &reading{
		consumeFlags: f, topic: topic, cl: cl, adm: kadm.NewClient(cl), left: plan.left,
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
	left map[int32]span // nil without --exit-at-end
}

func (f *consumeFlags) plan(c *cobra.Command, topic string) (*plan, error) {
	cl, err := f.b.Client(c.Context())
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	n, err := connect.AwaitTopic(c.Context(), cl, topic, false)
	if err != nil {
		return nil, err
	}
	if int(f.partition) >= n {
		return nil, fmt.Errorf("topic %s has no partition %d: it has %d", topic, f.partition, n)
	}
	if f.newestFirst {
		return &plan{}, nil
	}
	if f.group != "" {
		f.kind = group.KindOf(c.Context(), operate.New(cl, nil), f.group)
	}
	if f.kind == operate.KindShare {
		return nil, hint.With(fmt.Errorf("group %s is a share group, which this command cannot join", f.group),
			"without --group, --partition P --offset N reads from a start offset of 'chronik group describe'")
	}
	if f.kind == operate.KindStreams {
		return nil, hint.With(fmt.Errorf("group %s is a Streams group, which this command cannot join", f.group),
			"without --group, --partition P --offset N reads from an offset of 'chronik group describe'")
	}
	f.checkGroupStart(c.Context(), kadm.NewClient(cl), topic)
	p := &plan{}
	if !f.exitAtEnd && f.partition < 0 && f.only.fromText == "" {
		p.opts = f.options(topic, nil, nil)
		return p, nil
	}
	all, err := f.spans(c.Context(), kadm.NewClient(cl), topic)
	if err != nil {
		return nil, err
	}
	if s, ok := all[f.partition]; ok {
		if err := f.checkOffset(topic, s); err != nil {
			return nil, err
		}
	}
	if f.exitAtEnd {
		p.left = maps.Clone(all)
		maps.DeleteFunc(p.left, func(_ int32, s span) bool { return s.from >= s.to })
	}
	if f.exitAtEnd && (!f.readsOld() || f.only.from.Name == "latest") {
		fmt.Fprintln(c.ErrOrStderr(),
			"chronik: hint: consume begins at the end of the topic; --from-beginning reads the stored records")
	}
	p.opts = f.options(topic, all, p.left)
	return p, nil
}

// checkGroupStart warns if the offsets of the group replace --from-beginning.
func (f *consumeFlags) checkGroupStart(ctx context.Context, adm *kadm.Client, topic string) {
	if !f.fromBeginning {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	committed, _ := f.committed(ctx, adm) // the consumer reports the same error, or waits until it passes
	for _, offset := range committed[topic] {
		if offset.At > 0 {
			f.only.warnings.once(fmt.Sprintf("--from-beginning has no effect where group %s has committed offsets: "+
				"'chronik group reset' changes them", f.group))
		}
	}
}

// reading is the state of a running consume command.
type reading struct {
	*consumeFlags
	topic   string
	cl      *kgo.Client
	adm     *kadm.Client
	left    map[int32]span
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
	}
	return nil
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
	switch err := obstacle(ctx, r.cl, r.topic); {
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
	starts, err := r.adm.ListStartOffsets(ctx, r.topic)
	if err := cmp.Or(err, starts.Error()); err != nil {
		return fmt.Errorf("topic %s: %w", r.topic, err)
	}
	committed, err := r.committed(ctx, r.adm)
	if err != nil {
		return err
	}
	for p, s := range r.left {
		start, ok := starts.Lookup(r.topic, p)
		cm, hasCommit := committed.Lookup(r.topic, p)
		if ok && start.Offset >= s.to || hasCommit && cm.At >= s.to {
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
		if err := r.checkFirst(r.topic, rec); err != nil {
			return false, err
		}
		if r.left != nil {
			s, wanted := r.left[rec.Partition]
			if !wanted || rec.Offset >= s.to {
				delete(r.left, rec.Partition)
				continue
			}
			if rec.Offset+1 == s.to {
				delete(r.left, rec.Partition)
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
