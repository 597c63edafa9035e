package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

// placeEvery is the time after which the replicas here are compared again with an Image that they agreed with. This is
// a safety net against bugs: only a new Image or the controller itself should change the result.
const placeEvery = 10 * time.Second

// replicas creates, replaces and removes the replicas on this node.
type replicas struct {
	*view
	*work
	commands
	broker  Broker
	dataDir *identity.DataDir
	raftlog *raftlog.Log
	host    *raftgroup.Host
	current <-chan struct{} // Options.Current

	// placed is the last Image with which the replicas agreed, placedAt the time of that comparison.
	placed   *metadata.Image
	placedAt time.Time
}

// reconcileReplicas makes the replicas on this node those that img names.
func (rs *replicas) reconcileReplicas(ctx context.Context, img *metadata.Image) error {
	if img == rs.placed && time.Since(rs.placedAt) < placeEvery {
		return nil
	}
	plan := metadata.CreateLocal(img, rs.node, rs.dataDir.ID(), rs.locals(), rs.broker.CreatedUpTo())
	rs.placed = nil
	if len(plan.Create)+len(plan.Retired)+len(plan.Lost) == 0 {
		rs.placed, rs.placedAt = img, time.Now()
	}
	var errs []error
	if len(plan.Create) > 0 {
		errs = append(errs, rs.create(plan.Create))
	}
	if len(plan.Retired) > 0 {
		errs = append(errs, rs.retire(plan.Retired))
	}
	for _, w := range plan.Lost {
		rs.log.Error("replica is lost", "topic", w.Partition.Topic, "partition", w.Partition.Partition, "replica",
			uint64(w.Replica.ID))
		rs.RequestReplacement(ctx, w.Partition.RaftGroup, w.Replica.ID, "absent from its node's log")
	}
	return errors.Join(errs...)
}

// locals lists the replicas in the raftlog.
func (rs *replicas) locals() func(yield func(metadata.Local) bool) {
	return func(yield func(metadata.Local) bool) {
		for _, r := range rs.raftlog.Creations() {
			// The metadata group's own replica is opened by boot and by replace, not by reconcileReplicas.
			unopened := r.Group != ident.MetaRaftGroup && rs.host.ByID(r.Replica) == nil
			if !yield(metadata.Local{
				Replica: r.Replica, RaftGroup: r.Group, CreatedAt: r.CreatedAt, Unopened: unopened,
			}) {
				return
			}
		}
	}
}

// create creates the replicas that the Image names and that never existed, all with one batch of log records. It also
// opens replicas that exist and could not be opened. Without disk space, some may not open: the next pass tries them
// again, and the others serve.
func (rs *replicas) create(wanted []metadata.Wanted) error {
	specs := make([]raftgroup.Spec, 0, len(wanted))
	for _, w := range wanted {
		specs = append(specs, w.Spec())
	}
	errs := []error{rs.host.Create(specs)}
	for _, w := range wanted {
		if rs.raftlog.Replica(w.Replica.ID) != nil { // the log has the whole batch or nothing of it
			rs.broker.CreationDurable(w.Replica.CreatedAt)
		}
		if r := rs.host.ByID(w.Replica.ID); r != nil {
			errs = append(errs, rs.broker.Adopt(r))
		}
	}
	rs.broker.ReplicasChanged()
	return errors.Join(errs...)
}

// retire deletes replicas that an applied Image does not name any more. Before, it makes durable which replicas were
// ever created here: otherwise their absence would look like a loss.
func (rs *replicas) retire(ls []metadata.Local) error {
	if err := rs.broker.PersistCreations(); err != nil {
		return err
	}
	ids := make([]ident.ReplicaID, 0, len(ls))
	for _, l := range ls {
		rs.broker.Forget(l.RaftGroup, l.Replica)
		ids = append(ids, l.Replica)
	}
	err := rs.host.Remove(ids...)
	for _, l := range ls {
		if rs.host.ByID(l.Replica) != nil || rs.raftlog.Replica(l.Replica) != nil {
			continue // err has the reason
		}
		rs.log.Info("removed retired replica", "group", uint64(l.RaftGroup), "replica", uint64(l.Replica))
		if rs.metadata.Image().Partition(l.RaftGroup) == nil {
			rs.leaders.Forget(l.RaftGroup)
		}
	}
	rs.broker.ReplicasChanged()
	return err
}

