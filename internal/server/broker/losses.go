package broker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/metric"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/admin"
)

var (
	// methodCopyLosses gives a node the notes of another one.
	methodCopyLosses = peers.Method[[]losses.Note, struct{}]{Name: "losses.copy", Timeout: 5 * time.Second}
	// methodAcceptLoss returns the notes of a node. It removes them, unless its request asks for a dry run.
	methodAcceptLoss = peers.Method[bool, []losses.Note]{Name: "losses.accept", Timeout: 5 * time.Second}
)

// addLosses opens the notes of lost writes. Elections wait for them, so they are stored before the node has joined.
func addLosses(n *node, limits *hostLimits) *losses.Notes {
	notes := losses.Open(limits.fs, n.cfg.Node.DataDir, n.id, n.log)
	n.GoEarly(n.runJob(jobs.Job{
		Name: "note-losses", Do: notes.Store, Wake: []jobs.Event{notes.Changed}, Retry: time.Second,
		Failure: "the node cannot store a note of lost writes", Severity: jobs.Severe,
	}))

	n.health.AddCheck(notes.Problems)
	n.health.AddWarning(func() string {
		if notes.Keeper() == 0 {
			return ""
		}
		return errLossStands.Error()
	})
	n.addMetrics(func(ch chan<- prometheus.Metric) {
		metric.Gauge(ch, "chronik_broker_loss_notes",
			"Notes on this node of acknowledged writes that may be lost, until an operator accepts the loss.",
			len(notes.All()))
	})
	return notes
}

var errLossStands = errors.New("acknowledged writes may be lost: wipe no node, and see 'chronik health'")

// addLossSharing gives the notes to the other nodes, and lets an operator remove them on all.
func addLossSharing(n *node, self peers.Self, notes *losses.Notes) {
	methodCopyLosses.Handle(n.methods, func(ctx context.Context, copies []losses.Note) (struct{}, error) {
		notes.AddCopies(copies)
		return struct{}{}, notes.Store(ctx)
	})
	n.GoEarly(func(ctx context.Context) { copyLosses(ctx, self, notes) })

	n.health.AddObjection(func() error {
		if notes.Keeper() == n.id && len(self.Others()) > 0 {
			return errLossStands
		}
		return nil
	})

	methodAcceptLoss.Handle(n.methods, func(_ context.Context, dryRun bool) ([]losses.Note, error) {
		if dryRun {
			return notes.All(), nil
		}
		return notes.Accept()
	})
	n.addRoutes(admin.Handle(func(ctx context.Context, r adminapi.AcceptLoss) (result adminapi.AcceptedLoss, _ error) {
		nodes := append([]ident.NodeID{n.id}, self.Others()...) // an old Image may lack this one
		for _, reply := range methodAcceptLoss.AskEach(ctx, self, nodes, r.DryRun) {
			node := adminapi.LossesOfNode{Node: int32(reply.Node), Losses: losses.Texts(reply.Answer)}
			if errors.Is(reply.Err, peers.ErrNotConnected) {
				node.Error = "it is down or unreachable"
			} else if reply.Err != nil {
				node.Error = reply.Err.Error()
			}
			result.Nodes = append(result.Nodes, node)
		}
		return result, nil
	}))
}

// surveyTimeout is the time in which a node sends its notes for a survey. They are in its memory.
const surveyTimeout = time.Second

// lossSurvey reads self only when the survey runs, because the controller is made before it.
func lossSurvey(self *peers.Self, notes *losses.Notes) losses.Survey {
	return func(ctx context.Context) (losses.Noted, error) { return surveyLosses(ctx, *self, notes) }
}

// surveyLosses is a losses.Survey. Each note is copied to all connected nodes, so most of these suffice.
func surveyLosses(ctx context.Context, self peers.Self, notes *losses.Notes) (losses.Noted, error) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()

	var noted losses.Noted
	var failure error
	answered, silent := 1, 0
	for _, reply := range methodAcceptLoss.AskEach(ctx, self, self.Others(), true) {
		switch {
		case reply.Err == nil:
			noted, answered = append(noted, reply.Answer...), answered+1
		case !errors.Is(reply.Err, peers.ErrNotConnected):
			failure, silent = fmt.Errorf("ask node %d for its notes of lost writes: %w", reply.Node, reply.Err), silent+1
		}
	}
	if silent >= answered {
		return nil, failure
	}
	return append(noted, notes.All()...), nil
}

// copyLosses sends each change of this node's notes to each other node, until that has taken it. It repeats nothing
// after that, or after a restart, because the other node's loss may have been accepted meanwhile.
func copyLosses(ctx context.Context, self peers.Self, notes *losses.Notes) {
	taken := map[ident.NodeID]uint64{}
	for range task.Every(ctx, time.Second) {
		if notes.Keeper() == 0 {
			continue
		}

		own, version := notes.Own()
		var lacking []ident.NodeID
		for _, node := range self.Others() {
			if taken[node] < version && len(own) > 0 {
				lacking = append(lacking, node)
			}
		}
		for _, reply := range methodCopyLosses.AskEach(ctx, self, lacking, own) {
			if reply.Err == nil {
				taken[reply.Node] = version
			}
		}
	}
}
