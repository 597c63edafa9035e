package record

import (
	"fmt"
	"slices"
	"strconv"
	"time"
)

// DeliverAtHeader is the header with the time before which no share group gets a record, if its topic allows that.
const DeliverAtHeader = "chronik.deliver.at"

// The numbers that count as Unix milliseconds: from 1973 to the end of 9999. Others have the wrong unit.
const (
	minDeliverAt = 100_000_000_000
	maxDeliverAt = 253_402_300_799_999
)

// maxDeliverAtBytes is more than the longest time needs.
const maxDeliverAtBytes = 64

// DeliverAt returns the time in the record's last DeliverAtHeader, in Unix milliseconds. Without one it returns 0.
func (r Record) DeliverAt() (int64, error) {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == DeliverAtHeader {
			return ParseDeliverAt(h.Value)
		}
	}
	return 0, nil
}

// ParseDeliverAt reads the value of a DeliverAtHeader: Unix milliseconds as text, or a time of RFC 3339. It rounds up
// to a whole millisecond.
func ParseDeliverAt(value []byte) (int64, error) {
	if len(value) > maxDeliverAtBytes {
		return 0, fmt.Errorf("the header %s has %d bytes, which is too long for a time", DeliverAtHeader, len(value))
	}
	if ms, err := strconv.ParseInt(string(value), 10, 64); err == nil {
		if ms < minDeliverAt || ms > maxDeliverAt {
			return 0, fmt.Errorf("the header %s has the number %d, which is not in milliseconds since 1970",
				DeliverAtHeader, ms)
		}
		return ms, nil
	}
	at, err := time.Parse(time.RFC3339, string(value))
	if err != nil {
		return 0, fmt.Errorf("the header %s has %q, which is neither Unix milliseconds as text nor a time such as "+
			"2030-01-31T08:00:00Z", DeliverAtHeader, value)
	}
	return at.Add(time.Millisecond - 1).UnixMilli(), nil
}
