package observe

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/cleaner"
	"chronik/internal/storage/partition"
)

// Node returns the id of the node.
func (v *View) Node() int32 { return int32(v.opt.Node) }

// Cluster returns the cluster as this node knows it.
func (v *View) Cluster() api.Cluster { return v.ClusterUpTo(math.MaxInt) }

// ClusterUpTo implements admin.State.
func (v *View) ClusterUpTo(partitions int) api.Cluster {
	c := api.Cluster{
		Node:     int32(v.opt.Node),
		Name:     v.opt.Metadata.Image().ClusterSettings().Name,
		Version:  v.opt.Version,
		Starting: v.opt.Starting(),
		Nodes:    []api.Node{},
		Topics:   []api.Topic{},
		Internal: []api.Partition{},
	}
	img := v.opt.Metadata.Image()
	c.ClusterID, c.MovedFolder, c.MetaIndex = img.ClusterID, img.Fence.Folder, uint64(img.Index)
	c.ObjectStore, c.ReplicationFactor = v.opt.Backup.ObjectStore(), img.ClusterSettings().ReplicationFactor
	c.Ancestors, c.RestoreInfo = img.AncestorsToCopy(), cleaner.RestoreInfoOf(img)
	c.RestoredTopics, c.Unconfirmed = cleaner.RestoredTopics(img), img.Fence.IsUnconfirmed()
	c.UpgradeHold, c.AllowsWitnesses = v.upgradeHold(img), img.ClusterVersion.Version.Supports(feature.Witnesses)
	for _, b := range img.ShownBrokers() {
		c.Nodes = append(c.Nodes, api.Node{
			ID:          int32(b.Node),
			DirectoryID: b.DirectoryID.String(),
			Kafka:       b.KafkaAddr(),
			Raft:        b.RaftAddr,
			Admin:       b.AdminAddr,
			Rack:        b.Rack,
			Listeners:   listenersOf(b),
			Maintenance: v.maintenanceOf(b),
			Alive:       v.opt.Controller.Alive(b.Node),
			Draining:    b.Draining,
			Degradation: v.opt.Degradation(b.Node),
		})
	}
	if img.Meta != nil {
		c.Internal = append(c.Internal, v.partitionView(img.Meta))
	}
	for _, p := range slices.Concat(img.Coordinators, img.TxnCoordinators) {
		c.Internal = append(c.Internal, v.partitionView(p))
	}
	if n := partitionsOf(img); n > partitions {
		c.OmittedPartitions = n
		return c
	}
	for t := range img.Topics() {
		at := api.Topic{Topic: t.Name, ID: t.ID.String(), Partitions: make([]api.Partition, 0, len(t.Partitions))}
		if t.Mirroring != nil {
			at.Mirroring = &api.TopicMirroring{
				Mirror: t.Mirroring.Mirror, Live: t.Mirroring.Live(), Stopped: t.Mirroring.Stopped.Text,
			}
		}
		for _, p := range t.Partitions {
			at.Partitions = append(at.Partitions, v.partitionView(p))
		}
		c.Topics = append(c.Topics, at)
	}
	return c
}

func listenersOf(b *metadata.Broker) map[string]string {
	if len(b.Listeners) == 0 {
		return nil
	}
	addrs := map[string]string{}
	for _, l := range b.Listeners {
		addrs[l.Name] = net.JoinHostPort(l.Host, fmt.Sprint(l.Port))
	}
	return addrs
}

func (v *View) partitionView(p *metadata.Partition) api.Partition {
	l := v.opt.Leaders.Get(p.RaftGroup)
	ap := api.Partition{
		RaftGroup: p.Name(), RaftGroupID: uint64(p.RaftGroup), Partition: p.Partition, Leader: int32(l.Node),
		Term:       uint64(l.Term),
		Generation: p.Generation, Replicas: make([]api.PartitionReplica, 0, len(p.Replicas)),
	}
	for _, r := range p.Replicas {
		ap.Replicas = append(ap.Replicas, api.PartitionReplica{
			ReplicaID: uint64(r.ID), Node: int32(r.Node), Joining: r.Joining, Lost: r.Lost, Learner: r.Learner,
			Incomplete: r.Incomplete, Witness: r.Witness, MayReplaceVoter: p.MayReplaceVoter(r),
		})
	}
	ap.Move = assignmentView(p.Move)
	return ap
}

