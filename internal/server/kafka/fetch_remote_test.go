package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/storage/partition"
)

var errStoreDown = fmt.Errorf("%w: connection refused", partition.ErrRemoteStore)

// remoteTopic returns the partitions of "orders". Each has three records. Those of the first are remote, and reads fail
// so.
func remoteTopic(t *testing.T, f *fakeCluster, partitions int32, err error) []*fakePartition {
	parts := f.topic("orders", partitions, nil)
	for _, p := range parts {
		appendRecords(t, p, 1, 2, 3)
	}
	parts[0].setRemote(err)
	return parts
}

// A loan ends after its bytes are sent, not before.
func TestLoanEndsAfterTheResponse(t *testing.T) {
	h, f := newHandler(t)
	p := remoteTopic(t, f, 1, nil)[0]
	p.loans = make(chan struct{}, 1)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	got := newClient(t, listen(t, h, f), kgo.ConsumeTopics("orders")).PollFetches(ctx)
	if got.NumRecords() != 3 {
		t.Fatalf("%d records: %v", got.NumRecords(), got.Err())
	}
	select {
	case <-p.loans:
	case <-ctx.Done():
		t.Error("the loan has not ended")
	}
}

// Rules S24 and S27: the request waits without a slot for reads, and never hears that its offset is out of range.
func TestRuleS27FetchOfRemoteRecords(t *testing.T) {
	for name, c := range map[string]struct {
		first, then error
		version     int16
		want        string
		took        time.Duration
	}{
		"they come":            {partition.ErrFetching, nil, 12, "records", time.Second},
		"they do not come":     {partition.ErrFetching, partition.ErrFetching, 12, "nothing", 10 * time.Second},
		"the store fails":      {partition.ErrFetching, errStoreDown, 6, "KAFKA_STORAGE_ERROR", 10 * time.Second},
		"an old client":        {errStoreDown, errStoreDown, 5, "NOT_LEADER_FOR_PARTITION", 10 * time.Second},
		"the store comes back": {errStoreDown, nil, 3, "records", time.Second},
		"it is tried again":    {errStoreDown, partition.ErrFetching, 12, "nothing", 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h, f := newHandler(t)
				p := remoteTopic(t, f, 1, c.first)[0]
				time.AfterFunc(time.Second, func() {
					if n := len(h.fetch.reads); n != 0 {
						t.Errorf("a waiting request holds %d slots", n)
					}
					p.setRemote(c.then)
				})
				req, began := waiting(0), time.Now()
				req.Version = c.version
				resp := roundTrip[*kmsg.FetchResponse](t, h, req)
				if got := outcomeOf(resp); got != c.want || time.Since(began) != c.took {
					t.Errorf("%s after %v, want %s after %v", got, time.Since(began), c.want, c.took)
				}
				if got := resp.Topics[0].Partitions[0]; got.ErrorCode == 0 && got.HighWatermark != 3 {
					t.Errorf("high watermark %d", got.HighWatermark)
				}
			})
		})
	}
}

// A response has room for one batch. The local partitions always have one.
func TestRemoteAndLocalPartitionsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := newHandler(t)
		remote := remoteTopic(t, f, 3, partition.ErrFetching)[0]
		c, began := newSessionClient(t, h), time.Now()
		c.maxBytes = 1
		fetch := func(ask ...want) *kmsg.FetchResponse {
			req := c.request(ask)
			req.MaxWaitMillis = 10_000
			return c.send(req)
		}
		wantTold(t, "first", fetch(want{"orders", 0, 0}, want{"orders", 1, 0}, want{"orders", 2, 0}),
			"orders/0 0-3", "orders/1 0-3 records", "orders/2 0-3")
		served := map[string]int{}
		for _, err := range []error{partition.ErrFetching, errStoreDown, nil} {
			remote.setRemote(err)
			for range 6 {
				for _, answer := range answered(fetch()) {
					served[answer]++
				}
			}
		}
		fair := served["orders/0 0-3 records"] == 2 && served["orders/1 0-3 records"] == 8
		if !fair || served["orders/0 error 56"] == 0 || time.Since(began) > 0 {
			t.Errorf("after %v: %v", time.Since(began), served)
		}
	})
}

