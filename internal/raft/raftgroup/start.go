package raftgroup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/lateness"
	"chronik/internal/raft/raftgroup/etcdraft"
	"chronik/internal/raft/raftgroup/flow"
	"chronik/internal/raft/raftgroup/liveness"
	"chronik/internal/raft/raftgroup/raftwire"
	"chronik/internal/raft/raftgroup/sched"
	"chronik/internal/raft/raftgroup/snaprecv"
	"chronik/internal/raft/raftgroup/snapsend"
)

// NewHost returns a host without replicas; OpenAll opens them.
func NewHost(opt Options) (*Host, error) {
	if err := opt.complete(); err != nil {
		return nil, err
	}
	h := &Host{
		engine: engine{
			opt: opt, log: opt.Logger, timers: sched.NewTimers(),
			slots: sched.NewSlots(opt.RecoverySlots), started: time.Now(), dirs: checkpoint.NewRoot(opt.FS, opt.Dir),
			bg: sched.NewBackground(opt.Policy.MaxConcurrent * checkpointShares), pins: sched.NewBackground(1),
		},
		byReplica: make(map[ident.ReplicaID]*Replica),
		byGroup:   make(map[ident.RaftGroupID]*Replica),
	}
	h.endpoint = &raftwire.Endpoint{
		Node: opt.Node, DirectoryID: opt.DirectoryID, DurableLSN: opt.Log.DurableLSN, Sender: opt.Sender,
	}
	h.monitor = liveness.NewMonitor(liveness.Options{
		Endpoint: h.endpoint, ElectionTimeout: opt.ElectionTimeout, HeartbeatInterval: opt.HeartbeatInterval,
		RefusesRecords: opt.RefusesRecords, Fitness: opt.Fitness,
	})
	h.flow = flow.NewController(opt.Memory, opt.Workers, h.endpoint)
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.raft = sched.NewPool(opt.Workers+1, true, func(progress func()) func([]raftTurn) {
		o := raftwire.NewOutbox(h.endpoint)
		return func(rs []raftTurn) { runPasses(o, rs, progress) }
	})
	h.apply = sched.NewPool(opt.Workers+1, false, func(progress func()) func([]applyTurn) {
		return func(as []applyTurn) {
			for _, a := range as {
				a.pass()
				progress()
			}
		}
	})
	h.startTransfers()
	h.loops.Go(h.tickLoop)
	h.loops.Go(h.watchLog)
	opt.Log.OnPressure(h.onLogPressure)
	opt.Log.OnDamage(h.onLogDamage)
	opt.Server.SetFinder(h.findCheckpoint)
	opt.Server.SetPreparer(h.prepareFile, h.releaseFile)
	opt.Server.OnDamage(h.onDamagedFile)
	return h, nil
}

func (o *Options) complete() error {
	hasFiles := o.FS != nil && o.Dir != "" && o.Log != nil
	switch {
	case o.Node == 0 || o.DirectoryID.IsZero():
		return errors.New("raftgroup: Node and DirectoryID are required")
	case !hasFiles || o.Sender == nil || o.Events == nil:
		return errors.New("raftgroup: FS, Dir, Log, Sender and Events are required")
	case o.Server == nil || o.Receiver == nil:
		return errors.New("raftgroup: Server and Receiver are required")
	}
	o.Logger = cmp.Or(o.Logger, slog.Default())
	if o.HeartbeatInterval <= 0 {
		o.HeartbeatInterval = 100 * time.Millisecond
	}
	if o.ElectionTimeout <= 0 {
		o.ElectionTimeout = 10 * o.HeartbeatInterval
	}
	if o.ElectionTimeout < 2*o.HeartbeatInterval {
		return fmt.Errorf("raftgroup: ElectionTimeout %v is below twice HeartbeatInterval %v", o.ElectionTimeout,
			o.HeartbeatInterval)
	}
	if o.Workers <= 0 {
		o.Workers = runtime.GOMAXPROCS(0)
	}
	o.RecoverySlots = cmp.Or(o.RecoverySlots, 512)
	o.TickBudget = cmp.Or(o.TickBudget, 1024*o.Workers)
	if o.NeverQuiesce {
		o.TickBudget = math.MaxInt
	}
	o.Lateness = cmp.Or(o.Lateness, &lateness.Meter{})
	if o.MaxInflightBytes <= 0 {
		o.MaxInflightBytes = 64 << 20
	}
	o.MaxInflightBytes = max(o.MaxInflightBytes, etcdraft.MaxSizePerMsg) // raft refuses less
	o.ManyReplicas = cmp.Or(o.ManyReplicas, manyReplicas)
	o.Policy.complete()
	return vfs.MkdirAllSync(o.FS, o.Dir)
}

func (p *Policy) complete() {
	p.ThresholdEntries = cmp.Or(p.ThresholdEntries, 10_000)
	if p.ThresholdBytes == 0 {
		p.ThresholdBytes = 64 << 20
	}
	if p.KeepEntries == 0 {
		p.KeepEntries = int64(defaultKeepEntries(p.ThresholdEntries))
	}
	p.KeepEntries = max(p.KeepEntries, 0)
	if p.HoldBytes == 0 {
		p.HoldBytes = 64 << 20
	}
	if p.MaxConcurrent <= 0 {
		p.MaxConcurrent = 2
	}
}

func (h *Host) tickLoop() {
	t := time.NewTicker(h.opt.HeartbeatInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			h.onWork(Work{Kind: WorkTicker})
			now := time.Now() // the ticker has the time at which the tick was due
			h.opt.Lateness.Tick(h.opt.HeartbeatInterval)
			h.sendHeartbeats(now)
			h.leaveWhileDemoted(now)
			h.ticking.Tick(now, h.opt.TickBudget)
			h.opt.Log.Nudge()
			h.flow.Tick()
		case <-h.ctx.Done():
			return
		}
	}
}

func (h *Host) watchLog() {
	select {
	case <-h.opt.Log.Failed():
		h.opt.Events.Fatal(h.opt.Log.Err())
	case <-h.ctx.Done():
	}
}

// startTransfers lets the host send and take snapshots until it stops.
func (h *Host) startTransfers() {
	opt := &h.opt
	h.sendQueue = snapsend.NewQueue(h.ctx, snapsend.Options{
		Node: opt.Node, Server: opt.Server, Caller: opt.Sender, Logger: h.log, MaxConcurrent: opt.Policy.MaxConcurrent,
		Reachable: h.monitor.Reachable, Timers: h.timers, Pins: h.pins,
		Timeout: func() time.Duration { return max(5*opt.ElectionTimeout, 4*slowInterval) + opt.Lateness.Grace() },
	})
	h.stager = snaprecv.NewStager(h.ctx, snaprecv.Options{
		Node: opt.Node, FS: opt.FS, Receiver: opt.Receiver, Caller: opt.Sender, Logger: h.log,
		DiskReserve: opt.DiskReserve, OpenBackup: opt.OpenBackup,
	})
	opt.Server.SetBatchTaker(batchTaker{h})

	h.loops.Go(func() {
		<-h.ctx.Done()
		opt.Server.SetBatchTaker(nil)
		h.sendQueue.Close()
		h.stager.Close()
	})
}
