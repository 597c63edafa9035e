package txn

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A transaction with the longest timeout outlasts the retention of its id, and ends no earlier than its timeout.
func TestLongestTimeout(t *testing.T) {
	const longest = math.MaxInt32 * time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		w := newWorldWith(t, time.Minute)
		c := w.leader()
		c.shard.Do(func() { c.opt.Settings = w.settingsWith(longest) })
		req := kmsg.NewPtrInitProducerIDRequest()
		req.Version, req.TransactionalID, req.TransactionTimeoutMillis = 5, new("a"), math.MaxInt32
		answered := make(chan *kmsg.InitProducerIDResponse, 1)
		c.Init(t.Context(), req, func(resp *kmsg.InitProducerIDResponse) { answered <- resp })
		resp := <-answered
		p := Producer{resp.ProducerID, resp.ProducerEpoch}
		expect(t, w.enlist(p, true, 7)(), nil)

		time.Sleep(5 * time.Minute)
		w.resign() // no timers run while the weeks pass
		time.Sleep(longest - 10*time.Minute)
		w.elect(1)
		time.Sleep(5*time.Minute - 2*time.Second)
		w.sent()
		if got, err := w.leader().Describe("a"); err != nil || got.Phase != PhaseOpen || got.Hangs() {
			t.Errorf("%+v, %v", got, err)
		}
		time.Sleep(4 * time.Second)
		w.sent("7:abort 100/1")
		expect(t, w.end(4, p, true)(), kerr.ProducerFenced)
	})
}
