package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/objstore/layout"
)

// maxReported limits the groups that a report names. With more, it is about all groups.
const maxReported = 500

// ReportFaults tells the nodes which of their groups have a corrupt backup or none, and returns the advice.
func ReportFaults(
	ctx context.Context, warnings io.Writer, s *StoreFlags, rows []Verified, missing []uint64, cause error,
) string {
	groups := slices.Clone(missing)
	for _, r := range rows {
		if len(r.Errors) > 0 {
			groups = append(groups, r.RaftGroupID)
		}
	}
	told := len(groups) > 0 && TellNodes(ctx, warnings, s, slices.Compact(groups), cause)
	switch {
	case slices.ContainsFunc(rows, func(r Verified) bool { return r.lacksRemote }):
		return "the nodes have no copy of remote records, so a new backup does not repair them; put these objects " +
			"back from a copy or an earlier version"
	case told:
		return "the nodes now upload these bytes again, except those of deleted topics and earlier recovery points; " +
			"'chronik backup status' shows when that is done"
	case s.Running == nil:
		return "if the cluster runs, repeat the command without --from; the nodes then upload these bytes again"
	}
	return "no repair has begun; 'chronik backup status' shows the problems of the nodes"
}

// TellNodes reports a fault in the backups of groups to each node, if they are those of the running cluster. No groups
// stand for all. It returns true if a node has taken the report, and warns of the others.
func TellNodes(ctx context.Context, warnings io.Writer, s *StoreFlags, groups []uint64, cause error) (told bool) {
	cl := s.Running
	if cl == nil || cmp.Or(s.opened, layout.FolderOf(s.chosen())) != cl.Folder() {
		return false
	}
	req := adminapi.ReportDamage{Problem: fmt.Sprintf("%.500s", cause.Error())}
	if len(groups) <= maxReported {
		for _, g := range groups {
			req.GroupIDs = append(req.GroupIDs, fmt.Sprint(g))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, connect.AdminTimeout)
	defer cancel()
	_, errs := connect.PostEach(ctx, cl, req)
	for i, err := range errs {
		if err != nil {
			ui.Warn(warnings, fmt.Sprintf("node %d has not taken the report of this fault: %v", cl.Nodes[i].ID, err))
		}
	}
	return slices.Contains(errs, nil)
}
