package cleaner

import (
	"testing"
	"time"

	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

func TestCauseOfRemoval(t *testing.T) {
	segments := []segment.Info{{MaxTimestamp: 2000}, {BaseOffset: 5, MaxTimestamp: 9000}}
	for want, r := range map[string]partition.Retention{
		"retention.ms=1000": {Ms: 1000, Bytes: 7}, "retention.bytes=7": {Ms: 8000, Bytes: 7},
		"retention.bytes=0": {Ms: -1},
	} {
		rule, newest := causeOfRemoval(segments, 5, r, time.UnixMilli(9000))
		if rule != want || newest != "1970-01-01T00:00:02Z" {
			t.Errorf("%+v: %s, %s", r, rule, newest)
		}
	}
}