// Replicas implements admin.State.
func (v *View) Replicas() api.Replicas {
	out := v.replicasHead()
	out.Replicas = make([]api.Replica, 0, len(v.opt.Host.Replicas()))
	v.eachRow(true, func(row *api.Replica, retired bool) {
		if retired {
			out.Retired = append(out.Retired, *row)
		} else {
			out.Replicas = append(out.Replicas, *row)
		}
	})
	return out
}

// replicasHead returns all of api.Replicas but the rows of the replicas.
func (v *View) replicasHead() api.Replicas {
	img := v.opt.Metadata.Image()
	work := v.opt.Host.Recovery()
	backlog := api.Backlog{Waiting: work.Waiting, Running: work.Running, LateSeconds: work.Late.Seconds()}
	head := api.Replicas{
		Node:                v.Node(),
		Version:             v.opt.Version,
		Starting:            v.opt.Starting(),
		Replicas:            []api.Replica{},
		Retired:             []api.Replica{},
		WithoutQuorum:       v.missingQuorums(),
		Degradation:         v.opt.Degradation(v.opt.Node),
		Peers:               v.peers(),
		Disk:                v.opt.Disk.Report(),
		GroupSettings:       img.ClusterSettings().Groups.Set,
		GroupProblems:       slices.Concat(outOfBounds(img), v.rackNotes(), v.belowMinISR(), v.gainProblems()),
		RefusedCertificates: v.refusedCertificates(),
		TopicReplicas:       img.LimitedReplicas()[v.opt.Node],
		MaxReplicas:         v.opt.ReplicaLimit(v.opt.Node),
		Return:              v.returning.Load(),
		Backfill:            v.backfill(),
		YieldsToProducers:   v.opt.Controller.YieldsToProducers(),
		Backlog:             backlog,
		Saturation:          v.saturation.Load(),
		UnsureReplicas:      v.unsureReplicas(),
		FailingJobs:         v.opt.Jobs.Failing(),
	}

	v.opt.Checks.addToReport(&head)
	return head
}

// eachRow calls use for each replica here. A retired one waits for its removal. The row is valid only during the call,
// because thousands of them would cost much memory. Unless followers is set, the rows of complete replicas that follow
// a leader lack the facts of their partitions, which take most of the time.
func (v *View) eachRow(followers bool, use func(row *api.Replica, retired bool)) {
	img := v.opt.Metadata.Image()
	transfers := map[ident.RaftGroupID]*api.Transfer{}
	for _, t := range v.opt.Receiver.Transfers() {
		transfers[t.Group] = v.transferView(t)
	}
	var row api.Replica
	for _, r := range v.opt.Host.Replicas() {
		st := r.Status()
		row = replicaRow(st)
		for i, f := range st.Followers {
			row.Followers[i].Late = f.Lag > 0 && v.opt.Controller.IsLate(st.Group, f)
		}
		incomplete, marked := st.Flaws.Any(replicastate.Incomplete), isMarked(img, &st)
		absent := missingBytes(r)
		row.Witness, row.Incomplete = st.Flaws.Any(replicastate.Witness), incomplete || marked
		if row.Incomplete {
			row.MissingBytes = absent
		} else if row.Witness {
			row.DroppedBytes = absent
		}
		// Until the mark is committed, only this node knows that files are missing (rule V2).
		row.ApplyWaits = st.Flaws.Any(replicastate.ApplyWaits) || (incomplete && !marked)
		var p *partition.Partition
		if followers || row.Incomplete || st.Role == raftgroup.RoleLeader || st.LeaderNode == 0 {
			p = v.shownPartition(r, st.State)
		}
		if p != nil {
			of := p.Stats()
			row.LogStartOffset = of.LogStartOffset
			row.HighWatermark = of.HighWatermark
			row.LastStableOffset = of.LastStable
			row.SizeBytes = max(0, of.Bytes-absent)
			row.OldestTransaction = oldestTxn(p)
			row.Compaction = v.opt.Cleaner.View(st.Group)
			row.FutureRecordMs = p.FutureRecord()
			row.MirrorWaits = v.opt.Mirrors.Waiting(st.Group)
			if tier := v.tierOf(st.Group, of); tier != (api.ReplicaTier{}) {
				row.Tier = new(tier)
			}
		}
		row.Transfer = transfers[st.Group]
		use(&row, img.ClusterID != "" && img.Retired(st.Group, st.Replica))
	}
}

