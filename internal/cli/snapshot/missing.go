package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// maxMissing limits the number of groups that an error names.
const maxMissing = 20

// nodeStore is the object store as a node sees it.
type nodeStore struct {
	node api.Node
	// store is nil if the node does not answer, or has no object store.
	store *api.ObjectStore
}

// askStores asks every node for its object store. The nodes that upload come first.
func askStores(ctx context.Context, cl *api.Cluster) []nodeStore {
	answers, _ := connect.AskEach(ctx, cl, adminapi.ListCheckpoints{Archived: "false"}) // a silent node has no store
	nodes := make([]nodeStore, len(cl.Nodes))
	for i, n := range cl.Nodes {
		nodes[i] = nodeStore{n, answers[i].ObjectStore}
	}
	slices.SortStableFunc(nodes, byRank)
	return nodes
}

func byRank(a, b nodeStore) int { return cmp.Compare(a.rank(), b.rank()) }

func (n nodeStore) rank() int {
	switch {
	case n.store == nil:
		return 2
	case n.store.Problem != "":
		return 1
	}
	return 0
}

// storeURL returns the URL of the object store, "" if the cluster has none.
func storeURL(ctx context.Context, nodes []nodeStore) (string, error) {
	if len(nodes) > 0 && nodes[0].store != nil {
		return nodes[0].store.URL, nil
	}
	a, err := objectStoreOf(ctx, nodes) // it fails if no node answers
	if err != nil {
		return "", err
	}
	return a.URL, nil
}

// storeProblems returns an error for each node that does not upload to the object store of the others.
func storeProblems(nodes []nodeStore) []error {
	var failing causes
	known := map[int32]bool{} // nodes that describe the store themselves, with newer knowledge than the others
	for _, n := range nodes {
		if n.store == nil {
			continue
		}
		known[n.node.ID] = n.store.Problem != "" || n.store.URL == nodes[0].store.URL
		if n.store.Problem != "" {
			failing.add(n.store.Problem, fmt.Sprint(n.node.ID))
		}
	}
	var errs []error
	for _, c := range failing {
		who := ui.Either(len(c.subjects) == 1, "node %s uploads", "nodes %s upload")
		errs = append(errs, fmt.Errorf(who+" nothing: %s", strings.Join(c.subjects, ", "), c.text))
	}
	if len(nodes) > 0 && nodes[0].rank() == 0 {
		for _, id := range nodes[0].store.Absent {
			if !known[id] {
				errs = append(errs, fmt.Errorf("node %d does not use the object store %s", id, nodes[0].store.URL))
			}
		}
	}
	return errs
}

// Incomplete returns the reasons why the backups in rows are not a backup of the whole cluster: nodes that do not
// use the object store, and groups without a backup. It also returns the ids of these groups.
func Incomplete(ctx context.Context, s *StoreFlags, rows []Verified) (ids []uint64, _ []error) {
	errs := storeProblems(s.stores)
	var missing []string
	for _, p := range withoutSnapshot(ctx, s.Running, rows) {
		missing = append(missing, p.RaftGroup)
		ids = append(ids, p.RaftGroupID)
	}
	if n := len(missing); n > 0 {
		more := ui.Either(n > maxMissing, fmt.Sprintf(" and %d more", n-maxMissing), "")
		errs = append(errs, fmt.Errorf("%d of the cluster's partitions %s no backup: %s%s", n,
			ui.Either(n == 1, "has", "have"),
			strings.Join(missing[:min(n, maxMissing)], ", "), more))
	}
	return ids, errs
}

// withoutSnapshot returns the cluster's groups that rows lack. It leaves out empty partitions.
func withoutSnapshot(ctx context.Context, cl *api.Cluster, rows []Verified) []api.Partition {
	saved := map[uint64]bool{}
	for _, r := range rows {
		saved[r.RaftGroupID] = true
	}
	var missing []api.Partition
	add := func(ps []api.Partition) {
		for _, p := range ps {
			if !saved[p.RaftGroupID] {
				missing = append(missing, p)
			}
		}
	}
	add(cl.Internal)
	internal := len(missing)
	for _, t := range cl.Topics {
		add(t.Partitions)
	}
	if internal < len(missing) {
		empty := emptyPartitions(ctx, cl)
		missing = append(missing[:internal:internal],
			slices.DeleteFunc(missing[internal:], func(p api.Partition) bool { return empty[p.RaftGroup] })...)
	}
	return missing
}

// emptyPartitions returns the partitions to which nothing was written, as their leaders report them.
func emptyPartitions(ctx context.Context, cl *api.Cluster) map[string]bool {
	empty := map[string]bool{}
	for _, r := range connect.ViewOf(ctx, cl).Replicas {
		if r.LeaderNode == r.Node && r.HighWatermark == 0 {
			empty[r.RaftGroup] = true
		}
	}
	return empty
}
