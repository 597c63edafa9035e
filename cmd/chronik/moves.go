package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/server/health"
	"chronik/internal/server/operate"
)

// askAny sends a request to one node after the other until one carries it out or refuses it. A silent node delays a
// GET request only for a moment. A change goes to the next node only after an error, because it must not be carried
// out twice.
func askAny(ctx context.Context, cl *api.Cluster, method, path string, into any) error {
	type answer struct {
		body    json.RawMessage
		refusal error
	}
	nodes, pause := readyFirst(cl), headStart
	if method != http.MethodGet {
		pause = 2 * adminTimeout
	}
	got, errs := firstAnswer(ctx, len(nodes), pause, func(ctx context.Context, i int) (*answer, error) {
		ctx, cancel := context.WithTimeout(ctx, adminTimeout)
		defer cancel()
		a, se := &answer{}, (*statusError)(nil)
		err := askJSON(ctx, method, nodes[i], path, &a.body)
		switch {
		case err == nil:
			return a, nil
		case errors.As(err, &se) && (se.code == http.StatusConflict || se.code == http.StatusBadRequest):
			a.refusal = err
			return a, nil
		case errors.As(err, &se) && se.code == http.StatusNotFound:
			err = hint.With(fmt.Errorf("it is of an older release (%w)", err), "finish the upgrade of all nodes")
		}
		return nil, fmt.Errorf("node %d: %w", nodes[i].ID, err)
	}, nil)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case got != nil && got.refusal != nil:
		return got.refusal
	case got != nil:
		return json.Unmarshal(got.body, into)
	}
	err := operate.JoinErrors(errs)
	if advice := hint.Of(err); advice != "" {
		return err
	}
	return hint.With(err, "does a majority of the nodes run? 'chronik status' shows them")
}

// readyFirst returns the nodes in the order in which to ask them: first the one that has sent cl, because it has
// answered a moment ago, and last those that are away.
func readyFirst(cl *api.Cluster) []api.Node {
	rank := func(n api.Node) int {
		switch {
		case n.ID == cl.Node:
			return 0
		case n.Alive:
			return 1
		}
		return 2
	}
	nodes := slices.Clone(cl.Nodes)
	slices.SortStableFunc(nodes, func(a, b api.Node) int { return cmp.Compare(rank(a), rank(b)) })
	return nodes
}

// waitFlags are the flags of commands that move replicas and wait for them.
type waitFlags struct {
	dry   bool
	limit time.Duration
}

func (f *waitFlags) register(c *cobra.Command) {
	c.Flags().BoolVar(&f.dry, "dry-run", false, "only print the plan")
	durationVar(c.Flags(), &f.limit, "timeout", 0,
		"how long to wait (0: until all is done). The cluster goes on afterwards, and also after Ctrl-C")
}

// follower shows the progress of moves.
type follower struct {
	cl   *api.Cluster
	line *progressLine
	// limit is the time to wait, 0 for no limit. goesOn is the message after it, and after an interrupt.
	limit  time.Duration
	goesOn string
	// left selects the moves to wait for and describes the remaining work. The text is empty when nothing is left.
	left func(*api.Moves) (string, []api.MoveProgress, error)
	// every is the pause between two requests. In a large cluster each needs time, so the pause is longer.
	every time.Duration

	work  workload
	began time.Time
}

func newFollower(cl *api.Cluster, errw io.Writer, limit time.Duration, goesOn string) *follower {
	return &follower{cl: cl, line: newProgressLine(errw), limit: limit, goesOn: goesOn, every: 500 * time.Millisecond}
}

