package raftgroup

import (
	"context"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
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
			checkpointPool: sched.NewBackground(opt.Policy.MaxConcurrent * checkpointShares),
			pinPool:        sched.NewBackground(1),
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
	h.raft = sched.NewPool(opt.Workers+1, true, func() sched.Worker[raftTurn] {
		o := raftwire.NewOutbox(h.endpoint)
		return sched.Worker[raftTurn]{Do: func(r raftTurn) { r.pass(o) }, Flush: o.Flush}
	})
	h.apply = sched.NewPool(opt.Workers+1, false, func() sched.Worker[applyTurn] {
		return sched.Worker[applyTurn]{Do: applyTurn.pass, Flush: func() {}}
	})

	h.startTransfers()
	h.loops.Go(h.tickLoop)
	h.loops.Go(h.watchLog)

	opt.Log.OnPressure(h.onLogPressure)
	opt.Log.OnCorruption(h.onLogCorruption)
	opt.Server.SetFinder(h.findLive)
	opt.Server.SetPreparer(h.prepareFile, h.releaseFile)
	opt.Server.OnCorruption(h.onCorruptFile)
	return h, nil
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
		Reachable: h.monitor.Reachable, Timers: h.timers, Pins: h.pinPool,
		Timeout: func() time.Duration { return max(5*opt.ElectionTimeout, 4*slowInterval) + opt.Lateness.Grace() },
	})
	h.stager = snaprecv.NewStager(h.ctx, snaprecv.Options{
		FS: opt.FS, Receiver: opt.Receiver, Caller: opt.Sender, Logger: h.log,
		DiskReserve: opt.DiskReserve,
	})
	opt.Server.SetBatchTaker(batchTaker{h})

	h.loops.Go(func() {
		<-h.ctx.Done()
		opt.Server.SetBatchTaker(nil)
		h.sendQueue.Close()
		h.stager.Close()
	})
}
