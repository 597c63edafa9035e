package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

// createAtOnce bounds the replicas that are created together. They take part in their groups while the next ones are
// created.
const createAtOnce = 256

// replicas creates, replaces and removes the replicas on this node.
type replicas struct {
	*view
	*work
	commands
	dataDir *identity.DataDir
	raftlog *raftlog.Log
	host    *raftgroup.Host
	updates *updates
	feed    *metadata.Feed

	// These are the Options of the same names.
	served       Served
	creations    Creations
	release      func(ident.RaftGroupID)
	surveyLosses losses.Survey
	registration func() (*metadata.RegisterBroker, error)

	// created is progress.Created.
	created atomic.Uint64

	// here has the replicas in the raftlog by their groups. comparedAt is when all of them were last compared with the
	// Image, or zero after an error.
	here       map[ident.RaftGroupID][]metadata.Local
	comparedAt time.Time
}

// reconcileReplicas makes the replicas on this node those that the Image names.
func (rs *replicas) reconcileReplicas(ctx context.Context) error {
	news := rs.feed.Take()
	plan := rs.plan(news)
	complete, err := rs.create(ctx, plan.Create, rs.createPortion)
	if complete {
		rs.created.Store(uint64(news.Image.NextReplica))
	}
	retired, unknown := rs.withoutLosses(ctx, plan.Retired)
	if err = errors.Join(err, unknown); len(retired) > 0 {
		err = errors.Join(err, rs.retire(retired))
	}
	if len(plan.Lost) > 0 {
		w := plan.Lost[0]
		rs.log.Error("replica is lost", "topic", w.Partition.Topic, "partition", w.Partition.Partition, "replica",
			uint64(w.Replica.ID), "replicas", len(plan.Lost))
	}
	for _, w := range plan.Lost {
		rs.RequestReplacement(ctx, w.Partition.RaftGroup, w.Replica.ID, "absent from its node's log")
	}
	if err != nil {
		rs.comparedAt = time.Time{}
	}
	return err
}

// plan compares the groups that have changed with the replicas here, or all groups if that is not enough.
func (rs *replicas) plan(news metadata.News) metadata.LocalPlan {
	// The metadata group's own replica is created and opened by boot and by replace, not by reconcileReplicas.
	all := news.All || slices.Contains(news.Groups, ident.MetaRaftGroup)
	var locals []metadata.Local
	if !all && time.Since(rs.comparedAt) < checkEvery(news.Image) {
		for _, g := range news.Groups {
			locals = append(locals, rs.here[g]...)
		}
		return metadata.CreateLocalIn(news.Image, news.Groups, rs.dataDir.ID(), slices.Values(locals),
			rs.creations.CreatedUpTo())
	}
	rs.here, rs.comparedAt = map[ident.RaftGroupID][]metadata.Local{}, time.Now()
	for _, r := range rs.raftlog.Creations() {
		l := metadata.Local{Replica: r.Replica, RaftGroup: r.Group, CreatedAt: r.CreatedAt}
		rs.here[r.Group] = append(rs.here[r.Group], l)
		l.Unopened = r.Group != ident.MetaRaftGroup && rs.host.ByID(r.Replica) == nil
		locals = append(locals, l)
	}
	return metadata.CreateLocal(news.Image, rs.node, rs.dataDir.ID(), slices.Values(locals),
		rs.creations.CreatedUpTo())
}

// create creates the replicas that the Image names and that never existed, in portions. It also opens replicas that
// exist and could not be opened. Without disk space, some may not open: the next pass tries them again, and the others
// serve. complete means that the log has all of them.
func (rs *replicas) create(
	ctx context.Context, wanted []metadata.Wanted, createPortion func([]metadata.Wanted) (bool, error),
) (complete bool, first error) {
	for portion := range slices.Chunk(wanted, createAtOnce) {
		if ctx.Err() != nil {
			return false, ctx.Err()
		}
		durable, err := createPortion(portion)
		first = cmp.Or(first, err)
		if !durable {
			// After a later creation, these replicas would count as lost (correctness rule 8).
			return false, cmp.Or(first, errors.New("the raftlog lacks new replicas"))
		}
		rs.created.Store(max(rs.created.Load(), uint64(portion[len(portion)-1].Replica.ID)+1))
	}
	return true, first
}

