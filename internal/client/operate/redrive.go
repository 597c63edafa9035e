package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/kafkaext"
	"chronik/internal/base/task"
	"chronik/internal/client/adminapi"
)

// The headers of a redriven record: the group in which it has failed, its former offset, and its dead-letter record.
const (
	HeaderRetryGroup      = "__chronik.retry.group"
	HeaderRetryOffset     = api.RetryHeaderOffset
	HeaderRetryDeadLetter = "__chronik.retry.letter"
)

// IsRetryHeader reports whether a redrive has added a header.
func IsRetryHeader(key string) bool {
	return key == HeaderRetryGroup || key == HeaderRetryOffset || key == HeaderRetryDeadLetter
}

const (
	// maxRuns bounds the runs that one Retry starts while coordinators fail.
	maxRuns = 10
	// busyTimeout limits the wait for a coordinator that has too many runs.
	busyTimeout = time.Minute
	// stopTimeout limits the wait for the batch that is on its way at an interruption.
	stopTimeout = 30 * time.Second
)

// Retry redrives dead-letter records to their queues, or dismisses them.
type Retry struct {
	// DeadLetterQuery.Handled allows to send a record once more. Its Limit does not count.
	DeadLetterQuery
	// IDs is empty for all pending records.
	IDs     []string
	Dismiss bool
	DryRun  bool
	// Uncommitted allows records whose transaction is not committed.
	Uncommitted bool
	// Overwrite allows records of a compacted topic that are not the current value of their key.
	Overwrite bool
	// Preview is the result of a dry run that the user has confirmed, or nil. Its records replace "all".
	Preview *adminapi.Retried
}

// Retry asks the coordinator to carry out r. It can be repeated after any failure, and may run beside another one. A
// result that comes with an error has the records that are known to be sent.
//
// The client needs kafkaext.Versions, as for DeadLetters.
func (c *Cluster) Retry(ctx context.Context, r *Retry) (*adminapi.Retried, error) {
	call := &redriveCall{
		cluster: c, selected: -1, positions: map[string]int{},
		first: kafkaext.RedriveRequest{
			Group: r.Group, Topic: r.Topic, IDs: r.IDs, Dismiss: r.Dismiss, DryRun: r.DryRun, Again: r.Handled,
			Uncommitted: r.Uncommitted, Overwrite: r.Overwrite,
		},
		out: adminapi.Retried{Group: r.Group, DryRun: r.DryRun, Records: []adminapi.RetriedDeadLetter{}},
	}

	bound := r.Preview != nil && len(r.IDs) == 0
	if bound {
		for i := range r.Preview.Records {
			call.first.IDs = append(call.first.IDs, r.Preview.Records[i].ID)
		}
	}
	if bound && len(call.first.IDs) == 0 {
		return &call.out, nil
	}

	err := call.complete(ctx)
	call.out.More = call.out.More || (bound && r.Preview.More)
	if err != nil && errors.Is(ctx.Err(), context.Canceled) {
		err = errors.New("interrupted")
	}
	if err == nil {
		return &call.out, nil
	}
	if call.selected < 0 {
		return nil, err
	}

	done := len(call.out.Records)
	err = fmt.Errorf("stopped after %d of %d dead-letter records: %w", done, max(call.selected, done), err)
	return &call.out, hint.With(err, cmp.Or(hint.Of(err), "repeat the command: it skips the records that it has sent"))
}

// redriveCall collects the results of the runs of one Retry.
type redriveCall struct {
	cluster *Cluster
	// first is the request that starts a run.
	first kafkaext.RedriveRequest

	out adminapi.Retried
	// selected is the number of records in the first run that has named it; -1 before that.
	selected int
	// positions has the index in out.DeadLetters of each id. A later run reports a pending record again.
	positions map[string]int
}

