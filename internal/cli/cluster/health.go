package cluster

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/task"
	"chronik/internal/cli/ui"
)

const healthLong = "Print whether the cluster is healthy, and what helps if it is not. The exit code is 1 if it is " +
	"not healthy."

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
			for {
				v, err := t.look(c.Context())
				if c.Context().Err() != nil {
					return c.Context().Err()
				}
				if left := wait - time.Since(began); left > 0 && (err != nil || !v.Healthy) {
					if !task.Sleep(c.Context(), min(time.Second, left)) {
						return c.Context().Err()
					}
					continue
				}
				switch {
				case err != nil:
					return err
				case l.AsJSON():
					err = ui.PrintJSON(c.OutOrStdout(), v.Health)
				default:
					PrintHealth(c.OutOrStdout(), &v.Health)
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
