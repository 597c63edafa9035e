package records

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/param"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// parsePosition reads --from or --before. It also takes a local time, as 'chronik backup list' prints it.
func parsePosition(flag, text string) (param.Position, error) {
	p, err := param.ParsePosition(text, time.Now(), time.Local)
	if err != nil {
		return p, ui.Usagef("--%s %w", flag, err)
	}
	return p, nil
}

// stopBefore moves the end of each range back to the position of --before.
func (s *selection) stopBefore(
	ctx context.Context, adm records.OffsetLister, topic string, all map[int32]span,
) (err error) {
	if s.before == nil {
		return nil
	}
	var since kadm.ListedOffsets
	if !s.before.Time.IsZero() {
		ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
		defer cancel()
		since, err = adm.ListOffsetsAfterMilli(ctx, s.before.Millis(), topic)
		if err := cmp.Or(err, since.Error()); err != nil {
			return fmt.Errorf("topic %s: %w", topic, err)
		}
	}

	reached, empty := false, true
	for p, one := range all {
		to, inside := s.before.In(one.from, since[topic][p].Offset, one.to)
		reached, empty = reached || inside, empty && to <= one.from
		all[p] = span{one.from, min(to, one.to)}
	}
	switch {
	case !reached || s.before.Time.After(time.Now()):
		s.warnings.once("--before " + s.beforeText + " is beyond the end of " + topic +
			": the command stops at the current end")
	case empty:
		s.warnings.once("the range before " + s.beforeText + " has no records of " + topic)
	}
	return nil
}

// startAtLast moves the beginning of each range to the first of its last records. Offsets cannot be subtracted for
// that: transaction markers, aborted records and the gaps of compaction have offsets, too.
func (f *consumeFlags) startAtLast(ctx context.Context, cl *kgo.Client, topic string, all map[int32]span) error {
	if f.last < 0 {
		return nil
	}
	client := records.New(cl, nil)
	for p, one := range all {
		if one.to-one.from <= f.last {
			continue
		}
		q := &records.Query{Topic: topic, Partition: p, Newest: true, Before: &param.Position{Offset: one.to}}
		from := one.to
		for missing, end := f.last, false; missing > 0 && !end; {
			q.Limit = int(min(pageRecords, missing))
			page, err := f.nextPage(ctx, client, q)
			if err != nil {
				return err
			}
			for _, r := range page.Matches {
				if !f.hidesAborted() || r.Transaction != adminapi.OutcomeAborted {
					from = min(from, r.Offset)
					missing--
				}
			}
			q.Next, end = page.Summary.Next, page.Summary.End
		}
		all[p] = span{from, one.to}
	}
	return nil
}

func (f *consumeFlags) offsetLister(adm *kadm.Client) records.OffsetLister {
	if f.partition < 0 {
		return records.OffsetLister{Client: adm}
	}
	return records.OffsetLister{Client: adm, Partitions: []int32{f.partition}}
}
