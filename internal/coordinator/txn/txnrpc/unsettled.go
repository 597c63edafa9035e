package txnrpc

import (
	"cmp"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/metric"
	"chronik/internal/coordinator/txn"
)

// coordinated is an unsettled transaction with the name of its coordinator.
type coordinated struct {
	txn.Status
	coordinator string
}

// unsettled returns the transactions that this node coordinates and that have not ended, the oldest first.
func (l *Link) unsettled() []coordinated {
	var all []coordinated
	for _, p := range l.opt.Metadata.Image().TxnCoordinators {
		c := l.opt.TxnCoordinators.Get(p.RaftGroup)
		if c == nil {
			continue
		}
		ts, _ := c.Unsettled() // an error means that another node coordinates them
		for _, t := range ts {
			all = append(all, coordinated{t, p.Name()})
		}
	}
	slices.SortStableFunc(all, func(a, b coordinated) int { return cmp.Compare(b.Age, a.Age) })
	return all
}

// maxHangingTxns bounds the transactions in an answer. If a partition has no majority, all its producers may wait.
const maxHangingTxns = 100

// Hanging returns the transactions that this node coordinates and that should have ended.
func (l *Link) Hanging() []api.Transaction {
	img := l.opt.Metadata.Image()
	var out []api.Transaction
	for _, t := range l.unsettled() {
		if !t.Hangs() || len(out) == maxHangingTxns {
			continue
		}
		at := api.Transaction{
			TransactionalID: t.ID,
			ProducerID:      t.Producer.ID,
			ProducerEpoch:   t.Producer.Epoch,
			State:           t.Phase.String(),
			Seconds:         t.Age.Seconds(),
			TimeoutSeconds:  (time.Duration(t.TimeoutMs) * time.Millisecond).Seconds(),
			Coordinator:     t.coordinator,
			RaftGroups:      []string{},
		}
		for _, g := range t.Left {
			if p := img.Partition(g); p != nil { // else it was deleted, and no longer counts in a moment
				at.RaftGroups = append(at.RaftGroups, p.Name())
			}
		}
		out = append(out, at)
	}
	return out
}

// Collect writes the metrics of the transactions that this node coordinates.
func (l *Link) Collect(ch chan<- prometheus.Metric) {
	var open, unsettled, hanging int
	var oldest time.Duration
	for _, t := range l.unsettled() {
		if t.Phase == txn.PhaseOpen {
			open++
			oldest = max(oldest, t.Age)
		} else {
			unsettled++
		}
		if t.Hangs() {
			hanging++
		}
	}
	metric.Gauge(ch, "chronik_txn_open", "Open transactions of this coordinator.", open)
	metric.Gauge(ch, "chronik_txn_unsettled",
		"Transactions with a decided outcome that a participant has not applied yet.", unsettled)
	metric.Gauge(ch, "chronik_txn_hanging", "Transactions that should have ended. chronik status names them.",
		hanging)
	metric.Gauge(ch, "chronik_txn_oldest_seconds", "Age of the oldest open transaction of this coordinator.",
		oldest.Seconds())
	metric.Counter(ch, "chronik_txn_commits_total", "Transactions that this coordinator has committed.",
		l.opt.Stats.Commits.Load())
	metric.Counter(ch, "chronik_txn_aborts_total", "Transactions that this coordinator has aborted.",
		l.opt.Stats.Aborts.Load())
	metric.Counter(ch, "chronik_txn_timeouts_total",
		"Transactions that this coordinator has aborted because of their timeout.", l.opt.Stats.Timeouts.Load())
}