// wait returns when nothing is left.
func (f *follower) wait(ctx context.Context) error {
	if f.began.IsZero() {
		f.began = time.Now()
	}
	defer f.line.end()
	var failing time.Time // the time of the first error after the last answer
	for {
		asked := time.Now()
		var got api.Moves
		err := askAny(ctx, f.cl, http.MethodGet, "/v1/cluster/moves", &got)
		text, se := "", (*statusError)(nil)
		switch {
		case ctx.Err() != nil:
			f.line.end()
			f.line.say("chronik: " + f.goesOn)
			return ctx.Err()
		case errors.As(err, &se) && se.code == http.StatusNotFound:
			return nil // nodes of an older release do not report the progress
		case err != nil && failing.IsZero():
			failing = time.Now()
		case err != nil && time.Since(failing) > adminTimeout:
			return err
		case err == nil:
			failing = time.Time{}
			rest, moves, err := f.left(&got)
			if err != nil || rest == "" {
				return err
			}
			text = rest + f.work.text(moves, time.Now()) + obstacleOf(moves)
			f.line.show(text)
		}
		if f.limit > 0 && time.Since(f.began) > f.limit {
			return hint.With(fmt.Errorf("not done within %v: %s", f.limit, text), f.goesOn)
		}
		_ = pause(ctx, max(f.every, 4*time.Since(asked))) // the next request fails if ctx has ended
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
	text := fmt.Sprintf("; %s of %s", size(done), size(all))
	if took := now.Sub(w.began).Seconds(); took >= 1 && (done-w.first)*minShare >= all && left > 0 {
		rate := float64(done-w.first) / took
		text += fmt.Sprintf(", %s/s, about %v left", size(int64(rate)),
			time.Duration(float64(left)/rate*float64(time.Second)).Round(time.Second))
	}
	return text
}

// progressLine shows a text that changes: on a terminal in one line, elsewhere in new lines.
type progressLine struct {
	w     io.Writer
	live  bool
	every time.Duration // the least time between two new lines
	open  bool          // the terminal's last line shows a text
	last  string
	shown time.Time
}

func newProgressLine(w io.Writer) *progressLine {
	return &progressLine{w: w, live: isTerminal(w), every: 2 * time.Second}
}

func (p *progressLine) show(text string) {
	switch {
	case text == p.last:
		return
	case p.live:
		// without line wrap: the terminal cuts off a text that is too long
		fmt.Fprintf(p.w, "\r\x1b[?7l%s\x1b[K\x1b[?7h", text)
		p.open = true
	case time.Since(p.shown) < p.every:
		return
	default:
		fmt.Fprintln(p.w, text)
	}
	p.last, p.shown = text, time.Now()
}

// end removes the text from a terminal.
func (p *progressLine) end() {
	if p.open {
		fmt.Fprint(p.w, "\r\x1b[K")
		p.open = false
	}
}

func (p *progressLine) say(text string) { fmt.Fprintln(p.w, text) }

// showPlan prints a plan, as JSON only for a dry run. It returns an error with the advice if some partitions cannot be
// changed.
func showPlan(w, errw io.Writer, plan *api.Plan, asJSON, dry bool, advice string) error {
	err := error(nil)
	switch {
	case asJSON && dry:
		err = (&listing{json: true}).print(w, plan, nil, nil)
	case !asJSON && len(plan.Changes) > 0:
		err = printChanges(w, plan.Changes)
	case dry && len(plan.Blocked) == 0:
		fmt.Fprintln(w, "nothing to change")
	}
	return firstErr(err, blockedError(errw, plan.Blocked, advice))
}

// reasonsAbove is the advice about partitions that cannot move.
const reasonsAbove = "the lines above have the reasons and what helps"

func printChanges(w io.Writer, changes []api.Change) error {
	var rows [][]string
	for _, c := range changes {
		rows = append(rows, []string{c.RaftGroup, nodeList(c.From), nodeList(c.To), size(c.Bytes)})
	}
	return table(w, []string{"GROUP", "FROM", "TO", "BYTES"}, rows)
}

// blockedError prints the reasons why partitions cannot be changed, each once, and returns an error if there are any.
func blockedError(errw io.Writer, blocked []api.Blocked, advice string) error {
	if len(blocked) == 0 {
		return nil
	}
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
	return hint.With(fmt.Errorf("nothing was changed, because %d partitions cannot move", len(blocked)), advice)
}

func nodeList(nodes []int32) string {
	return strings.ReplaceAll(strings.Trim(fmt.Sprint(nodes), "[]"), " ", ",")
}

// pathTo returns the path of a request with its parameters.
func pathTo(path string, params ...string) string {
	q := url.Values{}
	for i := 0; i < len(params); i += 2 {
		q.Set(params[i], params[i+1])
	}
	return path + "?" + q.Encode()
}
