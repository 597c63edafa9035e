package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/scheduler"
	"chronik/internal/raft/raftgroup"
)

// methodCheckpoint asks a node to take checkpoints of its replicas.
var methodCheckpoint = peers.Method[checkpointRequest, checkpointAnswer]{
	Name: "admin.snapshot", Timeout: checkpointTimeout,
}

// checkpointTimeout is the time that another node has. It is the default of 'chronik snapshot create', too.
const checkpointTimeout = 10 * time.Minute

type checkpointRequest struct {
	Topic     string `json:"topic"`     // empty: all groups
	Partition int32  `json:"partition"` // -1: all partitions
	Upload    bool   `json:"upload"`
}

type checkpointAnswer struct {
	Checkpoints []api.Checkpoint `json:"snapshots"` // empty if the node has no such replica
}

// TakeCheckpoints implements admin.Backups.
func (b *Service) TakeCheckpoints(
	ctx context.Context, topic string, part int32, upload bool,
) (api.TakenCheckpoints, error) {
	var replies []peers.Reply[checkpointAnswer]
	api.AwaitUploads(ctx, upload, func() (byNode map[int32][]api.Checkpoint, failed bool) {
		replies = methodCheckpoint.AskAll(ctx, b.opt.Self, checkpointRequest{topic, part, upload})
		byNode = map[int32][]api.Checkpoint{}
		for _, r := range replies {
			byNode[int32(r.Node)], failed = r.Answer.Checkpoints, failed || r.Err != nil
		}
		return byNode, failed
	})

	out := api.TakenCheckpoints{Checkpoints: []api.Checkpoint{}, Failed: []api.FailedNode{}}
	for _, r := range replies {
		if r.Err != nil {
			out.Failed = append(out.Failed, api.FailedNode{Node: int32(r.Node), Error: r.Err.Error()})
		}
		for _, row := range r.Answer.Checkpoints {
			row.Node = int32(r.Node)
			out.Checkpoints = append(out.Checkpoints, row)
		}
	}
	if len(out.Checkpoints)+len(out.Failed) == 0 {
		return out, fmt.Errorf("%s: %w", topic, api.ErrNotFound)
	}
	return out, ctx.Err()
}

// AddMethods adds the methods that the Service answers.
func (b *Service) AddMethods(m peers.Methods) {
	methodCheckpoint.Handle(m, b.takeOwn)
	methodUpload.Handle(m, b.uploadLed)
	methodWatch.Handle(m, b.serveWatch)
	methodEnds.Handle(m, b.serveEnds)
	methodUnsaved.Handle(m, b.serveUnsaved)
	methodRepair.Handle(m, b.serveRepair)
}

// takeOwn takes the checkpoints of this node. Having no such replica is no error, because other nodes may have one.
func (b *Service) takeOwn(ctx context.Context, r checkpointRequest) (checkpointAnswer, error) {
	rows, err := b.TakeCheckpoint(ctx, r.Topic, r.Partition, r.Upload)
	if errors.Is(err, api.ErrNotFound) {
		err = nil
	}
	return checkpointAnswer{Checkpoints: rows}, err
}