// RequestReplacement has the metadata name a new replica in the place of one on this node that is lost or quarantined.
// It returns at once. The request is repeated until the Image shows the new replica or ctx ends.
func (rs *replicas) RequestReplacement(
	ctx context.Context, group ident.RaftGroupID, replica ident.ReplicaID, why string,
) {
	key := fmt.Sprintf("replace %d", replica)
	if !rs.begin(key) {
		return
	}
	rs.tasks.Go(func() {
		defer rs.end(key)
		if group != ident.MetaRaftGroup {
			select { // an Image as old as this node's checkpoint may not name the replica yet
			case <-ctx.Done():
			case <-rs.current:
			}
		}
		for ctx.Err() == nil && !rs.isReplaced(group, replica) {
			err := rs.replace(ctx, &metadata.ReplaceReplica{RaftGroup: group, Replica: replica, Reason: why})
			if err == nil {
				rs.log.Info("asked for a replacement", "group", uint64(group), "replica", uint64(replica), "err", why)
				rs.ReconcileSoon()
				return
			}
			rs.log.Warn("replacement not granted yet", "group", uint64(group), "replica", uint64(replica), "err", err)
			task.Sleep(ctx, time.Second)
		}
	})
}

// isReplaced reports whether the Image already names a successor of the replica, or does not know the replica.
func (rs *replicas) isReplaced(group ident.RaftGroupID, replica ident.ReplicaID) bool {
	img := rs.metadata.Image()
	p := img.Partition(group)
	if p == nil {
		return img.ClusterID != ""
	}
	r := p.Replica(replica)
	return r == nil || slices.ContainsFunc(p.Replicas, func(o metadata.Replica) bool { return o.Replaces == replica })
}

// replace has cmd applied. Without a metadata replica this node receives no new Image. So the successor of the metadata
// replica is created from the answer.
func (rs *replicas) replace(ctx context.Context, cmd *metadata.ReplaceReplica) error {
	if cmd.RaftGroup != ident.MetaRaftGroup {
		_, err := rs.Submit(ctx, cmd)
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, SubmitTimeout)
	defer cancel()
	next, err := rs.metaSuccessor(ctx, cmd)
	if errors.Is(err, metadata.ErrUnknownReplica) {
		next, err = rs.registeredMeta(ctx)
	}
	if err != nil {
		return err
	}
	// Without CreatedAt: the index has no meaning for other replicas of this data directory.
	if err := rs.host.Create([]raftgroup.Spec{MetaSpec(next)}); err != nil {
		return err
	}
	if r := rs.host.ByID(next); r != nil {
		return rs.broker.Adopt(r)
	}
	return nil
}

// MetaSpec describes a replica of the metadata group that joins the group: it knows no other member.
func MetaSpec(replica ident.ReplicaID) raftgroup.Spec {
	return raftgroup.Spec{
		Group: ident.MetaRaftGroup, Replica: replica, Name: metadata.MetaTopic, Key: "meta", Topic: metadata.MetaTopic,
		Kind: ident.KindMetadata, Priority: true,
	}
}

// metaSuccessor requests the successor of the metadata replica that cmd names.
func (rs *replicas) metaSuccessor(ctx context.Context, cmd *metadata.ReplaceReplica) (ident.ReplicaID, error) {
	reply, err := rs.Propose(ctx, cmd)
	if err == nil {
		err = reply.Err
	}
	if err != nil {
		return 0, err
	}
	res, ok := reply.Result.(*metadata.ReplaceReplicaResult)
	if !ok || res.DirectoryID != rs.dataDir.ID() {
		return 0, fmt.Errorf("the metadata replica's successor is not for this data directory: %+v", reply.Result)
	}
	return res.Replica, nil
}

// registeredMeta finds out which metadata replica this data directory has, by registering the data directory again. It
// is needed when the answer that named a successor was lost: the metadata does not know a replaced learner any more.
func (rs *replicas) registeredMeta(ctx context.Context) (ident.ReplicaID, error) {
	cmd, err := rs.broker.Registration()
	if err != nil {
		return 0, err
	}
	cmd.ClusterID, cmd.Previous = rs.dataDir.ClusterID(), cmd.DirectoryID
	reply, err := rs.Propose(ctx, cmd)
	if err == nil {
		err = reply.Err
	}
	if err != nil {
		return 0, err
	}
	res, ok := reply.Result.(*metadata.RegisterResult)
	if !ok || res.Founder { // a founder's replica is never created from an answer
		return 0, fmt.Errorf("the metadata replica's successor is not known: %+v", reply.Result)
	}
	return res.MetaReplica, nil
}
