// Package shareview shows the queues of share groups to operators.
//
//	DescribeShareGroupOffsets ──▶ coordinator ──"share.view", with the State──▶ leader of the partition
//	metrics, every 10 s           failed, unwritten dead-letter records         waiting, in flight, locks, oldest job
//
// The question carries the State, because a leader loads it only for a member. So a look changes nothing, and it is
// right also for a group without members and for a new leader. Only for a group with pauses, delays or order does a
// look make the leader load the State, because it must read the log to count the delayed jobs. So does a look at a
// group whose jobs retention has removed, to count those.
package shareview

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/replicas"
)

// Options of a Viewer. All are needed.
type Options struct {
	peers.Self
	Partitions   *replicas.Partitions
	Coordinators *replicas.Table[*group.Coordinator]
	Queues       *share.Queues
	// Wall returns the date, for the age of jobs.
	Wall func() time.Time
}

// Viewer asks about the groups that this node coordinates, and answers about the partitions that it leads.
type Viewer struct {
	opt   Options
	times jobTimes
	// sampled has the last answers for the metrics.
	sampled atomic.Pointer[map[series]api.Queue]
	// backlogs has the backlogs of these answers.
	backlogs atomic.Pointer[backlogs]
	// dropped counts the groups that they lack.
	dropped atomic.Int64
}

// New returns a Viewer that has no metrics before Run.
func New(opt Options) *Viewer { return &Viewer{opt: opt} }

// methodView asks a node about queues in partitions that it leads. The answer has one element for each question.
var methodView = peers.Method[[]question, []answer]{Name: "share.view", Timeout: 2 * time.Second}

type question struct {
	Group     []byte            `json:"group"` // the id need not be UTF-8
	Partition ident.RaftGroupID `json:"partition"`
	State     []byte            `json:"state"` // of sharestate.State.Append
	MaxLocks  uint16            `json:"max_locks,omitempty"`
}

type answer struct {
	api.PartitionQueue
	// Backlog is only in the answer to a question without locks.
	Backlog sharestate.Backlog `json:"backlog,omitzero"`
}

var errMessage = errors.New("malformed message about queues")

// maxLocks bounds the locks in the description of a group. Its partitions get equal shares, of at least one.
const maxLocks = 10_000

// sharePartition is a share group's state in one partition.
type sharePartition struct {
	group string
	group.PartitionShareState
}

// Describe asks the leaders now. It returns the queue of a group in each of the partitions, with its locks.
func (v *Viewer) Describe(ctx context.Context, id string, in []group.PartitionShareState) []api.PartitionQueue {
	asked := make([]sharePartition, len(in))
	for i, p := range in {
		asked[i] = sharePartition{id, p}
	}
	queues := make([]api.PartitionQueue, len(in))
	for i, a := range v.ask(ctx, asked, uint16(max(1, maxLocks/max(1, len(in))))) {
		queues[i] = a.PartitionQueue
	}
	return queues
}

// ask asks all leaders at the same time. It returns a queue for each share-partition.
func (v *Viewer) ask(ctx context.Context, asked []sharePartition, locks uint16) []answer {
	var leaders []ident.NodeID
	led := map[ident.NodeID][]int{}
	for i, p := range asked {
		leader := v.opt.Leaders.Get(p.Partition).Node
		if led[leader] == nil {
			leaders = append(leaders, leader)
		}
		led[leader] = append(led[leader], i)
	}
	all := make([]answer, len(asked))
	task.Map(leaders, func(leader ident.NodeID) error {
		var questions []question
		for _, i := range led[leader] {
			p := asked[i]
			if p.Number == 0 { // no member has fetched the partition yet, and the encoding needs a number
				p.State = &sharestate.State{Number: 1}
			}
			questions = append(questions, question{[]byte(p.group), p.Partition, p.Append(nil), locks})
		}
		answers, err := v.askLeader(ctx, leader, questions)
		for n, i := range led[leader] {
			if err != nil {
				all[i].PartitionQueue = api.PartitionQueue{Queue: api.UnknownQueue(), Unknown: err.Error()}
			} else {
				all[i] = answers[n]
			}
			all[i].Failed, all[i].UnwrittenDeadLetters = asked[i].Failed, asked[i].WaitingDeadLetters()
		}
		return err
	})
	return all
}

func (v *Viewer) askLeader(ctx context.Context, leader ident.NodeID, all []question) ([]answer, error) {
	if leader == 0 {
		return nil, errors.New("the partition has no leader")
	}
	answers, err := methodView.Ask(ctx, v.opt.Self, leader, all)
	if err == nil && len(answers) != len(all) {
		err = errMessage
	}
	if err != nil {
		return nil, fmt.Errorf("the leader, node %d, does not respond: %w", leader, err)
	}
	return answers, nil
}

// AddMethods adds the methods that the Viewer answers.
func (v *Viewer) AddMethods(m peers.Methods) {
	methodView.Handle(m, v.serve)
	methodDelayed.Handle(m, v.serveDelayed)
}

func (v *Viewer) serve(ctx context.Context, questions []question) (answers []answer, err error) {
	for _, q := range questions {
		r := codec.NewReader(q.State, errMessage)
		stored := sharestate.ReadState(&r)
		if err := errors.Join(r.End(), ctx.Err()); err != nil {
			return nil, err
		}
		answers = append(answers, v.answer(q, stored))
	}
	return answers, nil
}

// answer returns the numbers that the leader knows.
func (v *Viewer) answer(q question, stored *sharestate.State) answer {
	a, id := answer{PartitionQueue: api.PartitionQueue{Queue: api.UnknownQueue()}}, string(q.Group)
	view, err := sharestate.View{}, partition.ErrNotLeader
	img := v.opt.Metadata.Image()
	of, replica := img.Partition(q.Partition), v.opt.Partitions.Get(q.Partition)
	if of != nil && replica != nil {
		if shards := img.Coordinators; len(shards) > 0 {
			shard := shards[metadata.ShardOf(id, int32(len(shards)))].RaftGroup
			a.Note = v.opt.Queues.Attend(share.Source{Group: id, Shard: shard, Of: of, Replica: replica}, stored)
		}
		view, a.Locks, err = v.opt.Queues.View(id, q.Partition, replica, stored, int(q.MaxLocks))
	}
	if err != nil {
		a.Unknown = fmt.Sprintf("node %d does not lead the partition now", v.opt.Node)
		return a
	}
	a.Waiting, a.InFlight, a.Retried = view.Waiting, view.InFlight, view.Retried
	a.Delayed, a.DueBehindKey, a.OldestSeconds = view.Delayed, view.Overdue, 0
	policy := v.opt.Queues.Policy(id, of)
	if q.MaxLocks == 0 && policy.Defers() {
		a.Backlog = v.opt.Queues.Backlog(id, q.Partition, replica, stored)
	}
	if stored.WaitingDeadLetters() > 0 {
		a.Blocked = v.opt.Queues.Blocked(id, q.Partition, replica)
	}
	if view.Waiting+view.InFlight+view.Overdue == 0 {
		return a
	}
	first := job{q.Partition, view.First, img.GroupSettings(id).ReadCommitted, policy}
	switch at, err := v.times.of(first, replica); {
	case err == nil:
		a.OldestSeconds = float64(max(0, v.opt.Wall().UnixMilli()-at)) / 1000
	case !errors.Is(err, errNoJob):
		a.OldestSeconds, a.Unknown = -1, fmt.Sprintf("the time of the oldest record is unknown: %v", err)
	}
	return a
}
