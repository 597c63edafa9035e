package cluster

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/server/health"
)

// WaitFlags are the flags of commands that move replicas and wait for them.
type WaitFlags struct {
	Dry   bool
	Limit time.Duration
}

// Register adds --dry-run and --timeout to c.
func (f *WaitFlags) Register(c *cobra.Command) {
	c.Flags().BoolVar(&f.Dry, "dry-run", false, "only print the plan")
	ui.DurationVar(c.Flags(), &f.Limit, "timeout", 0,
		"how long to wait (0: until all is done). The moves go on afterwards, and also after Ctrl-C")
}

// follower shows the progress of moves.
type follower struct {
	cl   *api.Cluster
	errw io.Writer
	line *ui.ProgressLine
	// limit is the time to wait, 0 for no limit. goesOn is the message after it, and after an interrupt.
	limit  time.Duration
	goesOn string
	// Left selects the moves to wait for and describes the remaining work. The text is empty when nothing is left.
	Left func(*api.Moves) (string, []api.MoveProgress, error)
	// every is the pause between two requests. In a large cluster each needs time, so the pause is longer.
	every time.Duration

	work  workload
	began time.Time
}

// NewFollower returns a Follower that prints to errw. The caller must set Left.
func NewFollower(cl *api.Cluster, errw io.Writer, limit time.Duration, goesOn string) *follower {
	return &follower{
		cl: cl, errw: errw, line: ui.NewProgressLine(errw), limit: limit, goesOn: goesOn,
		every: 500 * time.Millisecond,
	}
}

// Wait returns when nothing is left.
func (f *follower) Wait(ctx context.Context) error {
	if f.began.IsZero() {
		f.began = time.Now()
	}
	defer f.line.End()
	var failing time.Time // the time of the first error after the last answer
	for {
		asked := time.Now()
		got, err := connect.AskAny(ctx, f.cl, adminapi.ListMoves{})
		text := ""
		switch {
		case ctx.Err() != nil:
			f.line.End()
			fmt.Fprintln(f.errw, "chronik: "+f.goesOn)
			return ctx.Err()
		case err != nil && failing.IsZero():
			failing = time.Now()
		case err != nil && time.Since(failing) > connect.AdminTimeout:
			return err
		case err == nil:
			failing = time.Time{}
			rest, moves, err := f.Left(&got)
			if err != nil || rest == "" {
				return err
			}
			text = rest + f.work.text(moves, time.Now()) + obstacleOf(moves)
			f.line.Show(text)
		}
		if f.limit > 0 && time.Since(f.began) > f.limit {
			return hint.With(fmt.Errorf("not done within %v: %s", f.limit, text), f.goesOn)
		}
		task.Sleep(ctx, max(f.every, 4*time.Since(asked))) // the next request fails if ctx has ended
	}
}

// obstacleOf describes the event that the moves wait for: one that needs the operator, or else that of a move under
// way.
func obstacleOf(moves []api.MoveProgress) string {
	rank := func(m *api.MoveProgress) int {
		switch {
		case m.Stalled:
			return 2
		case m.State == api.MoveWaiting:
			return 0
		}
		return 1
	}
	var best *api.MoveProgress
	for i := range moves {
		if best == nil || rank(&moves[i]) > rank(best) {
			best = &moves[i]
		}
	}
	if best == nil {
		return ""
	}
	return "; " + best.WaitsFor
}

// workload adds up the bytes of moves over several answers. A move that an answer does not list any more has ended.
type workload struct {
	total map[string]int64 // of all moves that were seen, by group
	began time.Time
	first int64 // the bytes that were done at that time
}

// minShare is the least part of the bytes, 1/minShare, from which the remaining time can be estimated.
const minShare = 50

// text describes the bytes, the mean rate and the remaining time, "" if there are no bytes to move.
func (w *workload) text(moves []api.MoveProgress, now time.Time) string {
	if w.total == nil {
		w.total = map[string]int64{}
	}
	left := int64(0)
	for _, m := range moves {
		w.total[m.RaftGroup] = max(w.total[m.RaftGroup], m.BytesTotal)
		left += m.BytesTotal - m.BytesDone
	}
	all := int64(0)
	for _, n := range w.total {
		all += n
	}
	if all == 0 {
		return ""
	}
	done := all - left
	if w.began.IsZero() {
		w.began, w.first = now, done
	}
	text := fmt.Sprintf("; %s of %s", ui.Size(done), ui.Size(all))
	if took := now.Sub(w.began).Seconds(); took >= 1 && (done-w.first)*minShare >= all && left > 0 {
		rate := float64(done-w.first) / took
		text += fmt.Sprintf(", %s/s, about %v left", ui.Size(int64(rate)),
			ui.ShortTime(float64(left)/rate))
	}
	return text
}

// ShowPlan prints a plan, as JSON only for a dry run. It returns an error with the advice if some partitions cannot be
// changed.
func ShowPlan(w, errw io.Writer, plan *api.Plan, asJSON, dry bool, advice string) error {
	printStalled(errw, plan.Stalled)
	warnOfTwoVoters(errw, plan.Changes)
	err := error(nil)
	switch {
	case asJSON && dry:
		err = ui.PrintJSON(w, plan)
	case !asJSON && len(plan.Changes) > 0:
		err = printChanges(w, plan.Changes)
	case dry && len(plan.Blocked) == 0:
		fmt.Fprintln(w, "nothing to change")
	}
	return cmp.Or(err, blockedError(errw, plan.Blocked, advice))
}

// warnOfTwoVoters names the partitions that a plan leaves with two replicas and no witness.
func warnOfTwoVoters(errw io.Writer, changes []api.Change) {
	var groups []string
	for _, c := range changes {
		if len(c.To) == 2 && c.ToWitness == 0 {
			groups = append(groups, c.RaftGroup)
		}
	}
	if len(groups) > 0 {
		ui.Warn(errw, operate.NoWitness+": "+health.Ranges(groups))
	}
}

// placeText returns the nodes of the replicas of a partition, and that of its witness.
func placeText(nodes []int32, witness int32) string {
	return ui.NodeList(nodes) + ui.Either(witness == 0, "", fmt.Sprintf(" (witness %d)", witness))
}

// ReasonsAbove is the advice about partitions that cannot move.
const ReasonsAbove = "the lines above have the reasons and what helps"

func printChanges(w io.Writer, changes []api.Change) error {
	var rows [][]string
	for _, c := range changes {
		rows = append(rows, []string{
			c.RaftGroup, placeText(c.From, c.FromWitness), placeText(c.To, c.ToWitness), ui.Size(c.Bytes),
		})
	}
	return ui.Table(w, []string{"GROUP", "FROM", "TO", "BYTES"}, rows)
}

// blockedError prints the reasons why partitions cannot be changed, and returns an error if there are any.
func blockedError(errw io.Writer, blocked []api.Blocked, advice string) error {
	if len(blocked) == 0 {
		return nil
	}
	printBlocked(errw, blocked)
	return hint.With(fmt.Errorf("nothing was changed, because %s cannot move", ui.Counted(len(blocked), "partition")),
		advice)
}

// printBlocked prints each reason once, with its partitions.
func printBlocked(errw io.Writer, blocked []api.Blocked) {
	groups := map[string][]string{}
	var reasons []string
	for _, b := range blocked {
		if groups[b.Reason] == nil {
			reasons = append(reasons, b.Reason)
		}
		groups[b.Reason] = append(groups[b.Reason], b.RaftGroup)
	}
	for _, reason := range reasons {
		fmt.Fprintf(errw, "chronik: %s: %s\n", health.Ranges(groups[reason]), reason)
	}
}
