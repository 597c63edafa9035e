package dev

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// demoBackfill describes the time in which the wiped node votes without its old records.
type demoBackfill struct {
	// VotesAfter is the time from its start until it votes in all Raft groups. It lacks BytesMissing then.
	VotesAfter   float64 `json:"votes_after_seconds"`
	BytesMissing int64   `json:"bytes_missing"`
	// Killed is down from then on. Acknowledged and LongestWait are those of the producers meanwhile.
	Killed       int32   `json:"killed_node"`
	Acknowledged int     `json:"records_acknowledged"`
	LongestWait  float64 `json:"longest_wait_ms"`
}

// backfill waits until node 3 votes, and shows its backfill until that is complete. began is the start of the node.
func (d *demo) backfill(ctx context.Context, began time.Time, wiped bool, ret *demoReturn) (api.Replica, error) {
	if err := d.until(ctx, func() (bool, error) { return d.redundancy(ctx).AllVote, nil }); err != nil {
		return api.Replica{}, err
	}
	votesAfter := time.Since(began).Seconds()
	r, err := d.replica(ctx, demoNode)
	if err != nil {
		return r, err
	}
	d.say("node 3 votes in all partitions after %.1f s, and has yet to backfill %s", votesAfter, ui.Size(r.MissingBytes))

	if wiped {
		ret.Backfill = &demoBackfill{VotesAfter: votesAfter, BytesMissing: r.MissingBytes, Killed: 1}
		r, err = d.backfillWithoutANode(ctx, r, ret)
	} else {
		r, err = d.awaitComplete(ctx, r.MissingBytes, func() bool { return true }, ret)
	}
	if err == nil {
		ret.BytesSent, err = d.bytesReceived(ctx)
	}
	return r, err
}

// backfillWithoutANode kills a second node during the backfill of a voter.
func (d *demo) backfillWithoutANode(ctx context.Context, voter api.Replica, ret *demoReturn) (api.Replica, error) {
	b := ret.Backfill
	if voter.LeaderNode == 2 {
		b.Killed = 2
	}
	if err := d.dc.Nodes[b.Killed-1].Kill(); err != nil {
		return voter, err
	}
	killed := time.Now()
	d.say("kill -9 of node %d, too: from now on, each write needs the vote of node 3", b.Killed)

	// The killed node may have voted for one outstanding record of each producer.
	before := d.load.count()
	goOn := func() bool { return d.load.count() > before+demoProducers }
	voter, err := d.awaitComplete(ctx, b.BytesMissing, goOn, ret)
	if err != nil {
		return voter, err
	}
	b.Acknowledged, b.LongestWait = d.load.count()-before, d.load.latencyAt(1, killed, time.Now())
	d.say("%d records acknowledged without node %d; the producers' longest wait was %.0f ms", b.Acknowledged,
		b.Killed, b.LongestWait)
	return voter, nil
}

// awaitComplete shows the backfill of total bytes until node 3's replica is complete and also returns true.
func (d *demo) awaitComplete(
	ctx context.Context, total int64, also func() bool, ret *demoReturn,
) (r api.Replica, err error) {
	began, last := time.Now(), total
	defer d.view.clear()
	err = d.until(ctx, func() (bool, error) {
		if r, err = d.replica(ctx, demoNode); err != nil {
			return false, err
		}
		if r.MissingBytes < last {
			d.moved()
		}
		if r.MissingBytes != last {
			last = r.MissingBytes
			ret.Updates++
		}
		if r.Incomplete {
			d.view.progress(backfillProgress(total, r.MissingBytes, time.Since(began)))
		}
		return !r.Incomplete && also(), nil
	})
	return r, err
}

// backfillProgress describes a backfill like a transfer. Of its total bytes, some are still missing after took.
func backfillProgress(total, missing int64, took time.Duration) api.Transfer {
	t := api.Transfer{BytesTotal: uint64(total), BytesDone: uint64(max(0, total-missing)), Seconds: took.Seconds()}
	if t.BytesDone > 0 && took > 0 {
		t.BytesPerSecond = float64(t.BytesDone) / t.Seconds
		t.SecondsLeft = float64(missing) / t.BytesPerSecond
	}
	return t
}

// restartKilled starts the second node again, and waits until each record has all its copies.
func (d *demo) restartKilled(ctx context.Context, id int32) error {
	if err := d.dc.Start(int(id) - 1); err != nil {
		return err
	}
	target := d.load.end()
	if err := d.until(ctx, func() (bool, error) {
		if n := &d.dc.Nodes[id-1]; !n.Alive() {
			return false, fmt.Errorf("node %d ended%s", id, d.dc.LastError(n))
		}
		r, err := d.replica(ctx, id)
		return err == nil && r.HighWatermark >= target && d.redundancy(ctx).Complete, nil //nolint:nilerr // it starts
	}); err != nil {
		return err
	}
	d.say("node %d is back, and all replicas are complete", id)
	return nil
}

// redundancy returns the verdict of node 3. It is zero if the node gives none.
func (d *demo) redundancy(ctx context.Context) api.Redundancy {
	h, err := connect.Get(ctx, *d.cluster.NodeByID(demoNode), adminapi.GetHealth{})
	if err != nil || h.Redundancy == nil {
		return api.Redundancy{}
	}
	return *h.Redundancy
}

// bytesReceived returns the bytes that node 3 has received since its start. The counters of a replica leave out its
// backfill, so they come from the node's metrics.
func (d *demo) bytesReceived(ctx context.Context) (sum uint64, _ error) {
	page, err := d.dc.Nodes[demoNode-1].Get(ctx, "/metrics?partitions=false")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(page)) {
		if !strings.HasPrefix(line, "chronik_snapshot_received_from_bytes_total{") {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
		if err != nil {
			return 0, fmt.Errorf("metrics of node 3: %w", err)
		}
		sum += uint64(n)
	}
	return sum, nil
}
