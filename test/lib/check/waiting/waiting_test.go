package waiting

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/storage/record"
)

// Job 0 is due after a second, and fails once. Job 7 has the same key, and job 1 another one.
func TestVerdicts(t *testing.T) {
	type delivery struct{ atMs, number, count int }
	for name, c := range map[string]struct {
		want       error
		deliveries []delivery
	}{
		"all is right":               {nil, []delivery{{200, 1, 1}, {1000, 0, 1}, {1320, 0, 2}, {1320, 7, 1}}},
		"before the group's delay":   {ErrEarly, []delivery{{199, 1, 1}}},
		"before the header's time":   {ErrEarly, []delivery{{999, 0, 1}}},
		"no pause":                   {ErrNoPause, []delivery{{1000, 0, 1}, {1319, 0, 2}}},
		"a delayed job is overtaken": {ErrOrder, []delivery{{200, 7, 1}}},
		"a failed job is overtaken":  {ErrOrder, []delivery{{1000, 0, 1}, {1000, 7, 1}, {1320, 0, 2}}},
		"a job never comes":          {ErrUnfinished, []delivery{{200, 1, 1}, {1000, 0, 1}, {1320, 0, 2}}},
		"a failed job never returns": {ErrUnfinished, []delivery{{200, 1, 1}, {1000, 0, 1}}},
		"no second pause":            {ErrNoPause, []delivery{{1000, 0, 1}, {1320, 0, 2}, {1639, 0, 3}}},
		"the first verdict stays":    {ErrEarly, []delivery{{199, 1, 1}, {200, 1, 2}}},
		"a job that is done comes again": {
			nil, []delivery{{200, 1, 1}, {1000, 0, 1}, {1320, 0, 2}, {1320, 7, 1}, {3000, 0, 3}},
		},
		"an overtaking job comes again": {
			ErrOrder, []delivery{{200, 7, 1}, {1000, 0, 1}, {1320, 0, 2}, {3000, 7, 2}},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var j Judge
			began := time.Now()
			for range 8 {
				j.NewJob("jobs")
			}
			for _, d := range c.deliveries {
				time.Sleep(time.Until(began.Add(time.Duration(d.atMs) * time.Millisecond)))
				j.Delivered(d.number, d.count)
			}
			if got := j.Check([]int{0, 1, 7}); !errors.Is(got, c.want) {
				t.Errorf("%s: %v", name, got)
			}
		})
	}
}

// A producer that retries can store jobs in another order, or not at all.
func TestTheLogDecidesTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j Judge
		for range 9 {
			j.NewJob("jobs")
		}
		time.Sleep(time.Second)
		j.Delivered(8, 1)
		j.Delivered(1, 1)

		if err := j.Check([]int{8, 1}); err != nil {
			t.Errorf("in the order of the log: %v", err)
		}
		if err := j.Check([]int{1, 8}); !errors.Is(err, ErrOrder) {
			t.Errorf("against the order of the log: %v", err)
		}
	})
}

// The judge must expect what the records tell the nodes and the workers.
func TestAQueueThatObeysTheRecordsIsAccepted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j Judge
		var stored []int
		for range 16 {
			r := j.NewJob("jobs")
			stored = append(stored, Number(r))
			time.Sleep(time.Until(dueOf(r)))

			released := j.Delivered(Number(r), 1) == kgo.AckRelease
			if released != (string(r.Value) == Failing) {
				t.Fatalf("job %d has the value %q, and its release is %v", Number(r), r.Value, released)
			}
			if released {
				time.Sleep(backoff)
				j.Delivered(Number(r), 2)
			}
		}

		testkit.NoErr(t, j.Check(stored))
	})
}

func dueOf(r *kgo.Record) time.Time {
	for _, h := range r.Headers {
		if h.Key == record.DeliverAtHeader {
			return time.UnixMilli(testkit.Must(record.ParseDeliverAt(h.Value)))
		}
	}
	return r.Timestamp.Add(groupDelay)
}
