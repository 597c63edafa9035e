package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/snapshot"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
	"chronik/internal/server/operate"
)

const verifyLong = "Read all bytes of the newest backup, and check them by their hashes. This includes the old " +
	"records of tiered topics. The exit code is 1 if something is damaged or missing.\n\n" + readsStore

// verifiedTopic is a row of 'chronik backup verify'. The row for the rest of the cluster has no topic.
type verifiedTopic struct {
	Topic  string   `json:"topic"`
	ID     string   `json:"id"`
	Bytes  int64    `json:"bytes"`
	Good   bool     `json:"good"`
	Errors []string `json:"errors,omitempty"`

	groups []ident.RaftGroupID
}

func newVerify() *cobra.Command {
	var s snapshot.StoreFlags
	var l ui.Listing
	var all bool
	c := &cobra.Command{
		Use: "verify [TOPIC]", Short: "check all bytes of the backup", Long: verifyLong, Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			ctx := c.Context()
			folder, err := s.OpenFolder(ctx)
			if err != nil {
				return err
			}
			rows, err := toVerify(ctx, folder, args)
			if err != nil {
				return err
			}
			var read []snapshot.Verified
			for i := range rows {
				backups, err := snapshot.Verify(ctx, folder, rows[i].groups, 0, all)
				if err != nil {
					return err
				}
				rows[i].add(backups)
				read = append(read, backups...)
			}
			failed, err := printVerified(c, &l, rows)
			if err != nil {
				return err
			}
			if s.Running != nil && s.Running.ClusterID == folder.ID() {
				s.Running = onlyTopic(s.Running, args)
				failed = append(failed, snapshot.Incomplete(ctx, &s, read)...)
			}
			if len(failed) > 0 {
				return hint.With(operate.JoinErrors(failed), snapshot.Remedy(read))
			}
			return nil
		},
	}
	s.Register(c)
	l.Register(c)
	c.Flags().BoolVar(&all, "all", false, "also check the backups of earlier points in time")
	return c
}

// toVerify returns the rows without their results.
func toVerify(ctx context.Context, folder *layout.Cluster, args []string) (rows []verifiedTopic, _ error) {
	topics, err := topicsIn(ctx, folder, args)
	if err != nil {
		return nil, err
	}
	inTopic := map[ident.RaftGroupID]bool{}
	for _, t := range topics {
		row := verifiedTopic{Topic: t.Name, ID: t.ID}
		for _, p := range t.Parts {
			row.groups, inTopic[p.RaftGroup] = append(row.groups, p.RaftGroup), true
		}
		rows = append(rows, row)
	}
	if len(args) > 0 {
		return rows, nil
	}
	groups, err := folder.RaftGroups(ctx)
	rest := slices.DeleteFunc(groups, func(g ident.RaftGroupID) bool { return inTopic[g] })
	return append(rows, verifiedTopic{groups: rest}), err
}

// add sums up the results for the backups of the row. Those of one partition follow each other, the newest first.
func (t *verifiedTopic) add(backups []snapshot.Verified) {
	for i, b := range backups {
		newest := i == 0 || backups[i-1].RaftGroupID != b.RaftGroupID
		if newest {
			t.Bytes += b.Bytes + b.RemoteBytes
		}
		for _, text := range b.Errors {
			t.Errors = append(t.Errors, ui.Either(newest, "", "at an earlier point in time: ")+text)
		}
	}
	if t.Topic == "" && (len(backups) == 0 || backups[0].RaftGroupID != uint64(ident.MetaRaftGroup)) {
		t.Errors = append(t.Errors, "the list of topics has no backup")
	}
	t.Errors = slices.Compact(t.Errors)
	t.Good = len(t.Errors) == 0
}

// printVerified prints the rows, and returns an error for each one that is not good.
func printVerified(c *cobra.Command, l *ui.Listing, rows []verifiedTopic) (failed []error, _ error) {
	var text [][]string
	for _, r := range rows {
		name := ui.Either(r.Topic == "", theRest, r.Topic)
		text = append(text, []string{name, ui.Size(r.Bytes), ui.Either(r.Good, "good", "damaged"), ui.OrDash(r.ID)})
		if !r.Good {
			failed = append(failed, fmt.Errorf("%s: %s", name, strings.Join(r.Errors, "; ")))
		}
	}
	return failed, l.PrintWide(c.OutOrStdout(), map[string]any{"topics": rows},
		[]string{"TOPIC", "SIZE", "RESULT"}, []string{"ID"}, text)
}

// onlyTopic returns the cluster with nothing but the topic in args, if there is one.
func onlyTopic(cl *api.Cluster, args []string) *api.Cluster {
	if len(args) == 0 {
		return cl
	}
	part := *cl
	part.Internal = nil
	part.Topics = slices.DeleteFunc(slices.Clone(cl.Topics), func(t api.Topic) bool {
		return t.Topic != args[0] && t.ID != args[0]
	})
	return &part
}