// createPortion creates replicas with one batch of log records. durable means that the log has all of them.
func (rs *replicas) createPortion(wanted []metadata.Wanted) (durable bool, _ error) {
	specs := make([]raftgroup.Spec, 0, len(wanted))
	for _, w := range wanted {
		specs = append(specs, w.Spec())
	}
	errs := []error{rs.host.Create(specs)}
	durable = true
	for _, s := range specs {
		if rs.raftlog.Replica(s.Replica) == nil { // the log has the whole batch or nothing of it
			durable = false
			continue
		}
		rs.creations.Created(s.CreatedAt)
		rs.unlist(s.Group, s.Replica) // it is listed if it was only unopened
		rs.here[s.Group] = append(rs.here[s.Group],
			metadata.Local{Replica: s.Replica, RaftGroup: s.Group, CreatedAt: s.CreatedAt})
		if r := rs.host.ByID(s.Replica); r != nil {
			errs = append(errs, rs.adopt(r))
		}
	}
	rs.served.ReplicasChanged()
	return durable, errors.Join(errs...)
}

// adopt makes a new replica known to clients, and then lets it take part in its group.
func (rs *replicas) adopt(r *raftgroup.Replica) error {
	err := rs.served.Adopt(r)
	rs.release(r.Group())
	return err
}

// unlist takes a replica out of rs.here.
func (rs *replicas) unlist(g ident.RaftGroupID, id ident.ReplicaID) {
	rs.here[g] = slices.DeleteFunc(rs.here[g], func(l metadata.Local) bool { return l.Replica == id })
	if len(rs.here[g]) == 0 {
		delete(rs.here, g)
	}
}

// retire deletes replicas that an applied Image does not name any more. Before, it makes durable which replicas were
// ever created here: otherwise their absence would look like a loss.
func (rs *replicas) retire(ls []metadata.Local) error {
	if err := rs.creations.Persist(); err != nil {
		return err
	}
	ids := make([]ident.ReplicaID, 0, len(ls))
	for _, l := range ls {
		rs.served.Forget(l.RaftGroup, l.Replica)
		ids = append(ids, l.Replica)
	}
	err := rs.host.Remove(ids...)
	var removed summary
	for _, l := range ls {
		if rs.host.ByID(l.Replica) != nil || rs.raftlog.Replica(l.Replica) != nil {
			continue // err has the reason
		}
		removed.add(l.RaftGroup, "")
		rs.unlist(l.RaftGroup, l.Replica)
		if rs.metadata.Image().Partition(l.RaftGroup) == nil {
			rs.leaders.Forget(l.RaftGroup)
		}
	}
	removed.write(rs.log.Info, "removed retired replicas")
	rs.served.ReplicasChanged()
	return err
}

// RequestReplacement has the metadata name a new replica in the place of one on this node that is lost or quarantined.
// It returns at once. The request is repeated until the Image shows the new replica or ctx ends.
func (rs *replicas) RequestReplacement(
	ctx context.Context, group ident.RaftGroupID, replica ident.ReplicaID, why string,
) {
	cmd := &metadata.ReplaceReplica{RaftGroup: group, Replica: replica, Reason: why}
	if group != ident.MetaRaftGroup {
		rs.updates.request(cmd)
		return
	}
	key := fmt.Sprintf("replace %d", replica)
	if !rs.begin(key) {
		return
	}
	rs.tasks.Go(func() {
		defer rs.end(key)
		task.Sleep(ctx, time.Until(rs.updates.repeats.due(group, replica)))
		for ctx.Err() == nil && !isReplaced(rs.metadata.Image(), group, replica) {
			err := rs.replace(ctx, cmd)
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
func isReplaced(img *metadata.Image, group ident.RaftGroupID, replica ident.ReplicaID) bool {
	p := img.Partition(group)
	if p == nil {
		return img.ClusterID != ""
	}
	r := p.Replica(replica)
	return r == nil || slices.ContainsFunc(p.Replicas, func(o metadata.Replica) bool { return o.Replaces == replica })
}

// replace replaces the metadata replica. Without it, this node receives no new Image. So its successor is created from
// the answer.
func (rs *replicas) replace(ctx context.Context, cmd *metadata.ReplaceReplica) error {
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
		return rs.adopt(r)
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
	cmd, err := rs.registration()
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
