//go:build integration

package integration

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/coordinator/share/sharestate"
)

// delayed reads all pages of two records, each from another node. A record is "partition:offset key reason".
func (s *shareSite) delayed(query string) (text string, last adminapi.DelayedRecords) {
	s.t.Helper()
	for page := range 20 {
		path := "/v1/groups/delayed?group=jobs&limit=2" + query + "&after=" + last.Next
		last = adminapi.DelayedRecords{}
		testkit.NoErr(s.t, s.Get(s.Running()[page%len(s.Running())], path, &last))
		for _, r := range last.Records {
			text += fmt.Sprintf("%d:%d %s %s, ", r.Partition, r.Offset, r.Content.Key, r.Reason)
		}
		if last.Next == "" {
			break
		}
		time.Sleep(1300 * time.Microsecond) // the position of a backoff must not depend on the time
	}
	return text, last
}

func TestDelayedRecordsAreListed(t *testing.T) {
	withShareSite(t, 3, func(s *shareSite) {
		s.create(withDeliverAt(), "share.delivery.order", "key", "share.release.backoff.mode", "fixed",
			"share.release.backoff.ms", "50000")
		testkit.Must(s.admin.UpdatePartitions(s.t.Context(), 3, "work"))
		s.client.ForceMetadataRefresh()
		time.Sleep(35 * time.Second) // the first leaders have settled
		create := &operate.Reset{Group: "jobs", Topic: "work", Create: true, Share: true}
		testkit.Must(operate.New(s.client, nil).Reset(s.t.Context(), create))
		job := func(partition int32, key string, in time.Duration) *kgo.Record {
			r := jobIn(in)
			r.Partition, r.Key = partition, []byte(key)
			return r
		}
		due := time.Now().Add(time.Hour).UnixMilli()
		s.send(job(0, "a", 0), job(0, "b", 0), job(0, "c", 0), job(0, "a", 0), job(0, "d", time.Hour),
			job(1, "e", time.Hour), job(1, "e", 0), job(2, "f", time.Hour), job(2, "g", 30*time.Minute))
		a := s.join("a")
		a.gets("0-2x1")
		a.gets("", ackOf(0, 2, sharestate.Release))
		s.describe()
		time.Sleep(time.Second) // the leaders have read their logs

		for query, want := range map[string]string{
			"": "0:0 a backoff, 0:1 b backoff, 0:2 c backoff, 0:3 a key, 2:1 g time, 0:4 d time, " +
				"1:0 e time, 1:1 e key, 2:0 f time, ",
			"&blocking=true":          "0:0 a backoff, 1:0 e time, ",
			"&topic=work&partition=2": "2:1 g time, 2:0 f time, ",
		} {
			if got, last := s.delayed(query); got != want || len(last.Warnings) > 0 {
				s.t.Errorf("%q:\ngot  %s\nwant %s\n%q", query, got, want, last.Warnings)
			}
		}
		_, page := s.delayed("&partition=1")
		r := page.Records
		if page.Delayed != 2 || r[0].Blocks != 1 || *r[1].BlockedBy != 0 || r[1].Due.UnixMilli() != due {
			s.t.Errorf("the records of one key: %+v", page)
		}

		for _, query := range []string{
			"jobs&after=x", "jobs&partition=3",
			"jobs&limit=1001", "none",
		} {
			err := s.Get(1, "/v1/groups/delayed?group="+query, &page)
			testkit.GoldenErr(s.t, query, err)
		}
	})
}

// Two groups share the topic of their dead-letter records.
func TestPendingDeadLettersAreCounted(t *testing.T) {
	withQueue(t, 1, func(t *testing.T, q *queue) {
		ctx, c := t.Context(), q.command(nil)
		testkit.Must(c.Reset(ctx, &operate.Reset{Group: "others", Topic: "jobs", Create: true, Share: true}))
		testkit.Must(c.AlterGroup(ctx, "others", []kadm.AlterConfig{{Name: deadLetterTopic, Value: new("dlq.jobs")}}, false))
		expect := func(want string) {
			t.Helper()
			var got adminapi.DeadLetterCounts
			testkit.NoErr(t, q.Get(1, "/v1/groups/dead-letters/counts", &got))
			if fmt.Sprint(got.Groups) != want {
				t.Errorf("got %v, want %s", got, want)
			}
		}
		expect("[]")
		q.fail(3)
		q.giveUp(&kgo.Record{Topic: "jobs", Partition: 0, Offset: 0}) // a dead-letter record that is written twice
		expect("[{workers 3 false}]")
		testkit.NoErr(t, q.retry(nil, "0:1"))
		expect("[{workers 2 false}]")
		testkit.NoErr(t, q.retry(nil))
		expect("[]")
		q.fail(1001)
		expect("[{workers 1000 true}]")
	})
}
