package traffic

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
)

const (
	stepSeconds = int64(api.HistoryStep / time.Second)
	pastSteps   = int64(api.HistoryLength / api.HistoryStep)
)

// seriesNames are the series of a node, in the order of the values of a moment.
var seriesNames = [...]string{
	"bytes_in", "bytes_out", "records_in", "records_out",
	"produce_p50_ms", "produce_p99_ms", "fetch_p50_ms", "fetch_p99_ms", "disk_used_bytes",
}

// moment has the values of one step. A negative value is missing.
type moment struct {
	step   int64 // Unix time divided by stepSeconds; 0: the moment has no values
	values [len(seriesNames)]float32
}

// totals are the counters of traffic at one time.
type totals struct {
	at             time.Time
	counts         [4]int64 // of the first four series
	produce, fetch counts
}

func (t *Traffic) totals(at time.Time) *totals {
	return &totals{
		at: at, counts: [4]int64{t.bytesIn.Load(), t.bytesOut.Load(), t.recordsIn.Load(), t.recordsOut.Load()},
		produce: t.produce.load(), fetch: t.fetch.load(),
	}
}

// past has the values of a node of the last hour.
type past struct {
	mu   sync.Mutex
	ring [pastSteps]moment
	last *totals
}

// add adds the values since the last call. wall is the date.
func (p *past) add(now *totals, wall time.Time, diskUsed int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	was := p.last
	p.last = now
	if was == nil {
		return
	}
	m := moment{step: wall.Unix() / stepSeconds}
	seconds := max(now.at.Sub(was.at).Seconds(), 0.001)
	for i := range now.counts {
		m.values[i] = float32(float64(now.counts[i]-was.counts[i]) / seconds)
	}
	for i, v := range [...]float64{
		now.produce.percentile(&was.produce, 0.5), now.produce.percentile(&was.produce, 0.99),
		now.fetch.percentile(&was.fetch, 0.5), now.fetch.percentile(&was.fetch, 0.99), float64(diskUsed),
	} {
		m.values[len(now.counts)+i] = float32(v)
	}
	p.ring[m.step%pastSteps] = m
}

// nodePast is the answer of a node to methodHistory.
type nodePast struct {
	// First is the step of the first value of each series.
	First  int64       `json:"first"`
	Series [][]float64 `json:"series"` // in the order of seriesNames
}

// since returns the values after a step, up to the present one.
func (p *past) since(step, now int64) nodePast {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := nodePast{First: max(step, now-pastSteps) + 1, Series: make([][]float64, len(seriesNames))}
	for i := range out.Series {
		out.Series[i] = make([]float64, 0, max(0, now-out.First+1))
	}
	for at := out.First; at <= now; at++ {
		m := &p.ring[at%pastSteps]
		for i := range out.Series {
			v := -1.0
			if m.step == at {
				v = rounded(float64(m.values[i]))
			}
			out.Series[i] = append(out.Series[i], v)
		}
	}
	return out
}

// rounded returns v with two digits after the point.
func rounded(v float64) float64 { return math.Round(v*100) / 100 }

// History is the traffic of all nodes in the last hour. All fields are needed.
type History struct {
	peers.Self
	Traffic *Traffic // of this node
	// DiskSize returns the size of the disk and its free bytes, -1 if unknown.
	DiskSize func() (total, free int64)
}

// Run adds to the history in the middle of each step, so that a late timer never leaves a step out.
func (h *History) Run(ctx context.Context) {
	for {
		wall := h.Wall()
		middle := wall.Truncate(api.HistoryStep).Add(api.HistoryStep / 2)
		if !middle.After(wall) {
			middle = middle.Add(api.HistoryStep)
		}
		if !task.Sleep(ctx, middle.Sub(wall)) {
			return
		}
		used := int64(-1)
		if total, free := h.DiskSize(); total > 0 {
			used = total - free
		}
		h.Traffic.past.add(h.Traffic.totals(time.Now()), h.Wall(), used)
	}
}

// methodHistory asks a node for its history. The request has two steps, as in past.since.
var methodHistory = peers.Method[[]byte, nodePast]{Name: "admin.history", Timeout: askTimeout}

// AddMethods adds the methods that the History answers.
func (h *History) AddMethods(m peers.Methods) { methodHistory.Handle(m, h.serve) }

func (h *History) serve(_ context.Context, req []byte) (p nodePast, err error) {
	if len(req) != 16 {
		return p, fmt.Errorf("%s with %d bytes", methodHistory.Name, len(req))
	}
	since, now := int64(binary.BigEndian.Uint64(req)), int64(binary.BigEndian.Uint64(req[8:]))
	if since < 0 || now < since || now-since > pastSteps {
		return p, fmt.Errorf("%s from step %d to %d", methodHistory.Name, since, now)
	}
	return h.Traffic.past.since(since, now), nil
}

// check returns an error unless a peer's answer has all series with n values each.
func (p *nodePast) check(n int64) error {
	if len(p.Series) < len(seriesNames) {
		return fmt.Errorf("%d series, want %d", len(p.Series), len(seriesNames))
	}
	for _, s := range p.Series {
		if int64(len(s)) != n {
			return fmt.Errorf("series of %d values, want %d", len(s), n)
		}
	}
	return nil
}

// Since returns the values after a Unix time, at most those of the last hour.
func (h *History) Since(ctx context.Context, since int64) api.History {
	now := h.Wall().Unix()/stepSeconds - 1 // the present step may have no value yet
	from := min(max(since/stepSeconds, now-pastSteps), now)
	out := api.History{StepSeconds: int(stepSeconds), Times: []int64{}}
	for step := from + 1; step <= now; step++ {
		out.Times = append(out.Times, step*stepSeconds)
	}
	req := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, uint64(from)), uint64(now))
	for _, r := range methodHistory.AskAll(ctx, h.Self, req) {
		n := api.NodeHistory{Node: int32(r.Node)}
		if err := cmp.Or(r.Err, r.Answer.check(now-from)); err != nil {
			n.Error = err.Error()
		} else {
			n.Series = make(map[string]api.Series, len(seriesNames))
			for j, name := range seriesNames {
				n.Series[name] = r.Answer.Series[j]
			}
		}
		out.Nodes = append(out.Nodes, n)
	}
	return out
}

// askTimeout is the time that another node has to answer.
const askTimeout = 2 * time.Second
