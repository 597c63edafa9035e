package restore

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftgroup/salvage"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// openers know each kind of group's state machine.
type openers struct{ handles *segment.Handles }

func (o openers) of(kind ident.RaftGroupKind) raftgroup.OpenFunc {
	switch kind {
	case ident.KindMetadata:
		return metadata.Open(metadata.NewCache())
	case ident.KindPartition:
		return partition.Opener{Handles: o.handles, Repairs: true}.Open
	case ident.KindOffsets:
		return group.Open
	case ident.KindTxn:
		return txn.Open
	}
	return nil
}

// target is where a new data directory is put together: a directory, or, for a dry run, memory.
type target struct {
	fs       vfs.FS
	replicas string
	bring    func(from, to string, size int64, open bool) error
	openers  openers
	dirID    ident.DirectoryID

	scratch *vfs.Scratch // nil: it is real
	backup  *backupFS    // lends files to scratch in a restore; else nil
	needed  int64        // bytes that the real run writes at least
}

func newTarget(d *dir) *target {
	return &target{
		fs: d.fs, replicas: d.built("replicas"), bring: d.bring, openers: openers{segment.NewHandles(0)},
		dirID: ident.NewDirectoryID(),
	}
}

// rehearse makes t the target of a dry run, which borrows the files of under.
func (t *target) rehearse(under vfs.FS) {
	t.scratch = vfs.NewScratch(under)
	t.fs, t.replicas, t.bring = t.scratch, "/replicas", t.borrow
}

func (t *target) options(spec raftgroup.Spec) salvage.LoadOptions {
	return salvage.LoadOptions{
		FS: t.fs, Dir: raftgroup.ReplicaDir(t.replicas, spec), Bring: t.bring, Open: t.openers.of(spec.Kind),
	}
}

// clean removes the files of a failed load.
func (t *target) clean(spec raftgroup.Spec) error {
	if t.scratch != nil {
		t.scratch.Forget()
		return nil
	}
	return t.fs.RemoveAll(raftgroup.ReplicaDir(t.replicas, spec))
}

// builder makes a new cluster of the groups' states. Recover and Restore find these in different places.
type builder struct {
	d      *dir
	node   ident.NodeID
	target *target
	rep    *Report
	// img is the old cluster's metadata.
	img *metadata.Image
	// agreement gets the state of each group.
	agreement *agreement
	// ids are the new replicas' by group. least lies above every id that may have been given.
	ids   map[ident.RaftGroupID]ident.ReplicaID
	least ident.ReplicaID
	at    ident.Index // of the new Image
}

// begin completes the report as far as it is known, and returns the id of the new cluster. chosen is the operator's
// choice; "": a random one.
func (b *builder) begin(chosen string, rep Report) (cluster string) {
	cluster = cmp.Or(chosen, identity.NewClusterID())
	if rep.Staging {
		cluster = ident.StagingID(cluster)
	}
	rep.Node, rep.RaftGroups, rep.Nodes = int32(b.node), []RaftGroup{}, []int32{}
	rep.NewCluster, rep.NewDirectoryID = cluster, b.target.dirID.String()
	if rep.DryRun {
		rep.NewCluster, rep.NewDirectoryID = chosen, "" // they are made when it is done
	}
	b.rep = &rep
	return cluster
}

// plan takes the metadata from which everything is made.
func (b *builder) plan(img *metadata.Image, meta *salvage.Loaded) {
	b.img = img
	b.agreement = newAgreement(img)
	b.ids, _ = img.RecoveredIDs(b.least)
	b.at, _ = meta.Point()
}

func (b *builder) spec(p *metadata.Partition) raftgroup.Spec {
	return p.Spec(metadata.Replica{ID: b.ids[p.RaftGroup], Node: b.node, DirectoryID: b.target.dirID, CreatedAt: b.at})
}

// completeReport adds the parts of the report that are the same for a recovery and a restore.
func (b *builder) completeReport() {
	b.rep.Held = topicNames(b.img)
	b.rep.Ahead = b.agreement.ahead()
	b.rep.Split = b.agreement.gapsByProducer()
	b.listNodes()
	b.dateUsers()
	b.noteMoves()
	b.inheritRemote()
	if b.rep.Staging {
		b.noteStaging()
	}
}

func topicNames(img *metadata.Image) (names []string) {
	for t := range img.Topics() {
		names = append(names, t.Name)
	}
	return names
}

// noteMoves names the groups whose replicas were on their way to other nodes. They get their former nodes again.
func (b *builder) noteMoves() {
	var moving []string
	for p := range b.img.RaftGroups() {
		if p.Move != nil && len(p.Move.Nodes) > 0 {
			moving = append(moving, p.Name())
		}
	}
	if len(moving) > 0 {
		b.rep.note("unfinished moves and changes of the replication factor are dropped: repeat those of %s",
			strings.Join(moving, ", "))
	}
}