// TakeCheckpoint implements admin.Backups: it returns when the checkpoints are
// durable and, with upload, those of the groups this node leads are in the object store. The leader of a topic's first
// partition also has the offsets of the groups and the metadata uploaded, because a restore of the topic needs them.
func (b *Service) TakeCheckpoint(ctx context.Context, topic string, part int32, upload bool) ([]api.Checkpoint, error) {
	if upload && b.manager.Load() == nil {
		return nil, b.noBackups()
	}
	if upload {
		b.awaitFolder(ctx)
		b.manager.Load().CheckStore(ctx)
	}
	var rs []*raftgroup.Replica
	for _, r := range b.opt.Host.Replicas() {
		spec := r.Spec()
		if topic == "" || (spec.Topic == topic && (part < 0 || spec.Partition == part)) {
			rs = append(rs, r)
		}
	}
	if len(rs) == 0 {
		return nil, fmt.Errorf("%s: %w", topic, api.ErrNotFound)
	}
	out := task.Map(rs, func(r *raftgroup.Replica) api.Checkpoint {
		row := checkpointRow(r)
		if err := b.opt.AwaitDowngrade(ctx, r.Spec().Group); err != nil {
			row.Error = err.Error()
			return row
		}
		b.takeCheckpoint(ctx, r, upload, &row)
		return row
	})
	first := slices.IndexFunc(rs, func(r *raftgroup.Replica) bool {
		if topic == "" {
			return r.Spec().Kind == ident.KindMetadata
		}
		return r.Spec().Kind == ident.KindPartition && r.Spec().Partition == max(part, 0)
	})
	// A backup of all topics does not fail for one that is deleted meanwhile.
	isGone := func(row api.Checkpoint) bool { return topic == "" && !b.exists(ident.RaftGroupID(row.RaftGroupID)) }
	if first >= 0 && out[first].Uploaded > 0 {
		if topic != "" {
			b.uploadShared(ctx, &out[first])
		}
		if !slices.ContainsFunc(out, func(row api.Checkpoint) bool { return row.Error != "" && !isGone(row) }) {
			b.completeRequest(ctx, topic, &out[first])
		}
	}
	return slices.DeleteFunc(out, isGone), ctx.Err()
}

func (b *Service) takeCheckpoint(ctx context.Context, r *raftgroup.Replica, upload bool, row *api.Checkpoint) {
	type answer struct {
		index ident.Index
		err   error
	}
	got := make(chan answer, 1)
	r.TakeCheckpoint(func(index ident.Index, err error) { got <- answer{index, err} })
	var a answer
	select {
	case a = <-got:
	case <-ctx.Done():
		a.err = ctx.Err()
	case <-b.opt.Life.Done():
		a.err = raftgroup.ErrStopped
	}
	if a.err != nil {
		row.Error = a.err.Error()
		return
	}
	row.Index = uint64(a.index)
	m := b.manager.Load()
	if !upload || m == nil || !r.IsLeader() || a.index == 0 {
		return
	}
	ref, err := b.upload(ctx, ledOf(r))
	if errors.Is(err, scheduler.ErrNotLed) { // the next leader may have answered its own request as a follower
		var refs map[ident.RaftGroupID]layout.Ref
		group := ident.RaftGroupID(row.RaftGroupID)
		refs, err = b.UploadNow(ctx, []ident.RaftGroupID{group})
		ref = refs[group]
	}
	row.Uploaded = uint64(ref.Index)
	if err != nil {
		row.Error = strings.TrimSpace(err.Error())
	}
}

// uploadShared uploads the groups that belong to all topics. A failure goes into the row of a partition.
func (b *Service) uploadShared(ctx context.Context, row *api.Checkpoint) {
	_, err := b.onLeaders(ctx, uploadRequest{RaftGroups: b.sharedGroups(), Changed: true})
	if err != nil && row.Error == "" {
		row.Error = "the offsets of its groups are not uploaded: " + strings.TrimSpace(err.Error())
	}
}

func checkpointRow(r *raftgroup.Replica) api.Checkpoint {
	st := r.Status()
	return api.Checkpoint{
		RaftGroup:   st.Name,
		RaftGroupID: uint64(st.Group),
		Topic:       st.Topic,
		Partition:   st.Partition,
		Index:       uint64(st.CheckpointIndex),
		Leader:      r.IsLeader(),
	}
}

// Checkpoints implements admin.Backups.
func (b *Service) Checkpoints() []api.Checkpoint {
	out := []api.Checkpoint{}
	for _, r := range b.opt.Host.Replicas() {
		if row := checkpointRow(r); row.Index > 0 {
			out = append(out, row)
		}
	}
	return out
}
