package admin

import (
	"cmp"
	"context"
	"strconv"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/param"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

// Backups has the checkpoints of a node, and the backups of its cluster.
type Backups interface {
	Checkpoints() []api.Checkpoint
	// ObjectStore describes the object store as the node sees it, without a request to it. It is nil if there is none.
	ObjectStore() *api.ObjectStore
	// Backups lists the cluster's backups in the object store.
	Backups(ctx context.Context) api.BackupList
	// BackupTopics lists the topics that have a backup.
	BackupTopics(ctx context.Context) (api.BackupTopics, error)
	// RecoveryPoints lists the recovery points that can be restored from the object store.
	RecoveryPoints(ctx context.Context) (api.RecoveryPoints, error)
	// Forget removes the past of an existing or deleted topic from the object store. topic is its name or its id.
	Forget(ctx context.Context, topic string, dryRun bool) (api.Forgotten, error)
	// NoteDrill keeps the result of a drill on this node. The drill has failed if there is a problem.
	NoteDrill(restore time.Duration, problem string) (api.Drills, error)
	// NoteCorruption keeps the report of a fault in the backups of these groups on this node. No groups stand for all.
	NoteCorruption(groups []ident.RaftGroupID, problem string) (api.CorruptionReport, error)
	// TakeCheckpoint takes checkpoints of a topic's partition, of a topic (-1), or of all Raft groups (""), here, and
	// waits until they are durable. With upload it also uploads those of the Raft groups that this node leads to the
	// object store. The row of a checkpoint has its error.
	TakeCheckpoint(ctx context.Context, topic string, partition int32, upload bool) ([]api.Checkpoint, error)
	// TakeCheckpoints is TakeCheckpoint on all nodes at the same time.
	TakeCheckpoints(ctx context.Context, topic string, partition int32, upload bool) (api.TakenCheckpoints, error)
}

// BackupRoutes returns the routes for checkpoints and backups.
func BackupRoutes(backups Backups) []Route {
	with := using(backups)
	return []Route{
		handle(with, listCheckpoints),
		handle(with, takeCheckpoints),
		handle(with, listRecoveryPoints),
		handle(with, listBackupTopics),
		handle(with, forgetTopic),
		handle(with, reportDrill),
		handle(with, reportCorruption),
	}
}

// CloneFunc makes a new topic from the backups of another one, with the permissions of c.
type CloneFunc func(ctx context.Context, c *acl.Client, req api.CloneRequest) (api.Cloned, error)

// CloneRoutes returns the routes that clone and restore topics.
func CloneRoutes(clone CloneFunc) []Route {
	with := using(clone)
	return []Route{
		handle(with, cloneTopic),
		handle(with, restoreTopic),
		handle(with, restoreTopicExactly),
	}
}

func listCheckpoints(ctx context.Context, b Backups, r adminapi.ListCheckpoints) (api.CheckpointList, error) {
	list := api.CheckpointList{Checkpoints: b.Checkpoints(), ObjectStore: b.ObjectStore()}
	if r.Archived != "false" {
		list.Backups = new(b.Backups(ctx))
	}
	return list, nil
}

func takeCheckpoints(ctx context.Context, b Backups, r adminapi.TakeCheckpoints) (adminapi.NewCheckpoints, error) {
	switch r.Nodes {
	case "":
		done, err := b.TakeCheckpoint(ctx, r.Topic, *r.Partition, r.Upload)
		own := api.RequestedCheckpoints{Requested: true, Checkpoints: done, ObjectStore: b.ObjectStore()}
		return adminapi.NewCheckpoints{RequestedCheckpoints: own}, err
	case "all":
		done, err := b.TakeCheckpoints(ctx, r.Topic, *r.Partition, r.Upload)
		answer := adminapi.NewCheckpoints{Failed: done.Failed}
		answer.Checkpoints = done.Checkpoints
		return answer, err
	}
	return adminapi.NewCheckpoints{}, invalidf("nodes=%q: want all, or nothing for the answering node", r.Nodes)
}

func listRecoveryPoints(ctx context.Context, b Backups, _ adminapi.ListRestorePoints) (api.RecoveryPoints, error) {
	return b.RecoveryPoints(ctx)
}

func listBackupTopics(ctx context.Context, b Backups, _ adminapi.ListBackupTopics) (api.BackupTopics, error) {
	return b.BackupTopics(ctx)
}

func forgetTopic(ctx context.Context, b Backups, r adminapi.ForgetTopic) (api.Forgotten, error) {
	return b.Forget(ctx, r.Topic, r.DryRun)
}

func reportDrill(_ context.Context, b Backups, r adminapi.ReportDrill) (api.Drills, error) {
	if (*r.RestoreMs < 0) == (r.Problem == "") {
		return api.Drills{}, invalidf("want either restore_ms of a good drill, or the problem of a failed one")
	}
	return b.NoteDrill(time.Duration(*r.RestoreMs)*time.Millisecond, r.Problem)
}

func reportCorruption(_ context.Context, b Backups, r adminapi.ReportDamage) (api.CorruptionReport, error) {
	var groups []ident.RaftGroupID
	for _, text := range r.GroupIDs {
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return api.CorruptionReport{}, invalidf("group_id=%.40q: want the id of a Raft group", text)
		}
		groups = append(groups, ident.RaftGroupID(id))
	}
	if r.Problem == "" {
		return api.CorruptionReport{}, invalidf("problem is missing: want the fault that was found")
	}
	return b.NoteCorruption(groups, r.Problem)
}

func cloneTopic(ctx context.Context, clone CloneFunc, r adminapi.CloneTopic) (api.Cloned, error) {
	return clone(ctx, userOf(ctx), api.CloneRequest{
		Source: r.Topic, As: r.As, DryRun: r.DryRun, Wait: r.Wait, AcceptLoss: r.AcceptLoss,
	})
}

func restoreTopic(ctx context.Context, clone CloneFunc, r adminapi.RestoreTopic) (api.Cloned, error) {
	req, ok := restoreAt(r.TopicRestore, r.At)
	if !ok {
		return api.Cloned{}, invalidf("at=%.40q: want a time such as 2026-12-24T18:00:00Z, or %s", r.At,
			api.LastRecoveryPoint)
	}
	return clone(ctx, userOf(ctx), req)
}

func restoreTopicExactly(ctx context.Context, clone CloneFunc, r adminapi.RestoreTopicExactly) (api.Cloned, error) {
	req, ok := restoreAt(r.TopicRestore, cmp.Or(r.At, api.LastRecoveryPoint))
	if !ok {
		return api.Cloned{}, invalidf("at=%.40q: want a time such as 2026-12-24T18:00:00Z", r.At)
	}
	req.Exact = true
	return clone(ctx, userOf(ctx), req)
}

// restoreAt returns the request for a restore, and whether at names a recovery point.
func restoreAt(r adminapi.TopicRestore, at string) (api.CloneRequest, bool) {
	req := api.CloneRequest{
		Source: r.Topic, Cluster: r.Cluster, As: r.As, DryRun: r.DryRun, Wait: r.Wait, AcceptLoss: r.AcceptLoss,
	}
	req.Last = at == api.LastRecoveryPoint
	req.At, _ = param.ParseDateTime(at, nil) // it is zero for another text
	return req, req.Last || !req.At.IsZero()
}
