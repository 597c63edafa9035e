package shareview

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/share/sharestate"
)

// methodDelayed asks a node for the first delayed jobs of a group in partitions that it leads. It reads only the
// schedules that exist, so the asker looks at the queue first.
var methodDelayed = peers.Method[delayedQuestion, delayedAnswer]{Name: "share.delayed", Timeout: 2 * time.Second}

// maxDelayed bounds the jobs in an answer.
const maxDelayed = 2000

type delayedQuestion struct {
	Group      []byte              `json:"group"` // the id need not be UTF-8
	Partitions []ident.RaftGroupID `json:"partitions"`
	After      position            `json:"after"`
	Limit      int                 `json:"limit"`
	Blocking   bool                `json:"blocking,omitempty"`
}

type delayedAnswer struct {
	Jobs []delayedJob `json:"jobs"`
	// NotLed has the partitions that the node does not lead.
	NotLed []ident.RaftGroupID `json:"not_led,omitempty"`
}

// position orders the delayed jobs of all partitions. The zero value comes before all of them.
type position struct {
	Due       int64             `json:"due"`
	Partition ident.RaftGroupID `json:"partition"`
	Offset    int64             `json:"offset"`
}

// String returns the position as api.DelayedPage.Next has it.
func (p position) String() string {
	return fmt.Sprintf("%d.%d.%d", p.Due, uint64(p.Partition), p.Offset)
}

func parsePosition(text string) (p position, _ error) {
	if text == "" {
		return p, nil
	}
	if _, err := fmt.Sscanf(text, "%d.%d.%d", &p.Due, &p.Partition, &p.Offset); err != nil || p.String() != text {
		return p, api.Errorf(api.ErrInput, "after=%.100q: want the field next of an earlier response", text)
	}
	return p, nil
}

// in returns the position within a partition that has the same jobs behind it.
func (p position) in(partition ident.RaftGroupID) sharestate.Position {
	switch {
	case partition < p.Partition:
		p.Offset = math.MaxInt64
	case partition > p.Partition:
		p.Offset = -1
	}
	return sharestate.Position{Due: p.Due, Offset: p.Offset}
}

type delayedJob struct {
	At       position        `json:"at"`
	Wait     sharestate.Wait `json:"wait"`
	Failures uint8           `json:"failures,omitempty"`
	Blocker  int64           `json:"blocker,omitempty"`
	Blocks   int64           `json:"blocks,omitempty"`
}

// firstOf sorts jobs, and returns the first ones.
func firstOf(jobs []delayedJob, limit int) []delayedJob {
	slices.SortFunc(jobs, func(a, b delayedJob) int {
		return cmp.Or(cmp.Compare(a.At.Due, b.At.Due), cmp.Compare(a.At.Partition, b.At.Partition),
			cmp.Compare(a.At.Offset, b.At.Offset))
	})
	return jobs[:min(len(jobs), limit)]
}

// Delayed asks the leaders for a page of delayed records, the earliest first. The caller has checked the permissions.
// The only error is api.ErrInput.
func (v *Viewer) Delayed(ctx context.Context, q api.DelayedQuery) (page api.DelayedPage, _ error) {
	after, err := parsePosition(q.After)
	if err != nil {
		return page, err
	}
	img := v.opt.Metadata.Image()
	var asked []ident.RaftGroupID
	moved := false
	for topic, numbers := range q.Partitions {
		for _, n := range numbers {
			if p := img.TopicPartition(topic, n); p != nil {
				asked = append(asked, p.RaftGroup)
				moved = moved || v.opt.Leaders.Get(p.RaftGroup).Node == 0
			}
		}
	}

	var jobs []delayedJob
	question := func(led []ident.RaftGroupID) delayedQuestion {
		// One more job shows whether another page follows.
		return delayedQuestion{[]byte(q.Group), led, after, q.Limit + 1, q.Blocking}
	}
	for _, reply := range methodDelayed.AskLeaders(ctx, v.opt.Self, asked, question) {
		if reply.Err != nil {
			page.Warnings = append(page.Warnings, fmt.Sprintf("Node %d does not respond, so the records of the "+
				"partitions that it leads are missing: %v.", reply.Node, reply.Err))
			continue
		}
		jobs, moved = append(jobs, reply.Answer.Jobs...), moved || len(reply.Answer.NotLed) > 0
	}
	if moved {
		page.Warnings = append(page.Warnings, "The records of some partitions are missing, because their leader changes.")
	}

	jobs = firstOf(jobs, q.Limit+1)
	if len(jobs) > q.Limit {
		jobs = jobs[:q.Limit]
		page.Next = jobs[q.Limit-1].At.String()
	}
	for _, j := range jobs {
		if of := img.Partition(j.At.Partition); of != nil {
			page.Records = append(page.Records, j.record(of))
		}
	}
	return page, nil
}

var reasons = map[sharestate.Wait]string{
	sharestate.ForTime: api.DelayedByTime, sharestate.ForBackoff: api.DelayedByBackoff,
	sharestate.ForHold: api.DelayedByLeaderChange, sharestate.ForKey: api.DelayedByKey,
}

// lastDate is the end of the year 9999. JSON has no later time, but a producer can ask for one.
const lastDate = 253402300799999

func (j delayedJob) record(of *metadata.Partition) api.DelayedRecord {
	r := api.DelayedRecord{
		Topic: of.Topic, Partition: of.Partition, Offset: j.At.Offset, Due: time.UnixMilli(min(j.At.Due, lastDate)).UTC(),
		Reason: reasons[j.Wait], FailedAttempts: int(j.Failures), Blocks: j.Blocks,
	}
	if j.Wait == sharestate.ForKey {
		r.BlockedBy = &j.Blocker
	}
	return r
}

func (v *Viewer) serveDelayed(ctx context.Context, q delayedQuestion) (a delayedAnswer, _ error) {
	if q.Limit < 1 || q.Limit > maxDelayed {
		return a, errMessage
	}
	for _, partition := range q.Partitions {
		if err := ctx.Err(); err != nil {
			return a, err
		}
		replica := v.opt.Partitions.Get(partition)
		if replica == nil {
			a.NotLed = append(a.NotLed, partition)
			continue
		}

		query := sharestate.DelayedQuery{After: q.After.in(partition), Limit: q.Limit, Blocking: q.Blocking}
		jobs, err := v.opt.Queues.Delayed(string(q.Group), partition, replica, query)
		if err != nil {
			a.NotLed = append(a.NotLed, partition)
		}
		for _, j := range jobs {
			at := position{j.Due, partition, j.Offset}
			a.Jobs = append(a.Jobs, delayedJob{at, j.Wait, j.Failures, j.Blocker, j.Blocks})
		}
		a.Jobs = firstOf(a.Jobs, q.Limit)
	}
	return a, nil
}
