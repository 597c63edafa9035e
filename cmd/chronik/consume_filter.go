package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/operate"
	"chronik/internal/schemaclient"
)

// selection has the flags of consume that select records, as the search of the web console does.
type selection struct {
	conditions operate.Conditions
	keyText    string
	fromText   string

	key     []byte // nil: each key is right
	from    operate.Position
	filter  *operate.Filter
	decoder *operate.Decoder
	errs    io.Writer // nil after the warning about schemas
}

func (s *selection) register(c *cobra.Command) {
	c.Flags().StringVar(&s.fromText, "from", "", "start in each partition at earliest, latest, an offset, a time such "+
		"as 2026-12-24T18:00:00Z, or an age such as 2h")
	c.Flags().StringVar(&s.keyText, "key", "", "print only records with exactly this key")
	c.Flags().StringVar(&s.conditions.Contains, "contains", "",
		"print only records with this text in the key, the value or the value of a header")
	c.Flags().StringVar(&s.conditions.Regex, "regex", "",
		"the same for a regular expression (RE2); (?i) at its beginning ignores the case")
	c.Flags().StringArrayVar(&s.conditions.Fields, "field", nil, "print only records whose JSON or decoded value has "+
		"this field, such as customer.name=Ada or only customer.name; repeatable")
	c.Flags().StringArrayVar(&s.conditions.Headers, "header", nil,
		"print only records with this header, name=value or only the name; repeatable")
}

func (s *selection) check(c *cobra.Command) (err error) {
	given := c.Flags().Changed
	if given("key") {
		s.key = append([]byte{}, s.keyText...)
	}
	if s.filter, err = operate.ParseConditions(s.conditions); err != nil {
		return usagef("%w", err)
	}
	if !given("from") {
		return nil
	}
	for _, other := range []string{"from-beginning", "offset", "group"} {
		if given(other) {
			return usagef("--from and --%s exclude each other", other)
		}
	}
	if s.from, err = operate.ParsePosition(s.fromText, time.Now()); err != nil {
		return usagef("--from %w", err)
	}
	return nil
}

// start moves the beginning of each range to the position of --from. The ranges begin at the first readable records.
func (s *selection) start(ctx context.Context, adm *kadm.Client, topic string, all map[int32]span) (err error) {
	var since kadm.ListedOffsets
	if !s.from.Time.IsZero() {
		since, err = adm.ListOffsetsAfterMilli(ctx, s.from.Time.UnixMilli(), topic)
		if err := firstErr(err, since.Error()); err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}
	for p, one := range all {
		at, _ := since.Lookup(topic, p)
		if s.from.Name == "latest" {
			at.Offset = one.to
		}
		all[p] = span{min(max(one.from, at.Offset, s.from.Offset), one.to), one.to}
	}
	return nil
}

// useRegistry makes the conditions apply to the JSON of keys and values that have a schema.
func (s *selection) useRegistry(finder schemaclient.Finder, topic string, errs io.Writer) {
	s.decoder, s.errs = operate.NewDecoder(finder, topic), errs
}

// wants reports whether a record is printed. The error is that of the context.
func (s *selection) wants(ctx context.Context, rec *kgo.Record) (bool, error) {
	if s.key != nil && (rec.Key == nil || !bytes.Equal(rec.Key, s.key)) {
		return false, nil
	}
	if s.filter == nil {
		return true, nil
	}
	plain := operate.Plain(rec)
	wanted, err := s.filter.Matches(ctx, &plain, s.decoder)
	if doubt := s.decoder.Doubt(); doubt != nil && s.errs != nil && err == nil {
		warn(s.errs, []string{
			"keys or values that cannot be decoded are searched as bytes: " + schemaclient.Printable(doubt.Error()),
		})
		s.errs = nil
	}
	return wanted, err
}
