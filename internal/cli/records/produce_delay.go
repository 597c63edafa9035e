package records

import (
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/param"
	"chronik/internal/cli/ui"
	"chronik/internal/storage/record"
)

// delivery is the value of --deliver-at: a time, or else a duration after the sending of each record.
type delivery struct {
	at    time.Time
	after time.Duration
}

func parseDelivery(text string) (*delivery, error) {
	if at, ok := param.ParseTime(text, time.Local); ok {
		d := &delivery{at: at}
		if _, err := record.ParseDeliverAt(d.header().Value); err == nil {
			return d, nil
		}
	} else if after, err := config.ParseDuration(text); err == nil && after >= 0 {
		return &delivery{after: after}, nil
	}
	return nil, ui.Usagef("--deliver-at %q: want a duration such as 10m, a time such as 2026-12-24T18:00:00Z, or "+
		"milliseconds since 1970", text)
}

// header returns the header for a record that is sent now. It rounds up, so that no job is early.
func (d *delivery) header() kgo.RecordHeader {
	at := d.at
	if at.IsZero() {
		at = time.Now().Add(d.after)
	}
	ms := at.Add(time.Millisecond - 1).UnixMilli()
	return kgo.RecordHeader{Key: record.DeliverAtHeader, Value: strconv.AppendInt(nil, ms, 10)}
}
