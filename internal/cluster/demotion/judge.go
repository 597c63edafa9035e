package demotion

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// claimLasts is how long the judgement of a node counts after its last report.
const claimLasts = 5 * time.Second

// Options of a Judge.
type Options struct {
	peers.Self
	// Demote is cluster.demote_sick_nodes.
	Demote bool
	FS     vfs.FS
	// LogDir is empty if the raftlog is in DataDir.
	DataDir, LogDir string
	// LogWriting returns the age of the raftlog's running write, or 0.
	LogWriting func() time.Duration
	// Work returns the node's work since its start.
	Work func() Work
	// Rejoining reports whether the node catches up after an absence, and makes progress.
	Rejoining func() bool
	// Unreachable returns the evidence that clients cannot reach this node, or "". It may be nil.
	Unreachable func() string
}

// Judge knows which nodes should lead.
type Judge struct {
	opt     Options
	started int64
	// demoted has the degraded nodes after rule U4.
	demoted   atomic.Pointer[map[ident.NodeID]raftgroup.Fitness]
	changed   task.Signal
	demotions atomic.Int64
	// flapping has the nodes that wait after rule U7.
	flapping atomic.Pointer[[]ident.NodeID]
	// These belong to the goroutine that reports.
	load   loadMeter
	rejoin rejoinEcho

	mu                  sync.Mutex
	dataDisk, logDisk   disk
	dataStall, logStall peak
	wakeUps             window
	history             history
	stopping            bool
	own                 *report
	peers               map[ident.NodeID]*peer
}

// New returns a Judge for which no node is degraded before Run.
func New(opt Options) *Judge {
	j := &Judge{opt: opt, started: time.Now().UnixNano(), own: &report{}, peers: map[ident.NodeID]*peer{}}
	j.demoted.Store(new(map[ident.NodeID]raftgroup.Fitness))
	j.flapping.Store(new([]ident.NodeID))
	return j
}

// AddMethods adds the method that other nodes call.
func (j *Judge) AddMethods(m peers.Methods) {
	methodPing.Handle(m.Methods, func(context.Context, transport.PeerInfo, struct{}) (struct{}, error) {
		return struct{}{}, nil
	})
}

// Fitness is raftgroup.Options.Fitness. It takes no lock.
func (j *Judge) Fitness(node ident.NodeID) raftgroup.Fitness {
	if f, degraded := (*j.demoted.Load())[node]; degraded {
		return f
	}
	if b := j.opt.Metadata.Image().Broker(node); b != nil && !b.MayLead() {
		return raftgroup.Maintenance
	}
	return raftgroup.Fit
}

// Changed returns a channel that is closed when a node is demoted, or when the Fitness of such a node changes.
func (j *Judge) Changed() <-chan struct{} { return j.changed.Wait() }

// Degradation returns the trouble of a node, or nil.
func (j *Judge) Degradation(node ident.NodeID) *api.Degradation {
	j.mu.Lock()
	defer j.mu.Unlock()
	reports := j.reports(claimLasts)
	if reports[node] == nil {
		return nil
	}
	return cmp.Or(j.reportedDegradation(node, reports[node]), agreedFlapping(reports, node).degradation())
}

// reportedDegradation returns the trouble that a node has found itself, or nil.
func (j *Judge) reportedDegradation(node ident.NodeID, r *report) *api.Degradation {
	if r.Degradation == nil {
		return nil
	}
	s := *r.Degradation
	s.Demoted = j.Fitness(node).Demoted()
	switch {
	case s.Demoted:
	case s.RecoverySeconds > 0:
		return nil // it leads, and has no trouble now
	case s.KeptBecause != "":
	case r.Claim == raftgroup.Fit:
		s.KeptBecause = api.KeptBySetting
	default:
		s.KeptBecause = api.KeptByLimit
	}
	return &s
}

// EndWait lets this node lead again without the wait of rule U5. It does nothing while the node still has its trouble.
func (j *Judge) EndWait() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.history.claim() == raftgroup.Recovering {
		j.history.endWait()
	}
}

// Saw takes the size of each frame of another node.
func (j *Judge) Saw(from ident.NodeID, class transport.Class, size int) {
	if class != transport.Append || size < largeBytes {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if p := j.peers[from]; p != nil {
		p.withoutLarge = 0
	}
}

// Frame handles a frame for which IsFrame is true.
func (j *Judge) Frame(from ident.NodeID, frame []byte) error {
	if frame[0] != frameReport {
		return nil
	}
	r, err := decodeReport(frame[1:])
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	p := j.peers[from]
	if p == nil || p.report.Started != r.Started {
		p = p.restarted()
		j.peers[from] = p
	}
	if time.Since(p.received) > windowSeconds*time.Second {
		p.pings = window{} // they would be compared with the newer ones of other links
	}
	before := p.report.Claim
	p.report, p.received = r, time.Now()
	p.withoutLarge++
	if r.Stopping {
		p.outages = outages{} // the operator's way to end the wait
	}
	if r.Claim != before {
		j.limit()
	}
	return nil
}

// Run measures, reports and judges until ctx ends.
func (j *Judge) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { j.measureDisk(ctx, "measure-data-disk", j.opt.DataDir, &j.dataDisk) })
	if j.opt.LogDir != "" {
		tasks.Go(func() { j.measureDisk(ctx, "measure-log-disk", j.opt.LogDir, &j.logDisk) })
	}
	demoted := false
	for round := 0; ; round++ {
		due := time.Now().Add(pause())
		if !task.Sleep(ctx, time.Until(due)) {
			return
		}
		own := j.judge(time.Since(due))
		frame := own.encode()
		for _, node := range j.receivers() {
			j.opt.Sender.Send(node, transport.Control, frame) // if it is lost, the next one follows
			if round%paddingEvery == 0 {
				j.opt.Sender.Send(node, transport.Append, padding)
			}
			if p := j.beginPing(node); p != nil {
				tasks.Go(func() { j.ping(ctx, node, p) })
			}
		}
		if j.Fitness(j.opt.Node).Demoted() != demoted {
			demoted = !demoted
			j.logChange(demoted, own)
		}
	}
}

