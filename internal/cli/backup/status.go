package backup

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/cli/cluster"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
	"chronik/internal/server/health"
)

const statusLong = "Show up to which time the backup is complete, its problems, and the last good drill.\n\n" +
	"The exit code is 1 if the backup is not complete, or if the last drill has failed."

// status is the output of 'chronik backup status'.
type status struct {
	api.BackupState
	Cluster  string        `json:"cluster"`
	Store    string        `json:"object_store,omitempty"`
	Problems []api.Problem `json:"problems"`
}

func newStatus() *cobra.Command {
	var b connect.Bootstrap
	var out ui.Result
	c := &cobra.Command{
		Use: "status", Short: "show whether the backup is complete; exit code 1 if it is not", Long: statusLong,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cl, err := b.Outline(c.Context())
			if err != nil {
				return err
			}
			v, err := connect.Verdict(c.Context(), cl, true)
			if err != nil {
				return err
			}
			s := statusOf(v)
			if err := out.Print(c.OutOrStdout(), s, "%s", s.text(time.Now())); err != nil {
				return err
			}
			return s.verdict()
		},
	}
	b.Register(c)
	out.Register(c)
	return c
}

func statusOf(v *health.View) status {
	s := status{BackupState: v.Backup, Cluster: v.Cluster.ClusterID, Problems: []api.Problem{}}
	if store := v.Cluster.ObjectStore; store != nil {
		s.Store, s.Cluster = store.URL, v.Cluster.Folder()
		if len(store.Histories) > 0 {
			s.Cluster = layout.ExactName(s.Cluster)
		}
	}
	for _, p := range v.Problems {
		// Any problem may be the reason why a partition has no leader.
		if finding.Of(p).OfBackup || s.State == api.BackupUnknown {
			s.Problems = append(s.Problems, p)
		}
	}
	return s
}

func (s *status) text(now time.Time) string {
	var w strings.Builder
	fmt.Fprintln(&w, cluster.BackupLine(s.Cluster, s.BackupState, now))
	for _, p := range s.Problems {
		cluster.PrintProblem(&w, "", p)
	}
	if s.State == api.BackupNone {
		return w.String()
	}
	fmt.Fprintf(&w, "cluster %s in %s\n", s.Cluster, ui.OrDash(s.Store))
	if d := s.Drills; d.LastGood.IsZero() {
		fmt.Fprintln(&w, "no good drill yet: 'chronik backup drill' proves the backup")
	} else {
		fmt.Fprintf(&w, "last good drill: %s; its restore took %s\n", layout.LocalText(d.LastGood),
			ui.ShortTime(d.RestoreSeconds))
	}
	if d := s.Drills; d.LastFailed.After(d.LastGood) {
		fmt.Fprintf(&w, "the drill of %s has failed: %s\n", layout.LocalText(d.LastFailed), d.Problem)
	}
	return w.String()
}

func (s *status) verdict() error {
	switch {
	case s.State == api.BackupNone:
		return errors.New("the cluster has no backup")
	case s.State != api.BackupComplete:
		return errors.New("the backup is not complete")
	case s.Drills.LastFailed.After(s.Drills.LastGood):
		return errors.New("the last drill has failed")
	}
	return nil
}
