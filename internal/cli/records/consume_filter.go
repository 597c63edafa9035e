package records

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/hint"
	"chronik/internal/base/param"
	"chronik/internal/cli/ui"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
)

// selection has the flags of consume that select records, as the search of the web console does.
type selection struct {
	conditions search.Conditions
	keyText    string
	fromText   string
	beforeText string

	from    param.Position
	before  *param.Position
	filter  *search.Filter
	decoder *search.Decoder
	// repeated has the flags of which only the last value counts.
	repeated []string

	warnings *warnings
	// checked counts the records that the filter has seen, and found those that it has accepted.
	checked, found int64
	warnedOfBytes  bool // the decoder's error is reported
	// explained has the causes of the filter's caveats that are reported.
	explained map[string]bool
}

// singleFlag is a flag with one value. It notes if it gets several.
type singleFlag struct {
	pflag.Value
	again func()
	set   bool
}

// Set implements pflag.Value.
func (f *singleFlag) Set(text string) error {
	if f.set && text != f.String() {
		f.again()
	}
	f.set = true
	return f.Value.Set(text)
}

func (s *selection) register(c *cobra.Command) {
	c.Flags().StringVar(&s.fromText, "from", "", "start in each partition at earliest, latest, an offset, a time such "+
		"as 2026-12-24T18:00:00Z, or an age such as 2h; --newest-first stops there")
	c.Flags().StringVar(&s.beforeText, "before", "", "stop in each partition before this offset, time or age; "+
		"--newest-first starts there")
	c.Flags().StringVar(&s.conditions.Where, "where", "", "print only records with this text, or that meet "+
		"conditions such as 'status = PAID and total > 990'")
	c.Flags().StringVar(&s.keyText, "key", "", "print only records with this key: its text, its integer, or with "+
		"--decode its JSON")
	c.Flags().StringVar(&s.conditions.Contains, "contains", "",
		"print only records with this text in the key, the value or the value of a header")
	c.Flags().StringVar(&s.conditions.Regex, "regex", "",
		"the same for a regular expression (RE2); (?i) at its beginning ignores the case")
	c.Flags().StringArrayVar(&s.conditions.Fields, "field", nil, "print only records whose JSON or decoded value has "+
		"this field, such as customer.name=Ada or only customer.name; repeatable")
	c.Flags().StringArrayVar(&s.conditions.Headers, "header", nil,
		"print only records with this header, name=value or only the name; repeatable")
	for _, name := range []string{"where", "key", "contains", "regex"} {
		flag := c.Flag(name)
		flag.Value = &singleFlag{Value: flag.Value, again: func() { s.repeated = append(s.repeated, name) }}
	}
}

func (s *selection) check(c *cobra.Command) (err error) {
	given := c.Flags().Changed
	if given("key") {
		s.conditions.Key = append([]byte{}, s.keyText...)
	}
	s.warnings, s.explained = newWarnings(c.ErrOrStderr()), map[string]bool{}
	for _, name := range s.repeated {
		s.warnings.once("--" + name + " has several values, and only the last one counts")
	}
	if s.filter, err = search.ParseConditions(s.conditions); err != nil {
		return ui.Usagef("%w", err)
	}
	if given("before") {
		before, err := parsePosition("before", s.beforeText)
		if err != nil {
			return err
		}
		s.before = &before
	}
	if !given("from") {
		return nil
	}
	for _, other := range []string{"from-beginning", "group"} {
		if given(other) {
			return ui.Usagef("--from and --%s exclude each other", other)
		}
	}
	s.from, err = parsePosition("from", s.fromText)
	return err
}

