package cluster

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/health"
)

const healthLong = "Print whether the cluster is healthy, and what helps if it is not. The exit code is 1 if it is " +
	"not healthy. With `--wait`, the progress goes to the standard error every 5 seconds.\n\n" +
	"It also connects to the Kafka address of each node. If some are unreachable, the cluster is not healthy."

const progressEvery = 5 * time.Second

// printProgress prints what an unhealthy cluster waits for: the nodes that return or backfill, or else its worst
// problem. Each advice about a return is printed once. told has those that were printed.
func printProgress(w io.Writer, h *api.Health, told map[string]bool) {
	isProgress := func(p api.Problem) bool { return finding.Of(p).IsProgress }
	returns := slices.ContainsFunc(h.Problems, isProgress)
	for i, p := range h.Problems {
		if isProgress(p) || finding.OneCompleteCopy.Is(p) || (i == 0 && (!returns || p.Level == api.LevelError)) {
			ui.Printf(w, "waiting: %s\n", p.Text)
		}
		if isProgress(p) && p.Advice != "" && !told[p.Advice] {
			told[p.Advice] = true
			ui.Printf(w, "  %s\n", p.Advice)
		}
	}
}

// Health returns the command 'chronik health'.
func Health() *cobra.Command {
	var t target
	var l ui.Listing
	var wait time.Duration
	c := &cobra.Command{
		Use: "health", Short: "print whether the cluster is healthy; exit code 1 if it is not", Long: healthLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			began := time.Now()
			shown, told := began, map[string]bool{}
			for {
				asked := time.Now()
				v, err := t.look(c.Context(), ui.Either(l.AsJSON(), allGroups, verdictOnly))
				last := time.Since(began) >= wait
				if err == nil && (v.Healthy || last) {
					t.tryAddresses(c.Context(), v)
				}
				if c.Context().Err() != nil {
					return c.Context().Err()
				}
				if left := wait - time.Since(began); !last && (err != nil || !v.Healthy) {
					if err == nil && !l.AsJSON() && time.Since(shown) >= progressEvery {
						printProgress(c.ErrOrStderr(), &v.Health, told)
						shown = time.Now()
					}
					pause := pauseAfter(time.Since(asked), ui.Either(err == nil, time.Second/4, time.Second))
					if !task.Sleep(c.Context(), min(pause, left)) {
						return c.Context().Err()
					}
					continue
				}
				switch {
				case err != nil:
					return err
				case l.AsJSON():
					verdict := adminapi.Verdict{Triage: health.Triage(&v.Health), Health: v.Health}
					err = ui.PrintJSON(c.OutOrStdout(), verdict)
				default:
					printHealth(c.OutOrStdout(), &v.Health)
				}
				if err == nil && !v.Healthy {
					return errors.New("the cluster is not healthy")
				}
				return err
			}
		},
	}
	t.register(c)
	l.Register(c)
	ui.DurationVar(c.Flags(), &wait, "wait", 0, "how long to wait for a healthy cluster")
	return c
}
