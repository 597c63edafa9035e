//go:build integration

package integration

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

func (q *queue) keys(topic string) (keys []string) {
	for _, r := range testkit.Must(q.Read(topic, 0)).Records {
		if !r.Marker && !r.Aborted {
			keys = append(keys, string(r.Key))
		}
	}
	return keys
}

// TestRedriveBringsNothingBack erases a key between the read of its dead-letter record and the write of the copy.
func TestRedriveBringsNothingBack(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		q.createNotes()
		jobs := []*kgo.Record{
			{Topic: "jobs", Key: []byte("c-7"), Value: []byte("to forget")},
			{Topic: "jobs", Key: []byte("c-8"), Value: []byte("to keep")},
		}
		testkit.NoErr(t, q.producer.ProduceSync(t.Context(), jobs...).FirstErr())
		q.giveUp(jobs...)
		foreign := &kgo.Record{Topic: "dlq.jobs", Key: []byte("c-7"), Value: []byte("of another topic")}
		testkit.NoErr(t, q.producer.ProduceSync(t.Context(), foreign).FirstErr())

		var e api.Erasure
		t.Log(q.watchedRun(func(key kmsg.Key) error {
			if key != kmsg.Produce || e.ID != "" {
				return nil
			}
			return q.Do(http.MethodPost, 1, "/v1/erasures?topic=jobs", strings.NewReader(`{"keys":["c-7"]}`), &e)
		}))
		q.r.Eventually(time.Minute, "the erasure", func() error {
			if err := q.Get(1, "/v1/erasures/"+e.ID, &e); err != nil || e.State != api.ErasureDone {
				return errors.Join(err, fmt.Errorf("%+v", e))
			}
			return nil
		})
		q.r.Eventually(5*time.Minute, "a further redrive", func() error { return q.retry(nil) })

		inJobs, dead := q.keys("jobs"), q.keys("dlq.jobs")
		if !slices.Equal(inJobs, []string{"", "", "c-8", "c-8"}) || !slices.Equal(dead, []string{"", "c-8", "c-7"}) {
			t.Errorf("jobs has %q, and the dead-letter topic %q", inJobs, dead)
		}
		if files := q.FilesWith("to forget"); len(files) > 0 || e.Records != 2 {
			t.Errorf("%q have the record; the receipt counts %d", files, e.Records)
		}
	})
}