// shownPartition returns the partition of a replica, nil if it has none. A replica that was just opened is not in the
// registry yet, and its size would seem to be 0.
func (v *View) shownPartition(r *raftgroup.Replica, state raftgroup.State) *partition.Partition {
	p := v.opt.Partitions.OfReplica(r.Group(), r.ID())
	if sm, ok := r.StateMachine().(*partition.StateMachine); ok && p == nil && !state.Ended() {
		return partition.New(r, sm)
	}
	return p
}

func replicaRow(st raftgroup.Status) api.Replica {
	row := api.Replica{
		Topic:                 st.Topic,
		Partition:             st.Partition,
		RaftGroup:             st.Name,
		Role:                  st.Role.String(),
		ReplicaID:             uint64(st.Replica),
		LeaderNode:            int32(st.LeaderNode),
		Term:                  uint64(st.Term),
		FirstIndex:            uint64(st.FirstIndex),
		LastIndex:             uint64(st.LastIndex),
		CommitIndex:           uint64(st.CommitIndex),
		AppliedIndex:          uint64(st.AppliedIndex),
		CheckpointIndex:       uint64(st.CheckpointIndex),
		CheckpointsCreated:    st.CheckpointsCreated,
		SnapshotsInstalled:    st.SnapshotsInstalled,
		SnapshotBytesReceived: st.SnapshotBytesReceived,
		SnapshotBytesReused:   st.SnapshotBytesReused,
		EntriesReplayed:       st.EntriesReplayed,
		State:                 shownState(st.State),
		Reason:                st.Reason,
		ReasonCodes:           st.Causes.Codes(),
		Idle:                  st.Idle,
		RefusesWrites:         st.RefusesWrites,
	}
	if len(st.Followers) > 0 {
		row.Followers = make([]api.Follower, 0, len(st.Followers))
	}
	for _, f := range st.Followers {
		row.Followers = append(row.Followers, api.Follower{
			ReplicaID: uint64(f.Replica), Node: int32(f.Node), Learner: f.Learner, Alive: f.Alive, State: f.State,
			Progress: api.Progress{MatchIndex: uint64(f.Match), LagEntries: f.Lag, LagBytes: f.LagBytes},
		})
	}
	if st.Role == raftgroup.RoleLeader {
		row.Progress = &api.Progress{MatchIndex: uint64(st.LastIndex)}
	}
	return row
}

// shownState returns the name of a state for operators.
func shownState(s raftgroup.State) string {
	switch s {
	case raftgroup.StateHeld:
		return raftgroup.StateRunning.String()
	case raftgroup.StateStopped:
		return raftgroup.StateQuarantined.String()
	default:
		return s.String()
	}
}

