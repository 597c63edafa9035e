package admin

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/client/adminapi"
)

var backupRoutes = []route{
	handle(withNode, listCheckpoints),
	handle(withNode, takeCheckpoints),
	handle(withNode, listRestorePoints),
	handle(withNode, forgetTopic),
	handle(withNode, reportDrill),
	handle(withNode, reportDamage),
	handle(withNode, cloneTopic),
	handle(withNode, restoreTopic),
	handle(withNode, restoreTopicExactly),
}

func listCheckpoints(ctx context.Context, src Source, r adminapi.ListCheckpoints) (api.CheckpointList, error) {
	list := api.CheckpointList{Checkpoints: src.Checkpoints(), ObjectStore: src.ObjectStore()}
	if r.Archived != "false" {
		list.Backups = new(src.Backups(ctx))
	}
	return list, nil
}

func takeCheckpoints(ctx context.Context, src Source, r adminapi.TakeCheckpoints) (adminapi.NewCheckpoints, error) {
	switch r.Nodes {
	case "":
		done, err := src.TakeCheckpoint(ctx, r.Topic, *r.Partition, r.Upload)
		own := api.RequestedCheckpoints{Requested: true, Checkpoints: done, ObjectStore: src.ObjectStore()}
		return adminapi.NewCheckpoints{RequestedCheckpoints: own}, err
	case "all":
		done, err := src.TakeCheckpoints(ctx, r.Topic, *r.Partition, r.Upload)
		answer := adminapi.NewCheckpoints{Failed: done.Failed}
		answer.Checkpoints = done.Checkpoints
		return answer, err
	}
	return adminapi.NewCheckpoints{}, invalidf("nodes=%q: want all, or nothing for the answering node", r.Nodes)
}

func listRestorePoints(ctx context.Context, src Source, _ adminapi.ListRestorePoints) (api.RestorePoints, error) {
	return src.RestorePoints(ctx)
}

func forgetTopic(ctx context.Context, src Source, r adminapi.ForgetTopic) (api.Forgotten, error) {
	return src.Forget(ctx, r.Topic, r.DryRun)
}

func reportDrill(_ context.Context, src Source, r adminapi.ReportDrill) (api.Drills, error) {
	if (*r.RestoreMs < 0) == (r.Problem == "") {
		return api.Drills{}, invalidf("want either restore_ms of a good drill, or the problem of a failed one")
	}
	return src.NoteDrill(time.Duration(*r.RestoreMs)*time.Millisecond, r.Problem)
}

func reportDamage(_ context.Context, src Source, r adminapi.ReportDamage) (api.DamageReport, error) {
	var groups []ident.RaftGroupID
	for _, text := range r.GroupIDs {
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return api.DamageReport{}, invalidf("group_id=%.40q: want the id of a Raft group", text)
		}
		groups = append(groups, ident.RaftGroupID(id))
	}
	if r.Problem == "" {
		return api.DamageReport{}, invalidf("problem is missing: want the fault that was found")
	}
	return src.NoteDamage(groups, r.Problem)
}

func cloneTopic(ctx context.Context, src Source, r adminapi.CloneTopic) (api.Cloned, error) {
	return src.Clone(ctx, userOf(ctx), api.CloneRequest{Source: r.Topic, As: r.As, DryRun: r.DryRun, Wait: r.Wait})
}

func restoreTopic(ctx context.Context, src Source, r adminapi.RestoreTopic) (api.Cloned, error) {
	req, ok := restoreAt(r.TopicRestore, r.At)
	if !ok {
		return api.Cloned{}, invalidf("at=%.40q: want a time such as 2026-12-24T18:00:00Z, or %s", r.At,
			api.LastRestorePoint)
	}
	return src.Clone(ctx, userOf(ctx), req)
}

func restoreTopicExactly(ctx context.Context, src Source, r adminapi.RestoreTopicExactly) (api.Cloned, error) {
	req, ok := restoreAt(r.TopicRestore, cmp.Or(r.At, api.LastRestorePoint))
	if !ok {
		return api.Cloned{}, invalidf("at=%.40q: want a time such as 2026-12-24T18:00:00Z", r.At)
	}
	req.Exact = true
	return src.Clone(ctx, userOf(ctx), req)
}

// restoreAt returns the request for a restore, and whether at names a restore point.
func restoreAt(r adminapi.TopicRestore, at string) (api.CloneRequest, bool) {
	req := api.CloneRequest{Source: r.Topic, Cluster: r.Cluster, As: r.As, DryRun: r.DryRun, Wait: r.Wait}
	req.Last = at == api.LastRestorePoint
	req.At, _ = time.Parse(time.RFC3339, at) // it is zero after an error
	return req, req.Last || !req.At.IsZero()
}