func TestFollowerServesRemoteRecords(t *testing.T) {
	for want, then := range map[string]error{"records": nil, "node 2": errStoreDown} {
		synctest.Test(t, func(t *testing.T) {
			c, began := atFollower(t), time.Now()
			c.p.setRemote(partition.ErrFetching)
			time.AfterFunc(2500*time.Millisecond, func() { c.p.setRemote(then) })
			c.want("fetch", waiting(0), want)
			if took := time.Since(began); took != 2500*time.Millisecond {
				t.Errorf("%s after %v", want, took)
			}
		})
	}
}

func offsetsAt(version int16, timestamp int64, partitions int) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version, req.Topics = version, []kmsg.ListOffsetsRequestTopic{{Topic: "orders"}}
	for n := range partitions {
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp = int32(n), timestamp
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, rp)
	}
	req.TimeoutMillis = 10_000
	return req
}

func TestListOffsetsOfTiers(t *testing.T) {
	h, f := newHandler(t)
	p := remoteTopic(t, f, 1, errStoreDown)[0]
	appendRecords(t, p, 4, 5)
	for _, c := range []struct {
		start int64
		want  string
	}{{1, "[1 3 2 3]"}, {3, "[3 3 -1 -1]"}} {
		p.start = c.start
		var got []int64
		for _, ask := range []int64{askEarliest, askEarliestLocal, askLatestTiered, askNotTiered} {
			answer := roundTrip[*kmsg.ListOffsetsResponse](t, h, offsetsAt(11, ask, 1)).Topics[0].Partitions[0]
			wantCode(t, "offset", answer.ErrorCode, nil)
			got = append(got, answer.Offset)
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("with the log start %d: %v, want %s", c.start, got, c.want)
		}
	}
}

// 100 searches in remote partitions would take 35 s. The local partition behind them is answered.
func TestSearchByTimeWhileTheStoreHangs(t *testing.T) {
	for version, want := range map[int16]*kerr.Error{2: kerr.NotLeaderForPartition, 11: kerr.KafkaStorageError} {
		synctest.Test(t, func(t *testing.T) {
			h, f := newHandler(t)
			for _, p := range remoteTopic(t, f, 101, nil)[:100] {
				p.setRemote(errStoreDown)
				p.searchTime = 5 * time.Second
			}
			began := time.Now()
			got := roundTrip[*kmsg.ListOffsetsResponse](t, h, offsetsAt(version, 2, 101)).Topics[0].Partitions
			wantCode(t, "first", got[0].ErrorCode, want)
			wantCode(t, "last cold one", got[99].ErrorCode, want)
			if got[100].ErrorCode != 0 || got[100].Offset != 1 || time.Since(began) > 15*time.Second {
				t.Errorf("after %v: %+v", time.Since(began), got[100])
			}
		})
	}
}

func TestShareGroupWaitsForRemoteRecords(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		r.produce(1, 1)
		r.p.setRemote(partition.ErrFetching)
		a, b := r.join("a"), r.join("b")
		a.records, b.records = 1, 1
		r.want(a.fetch(), "")
		r.p.setRemote(errStoreDown)
		began := time.Now()
		r.want(strings.Fields(<-a.send(a.request(time.Second)))[0], "partition:KAFKA_STORAGE_ERROR")
		r.p.setRemote(partition.ErrFetching)
		first, second := a.send(a.request(10*time.Second)), b.send(b.request(10*time.Second))
		time.Sleep(time.Second)
		r.p.setRemote(nil)
		got := []string{<-first, <-second}
		slices.Sort(got)
		r.want(fmt.Sprint(got, time.Since(began)), "[0-0x1 1-1x1] 2s")
	})
}

func TestShareGroupSearchesItsBeginningInTheBackground(t *testing.T) {
	withShareGroup(t, func(t *testing.T, r *shareRig) {
		appendRecords(t, r.p, time.Now().Add(-2*time.Hour).UnixMilli(), time.Now().Add(-time.Minute).UnixMilli())
		r.p.setRemote(errStoreDown)
		r.p.searchTime = 5 * time.Second
		a, began := r.join("a"), time.Now()
		r.want(fmt.Sprint(a.fetch(), time.Since(began)), "0s")
		r.want(strings.Fields(<-a.send(a.request(6 * time.Second)))[0], "partition:KAFKA_STORAGE_ERROR")
		r.p.setRemote(nil)
		r.want(<-a.send(a.request(10*time.Second)), "1-1x1")
	}, "share.auto.offset.reset", "by_duration:PT1H")
}
