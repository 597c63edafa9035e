package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/objstore/staging"
)

// Created is a row of 'chronik snapshot create'.
type Created struct {
	Node int32 `json:"node"`
	api.Checkpoint
}

func newCreate() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	var partition int32
	var upload bool
	var limit time.Duration
	c := &cobra.Command{
		Use: "create [TOPIC]", Short: "write checkpoints on every node, and with --upload also backups",
		Long: "Write checkpoints on every node, and with --upload also backups.\n\n" +
			"`chronik backup now` makes a backup.",
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			req := adminapi.TakeCheckpoints{Upload: upload}
			if len(args) > 0 {
				req.Topic = args[0]
			}
			if partition >= 0 {
				if len(args) == 0 {
					return ui.Usagef("--partition wants a topic")
				}
				req.Partition = &partition
			}
			ctx, cancel := context.WithTimeout(c.Context(), limit)
			defer cancel()
			rows, failure := Create(ctx, &b, req)
			if rows == nil {
				return failure
			}
			var text [][]string
			for _, r := range rows {
				text = append(text, []string{
					r.RaftGroup, fmt.Sprint(r.Node), fmt.Sprint(r.Index), ui.Either(r.Leader, "leader", "-"),
					ui.Either(r.Uploaded > 0, fmt.Sprint(r.Uploaded), "-"), ui.OrDash(r.Error),
				})
			}
			return cmp.Or(l.Print(c.OutOrStdout(), map[string]any{"snapshots": rows},
				[]string{"GROUP", "NODE", "INDEX", "LEADER", "UPLOADED", "ERROR"}, text), failure)
		},
	}
	b.Register(c)
	l.Register(c)
	c.Flags().Int32Var(&partition, "partition", -1, "only this partition of the topic")
	c.Flags().BoolVar(&upload, "upload", false,
		"also wait until they are in the object store, with the offsets of the topic's groups")
	ui.DurationVar(c.Flags(), &limit, "timeout", 10*time.Minute, "how long to wait")
	return b.ResolveTopicIDs(c)
}

// Create sends the request to all nodes. If some of them fail, it returns rows and an error.
func Create(ctx context.Context, b *connect.Bootstrap, req adminapi.TakeCheckpoints) ([]Created, error) {
	cl, err := b.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	if req.Upload && ident.IsStaging(cl.ClusterID) {
		return nil, staging.ErrReadOnly
	}
	answers, errs := connect.PostEach(ctx, cl, req)
	rows := []Created{}
	var failed []error
	var stores []nodeStore
	for i, n := range cl.Nodes {
		stores = append(stores, nodeStore{n, answers[i].ObjectStore})
		if adminapi.CodeOf(errs[i]) == adminapi.NotFound && len(cl.Nodes) > 1 {
			continue // this node has no replica of it
		}
		if errs[i] != nil {
			failed = append(failed, fmt.Errorf("node %d: %w", n.ID, errs[i]))
		}
		for _, r := range answers[i].Checkpoints {
			rows = append(rows, Created{Node: n.ID, Checkpoint: r})
			if r.Error != "" && (stores[i].store == nil || r.Error != stores[i].store.Problem) {
				failed = append(failed, fmt.Errorf("%s on node %d: %s", r.RaftGroup, n.ID, r.Error))
			}
		}
	}
	if req.Upload {
		slices.SortStableFunc(stores, byRank)
		failed = append(storeProblems(stores), failed...)
		if left := notUploaded(rows); len(failed) == 0 && len(left) > 0 {
			failed = append(failed, fmt.Errorf("not uploaded, because no node leads them: %s", ui.SomeOf(left)))
		}
	}
	if len(rows) == 0 && len(failed) == 0 {
		return nil, hint.With(fmt.Errorf("no replica of %s", req.Topic), "'chronik topic list' shows the topics")
	}
	if len(failed) > 0 {
		return rows, hint.With(kafkaerr.Join(failed), ui.Either(adminapi.CodeOf(failed[0]) == adminapi.NoObjectStore,
			"set object_store.url on all nodes, and restart them",
			"see the node's log; 'chronik status' shows the nodes"))
	}
	return rows, nil
}

// notUploaded returns the groups that have a state, and of which no node has uploaded a snapshot.
func notUploaded(rows []Created) []string {
	uploaded := map[string]bool{}
	for _, r := range rows {
		if r.Index > 0 {
			uploaded[r.RaftGroup] = uploaded[r.RaftGroup] || r.Uploaded > 0
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(uploaded)), func(g string) bool { return uploaded[g] })
}
