package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const checkLong = "Say for each topic and each step of a cutover whether it is ready, and if not, why and what " +
	"to do. Without topics, it checks all. It changes nothing.\n\n" +
	"It checks the permissions on both sides, the sizes and the disk space. It looks where consumer groups read, and " +
	"which producers still write to the source. It names the settings that change. What it cannot check is " +
	"`unknown`.\n\n" +
	"The exit code is 1 unless the steps of `--step` are ready."

func newCheck(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	var steps []string
	var abort bool
	c := &cobra.Command{
		Use: "check MIRROR [TOPIC...]", Short: "say whether topics are ready for a cutover", Long: checkLong,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			for _, step := range steps {
				if !slices.Contains(api.MirrorSteps, step) {
					return ui.Usagef("--step %q: want one of %s", step, strings.Join(api.MirrorSteps, ", "))
				}
			}
			m, err := Open(c.Context(), b, args[0])
			if err != nil {
				return err
			}
			check, err := m.check(c.Context(), args[1:], steps, abort)
			if err != nil {
				return err
			}
			var w strings.Builder
			printCheckedTopics(&w, &check)
			printSteps(&w, &check, true)
			return cmp.Or(out.Print(c.OutOrStdout(), check, "%s", w.String()), checkError(&check))
		},
	}
	c.Flags().StringSliceVar(&steps, "step", api.UsualSteps,
		"the steps that must be ready, of "+strings.Join(api.MirrorSteps, ", "))
	c.Flags().BoolVar(&abort, "abort-open", false, "check for a promotion that aborts open transactions")
	out.Register(c)
	return c
}

func (m *Mirror) check(ctx context.Context, topics, steps []string, abort bool) (api.MirrorCheck, error) {
	req := adminapi.CheckMirror{Mirror: m.name, Topics: topics, Steps: steps, AbortOpen: abort}
	return connect.AskOneNode(ctx, m.cl, req, mirrorTimeout)
}

// checkError returns an error unless the needed steps are ready.
func checkError(check *api.MirrorCheck) error {
	if check.Result == api.CheckReady {
		return nil
	}
	var steps []string
	for _, s := range check.Steps {
		if s.Needed && (s.Result == api.CheckNotReady || s.Result == api.CheckUnknown) {
			steps = append(steps, s.Step+" is "+s.Result)
		}
	}
	return errors.New("the mirror " + check.Mirror + " is not ready: " + strings.Join(steps, ", "))
}

func printCheckedTopics(w io.Writer, check *api.MirrorCheck) {
	var rows [][]string
	for _, t := range check.Topics {
		row := []string{t.Topic, ui.Either(t.Bytes >= 0, ui.Either(t.Tiered, "about ", "")+ui.Size(t.Bytes), "unknown")}
		for _, step := range api.MirrorSteps {
			row = append(row, t.Steps[step])
		}
		rows = append(rows, row)
	}
	header := strings.Fields("TOPIC SIZE " + strings.ToUpper(strings.Join(api.MirrorSteps, " ")))
	_ = ui.Table(w, header, rows) // w is in memory
	fmt.Fprintln(w)
}

// shownFacts is the number of findings of a step from which on those that block nothing are only counted.
const shownFacts = 20

// printSteps prints the needed steps with their findings, or all.
func printSteps(w io.Writer, check *api.MirrorCheck, all bool) {
	for _, s := range check.Steps {
		if !all && !s.Needed {
			continue
		}
		ui.Printf(w, "%s: %s%s\n", s.Step, s.Result, ui.Either(s.Needed, "", " (optional)"))
		for i, f := range s.Findings {
			if i >= shownFacts && f.Result == api.CheckReady {
				ui.Printf(w, "  and %d more notes, which 'chronik mirror check --json' shows\n", len(s.Findings)-i)
				break
			}
			ui.Printf(w, "  %s\n", findingText(f))
			if f.Advice != "" {
				ui.Printf(w, "    to do: %s\n", f.Advice)
			}
			for _, command := range f.Commands {
				ui.Printf(w, "      %s\n", command)
			}
		}
	}
}

func findingText(f api.Finding) string {
	return ui.Either(f.Result == api.CheckReady, "note: ", f.Result+", because ") + f.Text +
		ui.Either(len(f.Topics) > 0, " ["+ui.SomeOf(f.Topics)+"]", "")
}

// promotionCheck is the check before a promotion.
type promotionCheck struct {
	steps          []string
	abort, ifReady bool
}

// show prints the check on stderr, and returns its topics. With ifReady, it returns an error unless all are ready.
func (p promotionCheck) show(c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics) ([]api.CheckedTopic, error) {
	check, err := m.check(c.Context(), chosen.Topics, p.steps, p.abort)
	if err == nil {
		printSteps(c.ErrOrStderr(), &check, false)
	}
	if p.ifReady {
		if err := cmp.Or(err, checkError(&check)); err != nil {
			return nil, fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if err != nil {
		m.warn(c.ErrOrStderr(), []string{"the topics are not checked: " + err.Error()})
	}
	return check.Topics, nil
}

// warningTimeout limits a check that only warns, so that a slow source does not hold up a script's cutover.
const warningTimeout = 15 * time.Second

// warn prints what is not ready, for a command that does not ask.
func (p promotionCheck) warn(c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics) {
	ctx, cancel := context.WithTimeout(c.Context(), warningTimeout)
	defer cancel()
	check, err := m.check(ctx, chosen.Topics, p.steps, p.abort)
	if err != nil {
		m.warn(c.ErrOrStderr(), []string{"the topics are not checked: " + err.Error()})
		return
	}

	for _, s := range check.Steps {
		for _, f := range s.Findings {
			if s.Needed && f.Result != api.CheckReady {
				m.warn(c.ErrOrStderr(), []string{"the step " + s.Step + " is " + findingText(f)})
			}
		}
	}
}

// topicsInRequest is the number of names that always fit into the header of a request.
const topicsInRequest = 200

// allow returns the topics for each request. With ifReady, it checks the topics first, also if it has done so
// before the question: the answer may have taken long. Then the requests name the topics, so that none is promoted that
// the mirror gets after the check.
func (p promotionCheck) allow(
	c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics,
) (requests []adminapi.MirrorTopics, _ error) {
	if !p.ifReady {
		return []adminapi.MirrorTopics{chosen}, nil
	}
	topics, err := p.show(c, m, chosen)
	for some := range slices.Chunk(topics, topicsInRequest) {
		named := adminapi.MirrorTopics{Mirror: m.name}
		for _, t := range some {
			named.Topics = append(named.Topics, t.Topic)
		}
		requests = append(requests, named)
	}
	return requests, err
}