// complete follows a run to its end, and starts another one if it is lost with its coordinator.
func (call *redriveCall) complete(ctx context.Context) error {
	for runs := 1; ; runs++ {
		node, runID, err := call.start(ctx)
		if err != nil {
			return err
		}

		lost, err := call.follow(ctx, node, runID)
		if !lost || ctx.Err() != nil || runs == maxRuns {
			return err
		}

		// The notes cannot tell whether the lost run has sent a record that was handled before.
		if call.first.Again && !call.first.DryRun {
			return hint.With(err, "some records may have been sent: look at the end of the queue before you repeat "+
				"the command")
		}

		call.first.Resumed = true
		if !call.first.DryRun {
			call.warn("The coordinator has failed or moved. The last records that it has handled may be missing here.")
		}
		call.cluster.reached.Delete(call.first.Group + kafkaext.NotesSuffix)
	}
}

// start creates a run. That changes nothing, so it is safe to repeat.
func (call *redriveCall) start(ctx context.Context) (node int, runID int64, _ error) {
	ask := func() error {
		req := call.first
		if deadline, ok := ctx.Deadline(); ok {
			req.TimeLimitMillis = int32(min(max(time.Until(deadline).Milliseconds(), 1), math.MaxInt32))
		}

		at, answer, err := call.cluster.askNotesCoordinator(ctx, req.Group, &req)
		if err != nil {
			return err
		}
		resp := answer.(*kafkaext.RedriveResponse)
		node = at
		runID = resp.RunID
		return resp.Failure.Err(resp.ErrorCode)
	}

	for began := time.Now(); ; {
		err := call.cluster.atCoordinator(ctx, call.first.Group+kafkaext.NotesSuffix, ask)
		busy := errors.Is(err, kerr.ThrottlingQuotaExceeded)
		if !busy || time.Since(began) > busyTimeout || !task.Sleep(ctx, repeatPause) {
			return node, runID, err
		}
	}
}

// follow continues a run until it is done. After an interruption, it waits for the batch that is on its way, so that
// the command can say how far it came.
func (call *redriveCall) follow(ctx context.Context, node int, runID int64) (lost bool, _ error) {
	waiting, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	defer context.AfterFunc(ctx, func() {
		if task.Sleep(waiting, stopTimeout) {
			giveUp()
		}
	})()

	for {
		req := &kafkaext.RedriveRequest{Group: call.first.Group, RunID: runID, Stop: ctx.Err() != nil}
		answer, err := call.cluster.client.Broker(node).Request(waiting, req)
		if err != nil {
			return isAway(err), fmt.Errorf("node %d: %w", node, err)
		}

		resp := answer.(*kafkaext.RedriveResponse)
		call.add(resp)
		if err := resp.Failure.Err(resp.ErrorCode); err != nil || resp.Done {
			return errors.Is(err, kerr.NotCoordinator), err
		}
	}
}

func (call *redriveCall) add(resp *kafkaext.RedriveResponse) {
	if call.selected < 0 {
		call.selected = int(resp.Selected)
	}
	call.out.More = resp.More
	for _, text := range resp.Warnings {
		call.warn(text)
	}

	for i := range resp.Results {
		one := retriedDeadLetter(&resp.Results[i])
		if at, known := call.positions[one.ID]; known {
			call.out.Records[at] = one
			continue
		}
		call.positions[one.ID] = len(call.out.Records)
		call.out.Records = append(call.out.Records, one)
	}
}

func (call *redriveCall) warn(text string) {
	if !slices.Contains(call.out.Warnings, text) {
		call.out.Warnings = append(call.out.Warnings, text)
	}
}

func retriedDeadLetter(r *kafkaext.RedriveResult) adminapi.RetriedDeadLetter {
	return adminapi.RetriedDeadLetter{
		DeadLetter: adminapi.DeadLetter{
			ID: r.ID, Time: time.UnixMilli(r.TimeMillis).UTC(), Topic: r.Topic, Partition: r.Partition, Offset: r.Offset,
			Tries: int(r.Tries), Rejected: r.Rejected, Handled: r.Handled, Outcome: r.Outcome,
			Transaction: adminapi.Outcome(r.Transaction),
			Key:         r.Key, Value: r.Value, KeyBytes: int(r.KeyBytes), ValueBytes: int(r.ValueBytes),
		},
		NewOffset: r.NewOffset, Error: r.Error,
	}
}
