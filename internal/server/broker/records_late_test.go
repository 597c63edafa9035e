//go:build integration

package broker

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// TestLateRecords: records with an old time do not hide the newest ones of their partition, or a warning says so.
func TestLateRecords(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.must(1, "POST", "/v1/topics?topic=t&partitions=10", new(any))
		cl := c.client(1, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("t"))
		begin := time.Now().Add(-time.Hour)
		// One record from the future must not bring its whole partition to the front.
		batch := []*kgo.Record{{Partition: 1, Value: []byte("r"), Timestamp: time.Now().Add(30 * time.Minute)}}
		for i := range 200 {
			at := begin.Add(time.Duration(i) * time.Second)
			r := &kgo.Record{Partition: int32(i % 2), Value: fmt.Append(nil, "r", i), Timestamp: at}
			batch = append(batch, r)
		}
		sendLate := func(n int) {
			for range n {
				batch = append(batch, &kgo.Record{Value: []byte("late"), Timestamp: begin.Add(-time.Hour)})
			}
			testkit.NoErr(t, cl.ProduceSync(t.Context(), batch...).FirstErr())
			batch = nil
		}
		sendLate(3)
		for query, want := range map[string]string{
			"order=newest&limit=7":            "r199 late late late r198 r197 r196",
			"from=latest&limit=7":             "r199 late late late r198 r197 r196",
			"order=newest&limit=4&contains=r": "r199 r198 r197 r196",
		} {
			page, _ := c.page(query)
			var got []string
			for _, r := range page.Records {
				got = append(got, string(r.Value))
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: %s, want %s", query, got, want)
			}
		}
		if got := c.search("order=newest&limit=30"); len(got) != 204 {
			t.Errorf("all pages have %d records", len(got))
		}
		sendLate(300)
		for _, query := range []string{"limit=7", "partition=0&before=59m"} {
			var page adminapi.Records
			c.must(2, "GET", "/v1/topics/t/records?order=newest&"+query, (*raw)(&page))
			testkit.Golden(t, query, strings.Join(page.Warnings, "\n"), testkit.MaskTimes)
			if len(page.Warnings) == 0 || page.Partial != (query == "limit=7") {
				t.Errorf("%s: partial %v, warnings %q", query, page.Partial, page.Warnings)
			}
		}
	})
}

// TestScatteredLateRecords: the other records keep their order on all pages. The markers of their transactions have the
// present time, and are no reason for a warning.
func TestScatteredLateRecords(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.must(1, "POST", "/v1/topics?topic=t&partitions=4", new(any))
		cl := c.client(1, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic("t"),
			kgo.TransactionalID("copy"))
		random, at := rand.New(rand.NewPCG(1, 2)), time.Now().Add(-time.Hour)
		late := at.Add(-time.Hour)
		var want []int64
		for _, count := range []int{300, 700} {
			var records []*kgo.Record
			for range count {
				at = at.Add(time.Second)
				r := &kgo.Record{Partition: random.Int32N(4), Timestamp: late}
				if random.IntN(10) > 0 {
					r.Timestamp = at
					want = append(want, at.UnixMilli())
				}
				records = append(records, r)
			}
			testkit.NoErr(t, cl.BeginTransaction())
			testkit.NoErr(t, cl.ProduceSync(t.Context(), records...).FirstErr())
			testkit.NoErr(t, cl.EndTransaction(t.Context(), kgo.TryCommit))
		}
		slices.Reverse(want)
		for _, limit := range []string{"7", "50"} {
			got := timesOf(adminapi.Records{Records: c.search("order=newest&limit=" + limit)})
			got = slices.DeleteFunc(got, func(ms int64) bool { return ms == late.UnixMilli() })
			if !slices.Equal(got, want) {
				t.Errorf("pages of %s have %d of %d records, or another order", limit, len(got), len(want))
			}
		}
	})
}
