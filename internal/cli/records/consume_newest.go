package records

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
)

// pageRecords is the highest number of records that --newest-first asks for at once.
const pageRecords = 500

// leaderPause is the time between two tries to read a partition.
const leaderPause = 200 * time.Millisecond

// printNewest prints the records from the end to the beginning, with the search of the web console.
func (f *consumeFlags) printNewest(ctx context.Context, topic string, printer *records.Printer, out io.Writer) error {
	cl, err := f.b.Client(ctx)
	if err != nil {
		return err
	}
	defer cl.Close()
	cluster := records.New(cl, nil)
	q := &records.Query{
		Topic: topic, Partition: f.partition, From: f.only.from, Newest: true, Before: f.only.before,
		Filter: f.only.filter, Decoder: f.only.decoder, Whole: true, Limit: pageRecords,
	}
	for printed, end := int64(0), false; !end && (f.max == 0 || printed < f.max); {
		if f.max > 0 {
			q.Limit = int(min(pageRecords, f.max-printed))
		}
		page, err := f.nextPage(ctx, cluster, q)
		if err != nil {
			return err
		}
		var b []byte
		for _, r := range page.Matches {
			if f.admits(r.Transaction) {
				b = printer.Append(ctx, b, r.Whole, r.Transaction)
				printed++
			}
		}
		if ctx.Err() != nil {
			return ctx.Err() // Ctrl-C may have ended the request for a schema
		}
		if _, err := out.Write(b); err != nil {
			return err
		}
		q.Next, end = page.Summary.Next, page.Summary.End
	}
	return nil
}

// nextPage returns the next records. Without one partition the order would be wrong, so it waits for a new leader.
func (f *consumeFlags) nextPage(ctx context.Context, c *records.Client, q *records.Query) (*records.Page, error) {
	var page *records.Page
	for began := time.Now(); ; {
		limited, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
		var err error
		page, err = c.Scan(limited, q)
		cancel()
		if err != nil || ctx.Err() != nil {
			return nil, errors.Join(ctx.Err(), err)
		}
		if len(page.Summary.Errors) == 0 {
			break
		}
		err = fmt.Errorf("%s-%d: %s", q.Topic, page.Summary.Errors[0].Partition, page.Summary.Errors[0].Error)
		if time.Since(began) > connect.AdminTimeout {
			return nil, err
		}
		f.only.warnings.once(fmt.Sprintf("%s-%d cannot be read, so the search waits for it for %.0f s", q.Topic,
			page.Summary.Errors[0].Partition, connect.AdminTimeout.Seconds()))
		task.Sleep(ctx, leaderPause)
	}
	for _, text := range page.Summary.Warnings {
		f.only.warnings.once(text)
	}
	if q.Filter != nil {
		f.only.checked += page.Summary.Scanned
		f.only.found += int64(len(page.Matches))
	}
	return page, nil
}

// admits reports whether a record with this outcome is printed. It warns unless the user can know the outcome.
func (f *consumeFlags) admits(outcome adminapi.Outcome) bool {
	switch {
	case outcome == adminapi.OutcomeCommitted:
	case outcome == adminapi.OutcomeAborted && f.hidesAborted():
		return false
	case f.isolation == "read_committed":
		f.only.warnings.once("records of " + outcome.Describe() + " were left out")
		return false
	case !f.json:
		warnOfOutcome(f.only.warnings, outcome)
	}
	return true
}