// receivers returns the connected nodes.
func (j *Judge) receivers() []ident.NodeID {
	return slices.DeleteFunc(j.opt.Others(), func(n ident.NodeID) bool { return !j.opt.Sender.Connected(n) })
}

// beginPing returns nil if the node is not to be pinged now.
func (j *Judge) beginPing(node ident.NodeID) *peer {
	j.mu.Lock()
	defer j.mu.Unlock()
	p := j.peers[node]
	if p == nil || p.pinging || !p.isFresh() {
		return nil
	}
	p.pinging = true
	return p
}

// judge makes this node's next report. late is how late the process has woken up for it.
func (j *Judge) judge(late time.Duration) *report {
	nodes, load := j.opt.Nodes(), j.load.read(j.opt.Work)
	rejoining := j.rejoin.add(j.opt.Rejoining())
	unreachable := ""
	if j.opt.Unreachable != nil {
		unreachable = j.opt.Unreachable()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	maps.DeleteFunc(j.peers, func(node ident.NodeID, _ *peer) bool { return !slices.Contains(nodes, node) })
	j.wakeUps.add(late)
	j.own = j.measured()
	j.own.Load, j.own.Rejoining, j.own.Stopping = load, rejoining, j.stopping

	c := comparison{self: j.opt.Node, reports: j.reports(freshFor), nodes: len(nodes)}
	f := c.diagnose()
	if unreachable != "" && (f.fitness < raftgroup.Unreachable || f.excuse != "") {
		f = finding{cause: api.ClientsCutOff, text: unreachable, fitness: raftgroup.Unreachable}
	}
	if len(c.reports) == 1 && j.Fitness(j.opt.Node).Demoted() {
		j.history.standStill()
	} else {
		j.history.add(f)
	}
	if j.history.claim() == raftgroup.Recovering && !j.Fitness(j.opt.Node).Demoted() {
		j.history.endWait() // it leads already, so a later demotion would only move leaderships
	}
	j.own.Degradation = j.history.degradation()
	if j.opt.Demote {
		j.own.Claim = j.history.claim()
		j.own.Flapping = j.countOutages(len(c.reports) > c.nodes/2)
	}
	j.limit()
	j.publishFlapping(nodes)
	return j.own
}

// reports returns the report of this node, and those of others that are younger than age. j.mu is held.
func (j *Judge) reports(age time.Duration) map[ident.NodeID]*report {
	all := map[ident.NodeID]*report{j.opt.Node: j.own}
	for node, p := range j.peers {
		if time.Since(p.received) < age {
			all[node] = p.report
		}
	}
	return all
}

// limit applies rule U4, and publishes the result. j.mu is held.
func (j *Judge) limit() {
	claims := j.reports(claimLasts)
	maps.DeleteFunc(claims, func(_ ident.NodeID, r *report) bool { return !r.Claim.Demoted() })
	mostDegraded := slices.SortedFunc(maps.Keys(claims), func(a, b ident.NodeID) int {
		return cmp.Or(cmp.Compare(claims[b].Claim, claims[a].Claim), cmp.Compare(a, b))
	})
	demoted := map[ident.NodeID]raftgroup.Fitness{}
	for _, node := range mostDegraded[:min(len(mostDegraded), (len(j.opt.Nodes())-1)/2)] {
		demoted[node] = claims[node].Claim
	}
	if !maps.Equal(demoted, *j.demoted.Load()) {
		j.demoted.Store(&demoted)
		j.changed.Notify()
	}
}

func (j *Judge) logChange(demoted bool, own *report) {
	if !demoted {
		j.opt.Log.Info("this node may lead again")
		return
	}
	j.demotions.Add(1)
	j.opt.Log.Warn("this node is degraded and hands over its leaderships", "cause", own.Degradation.Cause, "evidence",
		own.Degradation.Text)
}

// Collect writes the metrics of this node.
func (j *Judge) Collect(ch chan<- prometheus.Metric) {
	s := cmp.Or(j.Degradation(j.opt.Node), &api.Degradation{})
	for _, cause := range api.DegradationCauses {
		metric.Gauge(ch, "chronik_broker_sick{cause}",
			"1 while this node is degraded for this cause, even if it still leads.",
			metric.Bool(s.Cause == cause && s.RecoverySeconds == 0), cause)
		metric.Gauge(ch, "chronik_broker_demoted{cause}",
			"1 while this node hands over its leaderships for this cause.",
			metric.Bool(s.Cause == cause && s.Demoted), cause)
	}
	metric.Counter(ch, "chronik_broker_demotions_total",
		"Times that this node was degraded and handed over its leaderships.", j.demotions.Load())
	j.mu.Lock()
	own := j.own
	j.mu.Unlock()
	metric.Gauge(ch, "chronik_broker_disk_stall_seconds", "The age of the oldest write that this node's disks have not "+
		"finished, of the raftlog's writes and of those that measure the disks.",
		max(own.Data.Stall.Low, own.Log.Stall.Low).Seconds())
}
