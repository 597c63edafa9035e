package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/check/waiting"
)

// withAdmin calls f with a new client, which knows nothing of earlier clusters and topics.
func (a *application) withAdmin(ctx context.Context, f func(*kadm.Client) error) error {
	return a.withClient(ctx, func(cl *kgo.Client) error { return f(kadm.NewClient(cl)) })
}

// ends returns the end of each partition that has records.
func (a *application) ends(ctx context.Context, topics ...string) (map[partition]int64, error) {
	ends := map[partition]int64{}
	return ends, a.withAdmin(ctx, func(adm *kadm.Client) error {
		listed, err := adm.ListEndOffsets(ctx, topics...)
		listed.Each(func(end kadm.ListedOffset) {
			if end.Offset > 0 {
				ends[partition{end.Topic, end.Partition}] = end.Offset
			}
		})
		return cmp.Or(err, listed.Error())
	})
}

// caughtUp returns nil if the pipeline has nothing to do.
func (a *application) caughtUp(ctx context.Context) error {
	ends, err := a.ends(ctx, orders)
	if err != nil {
		return err
	}
	return a.withAdmin(ctx, func(adm *kadm.Client) error {
		committed, err := adm.FetchOffsets(ctx, billing)
		if err != nil {
			return err
		}
		for p, end := range ends {
			if o, _ := committed.Lookup(p.topic, p.number); o.At < end {
				return fmt.Errorf("it is at offset %d of %d in partition %d", o.At, end, p.number)
			}
		}
		return nil
	})
}

// read reads the committed records of topics, from the first to the last.
func (a *application) read(ctx context.Context, topics ...string) (result, error) {
	found := result{inputs: map[string]int{}, invoices: map[string]int{}, markers: map[recordPosition]bool{}}
	ends, err := a.ends(ctx, topics...)
	if err != nil {
		return found, err
	}
	err = a.withClient(ctx, func(cl *kgo.Client) error {
		for len(ends) > 0 {
			fetches := cl.PollFetches(ctx)
			if err := errors.Join(fetches.Err(), ctx.Err()); err != nil {
				return fmt.Errorf("a reader does not get to the ends %v: %w", ends, err)
			}
			for _, r := range fetches.Records() {
				found.add(r)
				if p := positionOf(r).partition; r.Offset+1 >= ends[p] {
					delete(ends, p)
				}
			}
		}
		return nil
	}, kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	return found, err
}

func (found *result) add(r *kgo.Record) {
	switch {
	case r.Attrs.IsControl():
		found.markers[positionOf(r)] = true
	case r.Topic == reminders:
		found.reminders = append(found.reminders, waiting.Number(r))
	case r.Topic == invoices:
		found.invoices[string(r.Key)]++
	case deadLetterOf(r) == "":
		found.inputs[string(r.Key)]++
	}
}
