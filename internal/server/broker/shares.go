package broker

import (
	"context"

	"chronik/internal/base/ident"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/deadletter"
	"chronik/internal/coordinator/share/sharerpc"
	"chronik/internal/coordinator/share/shareview"
)

// shareService delivers the records of share groups, and writes their dead-letter records.
type shareService struct {
	link   *sharerpc.Link
	queues *share.Queues
	viewer *shareview.Viewer
	// topics writes the dead-letter records. It is the Kafka handler, which needs the queues.
	topics *late[deadletter.Topics]
}

func addShares(n *node, cl *cluster, served *replicaSet) *shareService {
	s := &shareService{topics: newLate[deadletter.Topics](n, "the writer of dead-letter topics")}
	self := cl.self

	// The link and the queues call each other. The link does so only for requests, and the queues exist by then.
	s.link = sharerpc.New(sharerpc.Options{
		Self: self, Partitions: &served.partitions, Coordinators: &served.coordinators,
		Remind: func(of share.Source) { s.queues.Remind(of) },
		Wake:   func(members []share.MemberHash) bool { return s.queues.Wake(members) },
	})
	deadLetters := deadletter.New(deadletter.Options{Self: cl.selfWithClusterTime(), Topics: lateTopics{s.topics}})
	s.queues = share.New(share.Options{
		Send: s.link.Send, SendWakeup: s.link.SendWakeup, DeadLetters: deadLetters,
		Wall: cl.clock.Now, Reached: cl.clock.Reached,
		Image: self.Metadata.Image, Log: n.log,
	})
	s.viewer = shareview.New(shareview.Options{
		Self: self, Partitions: &served.partitions, Coordinators: &served.coordinators, Queues: s.queues,
		Wall: n.process.opt.Wall,
	})
	cl.shares.bind(s.queues)

	s.link.AddMethods(n.methods)
	s.viewer.AddMethods(n.methods)
	deadLetters.AddMethods(n.methods)
	n.addMetrics(s.queues.Collect, s.viewer.Collect, deadLetters.Collect)
	n.health.AddCheck(s.queues.Problems, deadLetters.Problems, s.viewer.Problems)

	n.Go(s.link.Run)
	n.Go(s.viewer.Run)
	// The queues must know of the stop before it ends the connections of their members.
	n.OnStopping(func(context.Context) { s.queues.Stopping() })
	n.OnStop(func(context.Context) { s.queues.Close() })
	return s
}

// lateTopics implements deadletter.Topics with a late reference.
type lateTopics struct{ topics *late[deadletter.Topics] }

// AppendBatch implements deadletter.Topics.
func (l lateTopics) AppendBatch(ctx context.Context, g ident.RaftGroupID, batch []byte) error {
	return l.topics.get().AppendBatch(ctx, g, batch)
}

// CreateOnDemand implements deadletter.Topics.
func (l lateTopics) CreateOnDemand(ctx context.Context, name string, settings map[string]string) error {
	return l.topics.get().CreateOnDemand(ctx, name, settings)
}
