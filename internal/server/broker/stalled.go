package broker

import (
	"context"
	"time"

	"chronik/internal/base/task"
	"chronik/internal/raft/raftgroup"
)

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
func (s *session) sendClientsAway(ctx context.Context) {
	stalled := func() bool { return s.host.Fitness(s.node) == raftgroup.Stalled }
	for ctx.Err() == nil && task.Await(ctx, s.judge.Changed, stalled) == nil {
		leaving, cancel := context.WithTimeout(ctx, leaveWait)
		_ = task.Await(leaving, s.leaders.Changed, func() bool { return !s.leaders.Leads(s.node) }) // some may stay
		cancel()
		for pause := answerWait; task.Sleep(ctx, pause) && stalled(); pause = visitTime {
			s.wire.ResetOlder(pause)
		}
	}
}
