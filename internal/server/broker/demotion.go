package broker

import (
	"context"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/cluster/demotion"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
	"chronik/internal/server/observe"
	"chronik/internal/server/wire"
)

// demotionService decides which nodes should lead.
type demotionService struct {
	judge *demotion.Judge
	// status knows whether this node is rejoining. It shows the verdicts of the judge.
	status *late[*observe.View]
}

func addDemotion(
	n *node, cl *cluster, limits *hostLimits, store *storage, nw *network, raft *raftGroups, server *kafkaServer,
	probes *complaintService,
) *demotionService {
	status := newLate[*observe.View](n, "the progress of a rejoin")
	judge := demotion.New(demotion.Options{
		Self: cl.self, Demote: n.cfg.Cluster.DemoteDegradedNodes, FS: limits.fs, DataDir: n.cfg.Node.DataDir,
		LogDir: n.cfg.Raftlog.Dir, LogWriting: store.raftlog.Writing, Unreachable: probes.box.Unreachable,
		Work:      func() demotion.Work { return workDone(n.process, nw.transport) },
		Rejoining: func() bool { return status.get().Rejoining() },
	})
	raft.judge.bind(judge)
	cl.judge.bind(judge)

	nw.watchFrames(judge.Saw)
	nw.handleFrames(demotion.IsFrame, func(from transport.PeerInfo, frame []byte) error {
		return judge.Frame(from.Node, frame)
	})
	judge.AddMethods(n.methods)
	n.addMetrics(judge.Collect)

	// It runs until the groups have stopped, because a stop may wait for a disk that hangs.
	n.GoEarly(func(context.Context) { judge.Run(n.Life()) })
	n.Go(func(ctx context.Context) { sendClientsAway(ctx, cl.self, judge, server.wire) })
	n.OnStopping(func(context.Context) {
		if n.stopRequested { // a node that keeps ending with an error is flapping
			judge.AnnounceStop()
		}
		if d := judge.Degradation(n.id); d != nil && d.Cause == api.DiskStalled && d.RecoverySeconds == 0 {
			n.log.Warn("this node cannot stop before its disk answers", "evidence", d.Text,
				"hint", "it is safe to kill the process, or to switch the machine off")
		}
	})
	return &demotionService{judge, status}
}

// workDone returns what the node has done since its start.
func workDone(p *process, tr *transport.Transport) (w demotion.Work) {
	if !p.simulated() {
		w.CPU, w.DiskBytes = processUsage()
	}

	w.NetworkBytes = p.traffic.Bytes()
	for _, peer := range tr.Peers() {
		w.NetworkBytes += int64(peer.BytesSent + peer.BytesReceived)
	}
	return w
}

// Requests to a stalled node wait for its disk, or stick in TCP where the node does not see them. Their clients would
// wait for 30 or 60 s. So the node ends its connections, as a dead process does. It still accepts new ones for a
// moment, in which a client that knows only this address learns of the other nodes.

const (
	// leaveWait bounds the wait for the leaderships to leave. A client that is sent away earlier would come back.
	leaveWait = time.Second
	// answerWait is the time for the last answers, which name the new leaders.
	answerWait = 200 * time.Millisecond
	// visitTime is the least time that a new connection gets. It ends within twice this time.
	visitTime = time.Second
)

// sendClientsAway ends the connections of Kafka clients whenever this node is stalled, until ctx ends.
func sendClientsAway(ctx context.Context, self peers.Self, judge *demotion.Judge, server *wire.Server) {
	stalled := func() bool { return self.FitnessOf(self.Node) == raftgroup.Stalled }
	for ctx.Err() == nil && task.Await(ctx, judge.Changed, stalled) == nil {
		// Some leaderships may stay.
		leaving, cancel := context.WithTimeout(ctx, leaveWait)
		_ = task.Await(leaving, self.Leaders.Changed, func() bool { return !self.Leaders.Leads(self.Node) })
		cancel()

		for pause := answerWait; task.Sleep(ctx, pause) && stalled(); pause = visitTime {
			server.ResetOlder(pause)
		}
	}
}