func (v *View) transferView(t snapshot.Status) *api.Transfer {
	var from []api.TransferSource
	for _, b := range t.From {
		from = append(from, api.TransferSource{Source: b.Source, Bytes: uint64(b.Bytes)})
	}
	at := &api.Transfer{
		RaftGroup:      strconv.FormatUint(uint64(t.Group), 10),
		Direction:      string(t.Direction),
		State:          t.State,
		Source:         int32(t.Peer),
		Target:         int32(v.opt.Node),
		Index:          uint64(t.Index),
		Term:           uint64(t.Term),
		BytesReceived:  uint64(t.BytesReceived),
		From:           from,
		BytesDone:      uint64(t.BytesDone),
		BytesTotal:     uint64(t.BytesTotal),
		BytesReused:    uint64(t.BytesReused),
		BytesPerSecond: t.Rate,
		SecondsLeft:    t.Left().Seconds(),
		Seconds:        time.Since(t.Started).Seconds(),
		Attempts:       t.Attempts,
	}
	if t.Direction == snapshot.Outgoing {
		at.Source, at.Target = at.Target, at.Source
	}
	if r := v.opt.Host.Replica(t.Group); r != nil { // nil while it is being removed
		spec := r.Spec()
		at.RaftGroup, at.Topic, at.Partition = spec.Name, spec.Topic, spec.Partition
	}
	return at
}

// Transfers implements admin.State.
func (v *View) Transfers() []api.Transfer {
	out := []api.Transfer{}
	for _, t := range append(v.opt.Receiver.Transfers(), v.opt.Server.Transfers()...) {
		out = append(out, *v.transferView(t))
	}
	return out
}

// Digest implements admin.State.
func (v *View) Digest(ctx context.Context, topic string, number int32, from, to int64) (api.Digest, error) {
	mp := v.opt.Metadata.Image().TopicPartition(topic, number)
	if mp == nil {
		return api.Digest{}, fmt.Errorf("%s-%d: %w", topic, number, api.ErrNotFound)
	}
	p := v.opt.Partitions.Get(mp.RaftGroup)
	if p == nil {
		return api.Digest{}, fmt.Errorf("%s-%d: no replica on this node: %w", topic, number, api.ErrNotFound)
	}
	if from < 0 {
		from = p.LogStartOffset()
	}
	if to < 0 {
		to = p.HighWatermark()
	}
	d, err := p.Digest(ctx, from, to)
	if errors.Is(err, partition.ErrMissing) && mp.WitnessNode() == v.opt.Node {
		return api.Digest{}, hint.With(api.Errorf(api.ErrRefused, "this node has the witness, which keeps no old records"),
			fmt.Sprintf("the replicas are on the nodes %v", mp.ReplicaNodes()))
	}
	if errors.Is(err, partition.ErrMissing) {
		return api.Digest{}, hint.With(api.Errorf(api.ErrUnavailable, "the replica still backfills old records"),
			"wait until 'chronik health' says healthy")
	}
	if err != nil {
		return api.Digest{}, err
	}
	return d, nil
}

// oldestTxn returns the transaction that holds the last stable offset of a partition that this node leads.
func oldestTxn(p *partition.Partition) *api.OpenTransaction {
	if leads, _ := p.Leader(); !leads {
		return nil
	}
	t, open := p.Oldest()
	if !open {
		return nil
	}
	return &api.OpenTransaction{
		ProducerID:    t.ProducerID,
		ProducerEpoch: t.Epoch,
		FirstOffset:   t.FirstOffset,
		Seconds:       t.Age.Seconds(),
		Coordinator:   fmt.Sprintf("%s-%d", metadata.TxnTopic, t.Shard),
	}
}

func assignmentView(m *metadata.Move) *api.Assignment {
	if m == nil {
		return nil
	}
	return &api.Assignment{
		Nodes: NodeIDs(m.Nodes), Witness: int32(m.Witness), Begun: m.Begun, Cancelled: m.Cancelled, Reason: m.Reason,
	}
}

// NodeIDs returns the ids of nodes for JSON.
func NodeIDs(nodes []ident.NodeID) []int32 {
	out := make([]int32, 0, len(nodes))
	for _, n := range nodes {
		out = append(out, int32(n))
	}
	return out
}

// Moves implements admin.Health.
func (v *View) Moves(context.Context) api.Moves { return v.look().Moves }
