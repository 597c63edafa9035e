package operator

import (
	"errors"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// history has one order and one job, which have had their effects. Both are at offset 5.
type history struct {
	l          *ledger
	r          result
	order, job string
}

var (
	noon        = time.Date(2026, time.March, 1, 12, 0, 0, 0, time.UTC)
	firstOrders = partition{topic: orders}
	queue       = partition{topic: jobs}
)

func newHistory() *history {
	h := &history{l: newLedger(), r: result{map[string]int{}, map[string]int{}, map[recordPosition]bool{}, nil}}
	h.order = h.write(firstOrders, 5)
	h.r.invoices[h.order] = 1
	h.job = h.write(queue, 5)
	h.l.run(h.job, 5, "")
	return h
}

func (h *history) write(p partition, offset int64) string {
	name := h.l.add(p.topic, false)
	h.l.acknowledge(name, recordPosition{p, offset}, noon)
	h.l.handle(name, noon)
	h.r.inputs[name] = 1
	return name
}

// loseOrder removes the order. A command names the end of a partition, and a date.
func (h *history) loseOrder(p partition, end int64, asOf time.Time) {
	delete(h.r.inputs, h.order)
	h.l.announce(loss{ends: map[partition]int64{p: end}, asOf: asOf})
}

var histories = []struct {
	name   string
	want   error
	change func(h *history)
}{
	{"nothing happens", nil, func(*history) {}},
	{"an order is skipped", errSkipped, func(h *history) { clear(h.r.invoices) }},
	{"an order is processed twice", errRepeated, func(h *history) { h.r.invoices[h.order]++ }},
	{"an order is stored twice", errStoredTwice, func(h *history) { h.r.inputs[h.order]++ }},
	{"an invoice has no order", errInvented, func(h *history) { h.r.invoices["other"]++ }},
	{"an order without an answer is missing", nil, func(h *history) { h.l.add(orders, false) }},
	{"an order without an answer is skipped", errSkipped, func(h *history) { h.r.inputs[h.l.add(orders, false)]++ }},
	{"a loss is not named", errLost, func(h *history) { delete(h.r.inputs, h.order) }},
	{"a loss is named", nil, func(h *history) { h.loseOrder(firstOrders, 5, noon) }},
	{"the named partition is another", errLost, func(h *history) { h.loseOrder(queue, 5, noon) }},
	{"the named end is too high", errLost, func(h *history) { h.loseOrder(firstOrders, 6, noon) }},
	{"the named date is too late", errLost, func(h *history) { h.loseOrder(firstOrders, 5, noon.Add(time.Second)) }},
	{"the named end counts a marker", nil, func(h *history) {
		h.loseOrder(firstOrders, 6, noon)
		h.r.markers[recordPosition{firstOrders, 5}] = true
	}},
	{"an order after the command is lost", errLost, func(h *history) {
		h.loseOrder(firstOrders, 5, noon)
		delete(h.r.inputs, h.write(firstOrders, 5))
	}},
	{"an offset is ahead of its output", errSkipped, func(h *history) {
		clear(h.r.invoices)
		h.l.announce(loss{ends: map[partition]int64{firstOrders: 6, {topic: invoices}: 0}})
	}},
	{"the command names the pipeline", nil, func(h *history) {
		clear(h.r.invoices)
		h.l.announce(loss{ahead: map[string]bool{orders: true}})
	}},
	{"the command names only the queue", errSkipped, func(h *history) {
		clear(h.r.invoices)
		h.l.announce(loss{ahead: map[string]bool{jobs: true}})
	}},
	{"work from before the named date is skipped", errSkipped, func(h *history) {
		clear(h.r.invoices)
		h.l.announce(loss{ahead: map[string]bool{orders: true}, asOf: noon.Add(time.Second)})
	}},
	{"work from before the named date is repeated", errRepeated, func(h *history) {
		h.l.announce(loss{asOf: noon.Add(time.Second)})
		h.r.invoices[h.order]++
	}},
	{"work during a backup on request is repeated", nil, func(h *history) {
		h.l.announce(loss{asOf: noon.Add(time.Second), offsetsEarlier: time.Second})
		h.r.invoices[h.order]++
	}},
	{"later work is repeated", nil, func(h *history) {
		h.l.announce(loss{asOf: noon})
		h.r.invoices[h.order]++
	}},
	{"a job never runs", errNeverRun, func(h *history) { h.write(queue, 6) }},
	{"a job that was sent back is delivered twice", nil, func(h *history) {
		h.l.run(h.job, 6, "0:0")
		h.l.run(h.job, 6, "0:0")
	}},
	{"a job is sent back twice", errSentTwice, func(h *history) {
		h.l.run(h.job, 6, "0:0")
		h.l.run(h.job, 7, "0:0")
	}},
	{"a restored cluster sends a job back again", nil, func(h *history) {
		h.l.run(h.job, 6, "0:0")
		h.l.announce(loss{ends: map[partition]int64{queue: 6}})
		h.l.run(h.job, 7, "0:0")
	}},
	{"an aborted job stays away", nil, func(h *history) { h.l.add(jobs, true) }},
	{"an aborted job is sent back", errAbortedRun, func(h *history) { h.l.run(h.l.add(jobs, true), 7, "0:0") }},
}

// TestJudge shows that the judge finds each fault, and accepts what the guarantees allow.
func TestJudge(t *testing.T) {
	for _, c := range histories {
		h := newHistory()
		c.change(h)
		for round := range 2 { // a named loss stays named
			if got := h.l.judge(h.r, true); !errors.Is(got, c.want) {
				t.Errorf("%s, round %d: the verdict is %v, want %v", c.name, round, got, c.want)
			}
		}
	}
}