// restoreInfo describes this run for the metadata of the new cluster.
func (b *builder) restoreInfo() metadata.RestoreInfo {
	r := metadata.RestoreInfo{From: b.oldFolder(), At: time.Now().UnixMilli()}
	if !b.rep.BackupAt.IsZero() {
		r.BackupAt = b.rep.BackupAt.UnixMilli()
	}
	return r
}

// listNodes adds the nodes that are to join to the report.
func (b *builder) listNodes() {
	for _, other := range b.img.Brokers() {
		if other.Node != b.node {
			b.rep.Nodes = append(b.rep.Nodes, int32(other.Node))
		}
	}
}

// dateUsers adds the date of the users and ACLs to the report. Users that were removed later have access again.
func (b *builder) dateUsers() {
	if at := b.img.Security().ChangedAt; at != 0 {
		b.rep.note("users and ACLs are those of %s: repeat later changes, such as removed users",
			time.UnixMilli(at).UTC().Format("2006-01-02 15:04:05 UTC"))
	}
}

func (b *builder) describe(p *metadata.Partition) *RaftGroup {
	g := &RaftGroup{
		RaftGroup: p.Name(), Topic: p.Topic, Partition: p.Partition, Outcome: Lost,
		NewReplica: uint64(b.ids[p.RaftGroup]),
		LogStart:   -1, NextOffset: -1, Others: []Other{}, id: p.RaftGroup,
	}
	for _, rep := range p.Replicas {
		if rep.Node != b.node {
			g.Others = append(g.Others, Other{
				Replica: uint64(rep.ID), Node: int32(rep.Node), DirectoryID: rep.DirectoryID.String(),
				Learner: !rep.Voter(), Incomplete: rep.Incomplete || rep.Witness, Witness: rep.Witness,
			})
		}
	}
	return g
}

// fresh makes an empty replica of a group that is lost.
func (b *builder) fresh(spec raftgroup.Spec, g *RaftGroup, term ident.Term) error {
	term = max(term, b.img.Partition(spec.Group).FirstTerm) // rule M2
	l, err := salvage.Fresh(spec.Group, term, b.target.options(spec))
	if err != nil {
		return err
	}
	return b.save(spec, g, l)
}

// save makes the state durable as the group's new replica, and lets go of it.
func (b *builder) save(spec raftgroup.Spec, g *RaftGroup, l *salvage.Loaded) (err error) {
	defer func() { err = errors.Join(err, l.Close()) }()
	if b.target.scratch != nil {
		defer b.target.scratch.Forget()
	}
	g.conf = l.Generation
	_, term := l.Point()
	g.NewTerm = uint64(term)
	if p, ok := l.SM.(*partition.StateMachine); ok {
		g.LogStart, g.NextOffset = p.Offsets()
		g.RemoteSegments = len(layout.RemoteOf(p.Segments()))
	}
	if b.target.scratch != nil {
		return nil
	}
	g.kept, err = l.Save(salvage.SaveOptions{
		To: spec, Node: b.node, DirectoryID: b.target.dirID, Codec: checkpoint.Zstd,
	})
	return err
}

// saveMeta writes the metadata group's replica with the new Image in place of its state.
func (b *builder) saveMeta(meta *salvage.Loaded, img *metadata.Image) error {
	p := img.Partition(ident.MetaRaftGroup)
	spec := p.Spec(p.Replicas[0])
	kept, err := meta.SaveAt(b.d.fs, raftgroup.ReplicaDir(b.target.replicas, spec), salvage.SaveOptions{
		To: spec, Node: b.node, DirectoryID: b.target.dirID, Codec: checkpoint.Zstd, Blob: img.WriteTo,
	})
	if err != nil {
		return err
	}
	b.rep.RaftGroups[0].kept = kept
	return nil
}

// install builds the new data directory from the saved replicas and the new cluster's metadata, and puts it in place.
func (b *builder) install(cluster string, meta *salvage.Loaded, conf map[ident.RaftGroupID]uint64) error {
	img := b.img.Recovered(metadata.Recovery{
		ClusterID: cluster, Index: b.at, Node: b.node, DirectoryID: b.target.dirID,
		NextReplica: b.least, Generations: conf,
		Ancestors: b.rep.Ancestors,
	}).WithHolds(b.restoreInfo())
	if b.rep.BackupAt.IsZero() { // a recovery from a disk
		img = img.WithErasuresRepeated(cluster)
	}
	if err := b.saveMeta(meta, img); err != nil {
		return err
	}
	kept := make([]salvage.Kept, len(b.rep.RaftGroups))
	for i := range b.rep.RaftGroups {
		kept[i] = b.rep.RaftGroups[i].kept
	}
	if err := b.d.seed(b.target.dirID, kept); err != nil {
		return err
	}
	if err := b.d.announce(b.node, b.target.dirID, cluster); err != nil {
		return err
	}
	aside, err := b.d.finish()
	b.rep.Aside = aside
	return err
}