// start moves the beginning of each range to the position of --from. The ranges begin at the first readable records.
func (s *selection) start(ctx context.Context, adm records.OffsetLister, topic string, all map[int32]span) (err error) {
	var since kadm.ListedOffsets
	if !s.from.Time.IsZero() {
		since, err = adm.ListOffsetsAfterMilli(ctx, s.from.Millis(), topic)
		if err := cmp.Or(err, since.Error()); err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	reached, found := false, false
	for p, one := range all {
		at, _ := since.Lookup(topic, p)
		from, inside := s.from.In(one.from, at.Offset, one.to)
		reached = reached || inside
		found = found || from < one.to
		all[p] = span{min(from, one.to), one.to}
	}
	if !found && s.from.InFuture(time.Now()) {
		s.warnings.once("--from " + s.fromText + " is in the future: the command starts at the ends")
	}
	if !reached && s.from.Offset > 0 {
		s.warnings.once(fmt.Sprintf("--from %d is an offset beyond the end of each partition: the command starts at "+
			"the ends", s.from.Offset))
	}
	return nil
}

// wants reports whether a record is printed. The error is that of the context.
func (s *selection) wants(ctx context.Context, rec *kgo.Record) (bool, error) {
	if s.filter == nil {
		return true, nil
	}
	plain := records.Plain(rec)
	wanted, err := s.filter.Matches(ctx, rec.Partition, &plain, s.decoder)
	if cause := s.decoder.Err(); cause != nil && !s.warnedOfBytes && err == nil {
		s.warnedOfBytes = true
		s.warnings.once("keys or values that cannot be decoded are searched as bytes: " + cause.Error())
	}
	s.checked++
	if wanted {
		s.found++
	}
	return wanted, err
}

// explain reports why the conditions have found nothing, and the records that they could not check. A command that
// waits for new records reports each cause once. At its end, it reports the final numbers.
func (s *selection) explain(atEnd bool) {
	if s.checked == 0 {
		return
	}
	for _, d := range s.filter.Caveats() {
		text := d.String()
		if d.Cause == search.CauseNoDecoder {
			text += " --decode searches their JSON."
		}
		if atEnd || !s.explained[d.Cause] {
			s.warnings.once(text)
		}
		s.explained[d.Cause] = true
	}
	for _, text := range slices.Concat(s.filter.Warnings(), s.filter.Unseen()) {
		s.warnings.once(text)
	}
	if absent := s.filter.Absent(); s.found == 0 && len(absent) > 0 {
		s.warnings.once(absent[0])
	}
}

func (f *consumeFlags) registerCommitSkipped(c *cobra.Command) {
	c.Flags().BoolVar(&f.commitSkipped, "commit-skipped", false,
		"with --group and a search: also commit the records that do not match, so that the group never gets them")
	c.Flags().BoolVar(&f.commitSkipped, "yes", false, "the same as --commit-skipped")
	c.Flag("yes").Hidden = true
}

// checkSkipping refuses a search that would consume the backlog of a group. A script that continues a search with a
// group of its own asks for that.
func (f *consumeFlags) checkSkipping() error {
	if f.group == "" || f.only.filter == nil || f.commitSkipped {
		return nil
	}
	return hint.With(ui.Usagef("a search with --group also commits the records that it does not print, so group %s "+
		"would never get them", f.group),
		"to only search, replace --group by --from-beginning; if the group exists only for this search, add "+
			"--commit-skipped")
}

// checkOffset compares --offset with the range of its partition.
func (f *consumeFlags) checkOffset(topic string, s span) error {
	switch {
	case f.offset < 0:
	case f.offset > s.to:
		return hint.With(fmt.Errorf("offset %d is beyond the end of %s-%d, which is %d", f.offset, topic,
			f.partition, s.to),
			"without --offset, consume waits for new records")
	case f.exactOffset && (f.offset < s.from || f.offset == s.to):
		return f.noRecord(topic)
	case f.offset < s.from:
		f.only.warnings.once(fmt.Sprintf("the record at offset %d of %s-%d is deleted: the command starts at offset %d",
			f.offset, topic, f.partition, s.from))
	default:
		f.awaitsOffset = true
	}
	return nil
}

// checkFirst warns if the first record is not the one at --offset. With --exact-offset, that is an error.
func (f *consumeFlags) checkFirst(topic string, rec *kgo.Record) error {
	if !f.awaitsOffset {
		return nil
	}
	f.awaitsOffset = false
	switch {
	case rec.Offset == f.offset && !rec.Attrs.IsControl():
	case f.exactOffset:
		return f.noRecord(topic)
	default:
		f.only.warnings.once(f.noRecord(topic).Error() + ": the command starts with the next one")
	}
	return nil
}

func (f *consumeFlags) noRecord(topic string) error {
	kind := ui.Either(f.isolation == "read_committed", "committed record", "record")
	return hint.With(fmt.Errorf("%s-%d has no %s at offset %d", topic, f.partition, kind, f.offset),
		"compaction and retention remove records, and the end of a transaction takes an offset; without "+
			"--exact-offset, consume starts with the next record")
}
