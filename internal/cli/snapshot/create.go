package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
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
			rows, failure := Create(ctx, &b, req, c.ErrOrStderr())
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
func Create(
	ctx context.Context, b *connect.Bootstrap, req adminapi.TakeCheckpoints, progress io.Writer,
) ([]Created, error) {
	cl, err := b.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	if req.Upload && ident.IsStaging(cl.ClusterID) {
		return nil, staging.ErrReadOnly
	}

	if req.Upload {
		defer ui.ShowProgress(progress, func() string { return uploadProgress(ctx, cl) })()
	}
	var answers []adminapi.NewCheckpoints
	var errs []error
	api.AwaitUploads(ctx, req.Upload, func() (byNode map[int32][]api.Checkpoint, failed bool) {
		answers, errs = connect.PostEach(ctx, cl, req)
		byNode = map[int32][]api.Checkpoint{}
		for i, n := range cl.Nodes {
			byNode[n.ID] = answers[i].Checkpoints
			failed = failed || (errs[i] != nil && adminapi.CodeOf(errs[i]) != adminapi.NotFound)
		}
		return byNode, failed
	})
	return outcome(cl, req, answers, errs)
}

// uploadProgress describes the work that the nodes which answer have left. It is empty if they upload nothing.
func uploadProgress(ctx context.Context, cl *api.Cluster) string {
	answers, _ := connect.AskEach(ctx, cl, adminapi.ListReplicas{})
	var sum api.ObjectStore
	for _, a := range answers {
		if s := a.ObjectStore; s != nil {
			sum.Behind, sum.UploadingBytes = sum.Behind+s.Behind, sum.UploadingBytes+s.UploadingBytes
		}
	}
	if sum.UploadingBytes == 0 {
		return ""
	}
	return fmt.Sprintf("uploading: %s left, and %s in the running uploads", ui.Counted(max(sum.Behind, 1), "Raft group"),
		ui.Size(sum.UploadingBytes))
}

// outcome is the result of Create. answers[i] and errs[i] are those of cl.Nodes[i].
func outcome(
	cl *api.Cluster, req adminapi.TakeCheckpoints, answers []adminapi.NewCheckpoints, errs []error,
) ([]Created, error) {
	rows := []Created{}
	var taken []api.Checkpoint
	var failed []error
	var ofRows causes
	var stores []nodeStore
	for i, n := range cl.Nodes {
		stores = append(stores, nodeStore{n, answers[i].ObjectStore})
		if adminapi.CodeOf(errs[i]) == adminapi.NotFound && len(cl.Nodes) > 1 {
			continue // this node has no replica of it
		}
		if errs[i] != nil {
			failed = append(failed, fmt.Errorf("node %d: %w", n.ID, errs[i]))
		}
		taken = append(taken, answers[i].Checkpoints...)
		for _, r := range answers[i].Checkpoints {
			rows = append(rows, Created{Node: n.ID, Checkpoint: r})
			if r.Error != "" && !explains(stores[i].store, r.Error) {
				ofRows.add(r.Error, fmt.Sprintf("%s on node %d", r.RaftGroup, n.ID))
			}
		}
	}
	isPartial := req.Upload && len(failed) > 0 && len(rows) > 0 // some nodes have answered, and others have not
	for _, c := range ofRows {
		failed = append(failed, fmt.Errorf("%s: %s", ui.SomeOf(c.subjects), c.text))
	}

	var storeAdvice string
	if req.Upload {
		slices.SortStableFunc(stores, byRank)
		failed = append(storeProblems(stores), failed...)
		if left := api.NotUploaded(taken); len(failed) == 0 && len(left) > 0 {
			failed = append(failed, fmt.Errorf("not uploaded, because no node leads them: %s", ui.SomeOf(left)))
		}
		for _, n := range stores {
			if n.store != nil {
				storeAdvice = cmp.Or(storeAdvice, n.store.Advice)
			}
		}
	}
	switch {
	case len(rows) == 0 && len(failed) == 0:
		return nil, hint.With(fmt.Errorf("no replica of %s", req.Topic), "'chronik topic list' shows the topics")
	case len(failed) == 0:
		return rows, nil
	}

	advice := cmp.Or(storeAdvice, "see the node's log; 'chronik status' shows the nodes")
	if isPartial {
		done, left := coverage(cl, req, rows)
		failed = append(failed, coverageError(done, left))
		if len(done) > 0 && storeAdvice == "" {
			advice = "the automatic backups go on for all partitions that have a leader; 'chronik backup status' " +
				"shows their state, and 'chronik status' the nodes"
		}
	}
	if adminapi.CodeOf(failed[0]) == adminapi.NoObjectStore {
		advice = "set object_store.url on all nodes, and restart them"
	}
	return rows, hint.With(kafkaerr.Join(failed), advice)
}

// explains reports whether the error of a row only repeats the problem of its node's object store, which may be nil.
func explains(store *api.ObjectStore, text string) bool {
	if store == nil {
		return false
	}
	return text == store.Problem || (store.Advice != "" && strings.Contains(text, store.URL))
}

// cause is the text of a failure, with all that have failed for it.
type cause struct {
	text     string
	subjects []string
}

// causes has each text once, in the order of their first failures.
type causes []cause

func (all *causes) add(text, subject string) {
	i := slices.IndexFunc(*all, func(c cause) bool { return c.text == text })
	if i < 0 {
		i, *all = len(*all), append(*all, cause{text: text})
	}
	(*all)[i].subjects = append((*all)[i].subjects, subject)
}

// coverage returns the requested groups whose leaders have confirmed the backup, and the others. A group has no row if
// none of its nodes has answered.
func coverage(cl *api.Cluster, req adminapi.TakeCheckpoints, rows []Created) (done, left []string) {
	confirmed := map[string]bool{}
	if req.Topic == "" {
		for _, p := range cl.Internal {
			confirmed[p.RaftGroup] = false
		}
	}
	for _, t := range cl.Topics {
		for _, p := range t.Partitions {
			if req.Topic == "" || (t.Topic == req.Topic && (req.Partition == nil || *req.Partition == p.Partition)) {
				confirmed[p.RaftGroup] = false
			}
		}
	}
	for _, r := range rows {
		isEmpty := r.Leader && r.Index == 0 && r.Error == ""
		confirmed[r.RaftGroup] = confirmed[r.RaftGroup] || r.Uploaded > 0 || isEmpty
	}

	for _, g := range slices.Sorted(maps.Keys(confirmed)) {
		if confirmed[g] {
			done = append(done, g)
		} else {
			left = append(left, g)
		}
	}
	return done, left
}

// coverageError says what the nodes that have answered have backed up. One that has not may have uploaded its part.
func coverageError(done, left []string) error {
	if len(left) == 0 {
		return errors.New("the other nodes have backed up all partitions")
	}
	return fmt.Errorf("the other nodes have backed up %d of %s, but not %s", len(done),
		ui.Counted(len(done)+len(left), "partition"), ui.SomeOf(left))
}
