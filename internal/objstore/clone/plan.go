package clone

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/staging"
	"chronik/internal/schema/registry"
	"chronik/internal/security/acl"
	"chronik/internal/storage/partition"
)

// plan is a request whose source is found.
type plan struct {
	*source
	opt    *Options
	client *acl.Client
	// here is the present metadata of this cluster.
	here *metadata.Image
	// wanted is the new topic.
	wanted metadata.NewTopic
	out    api.Cloned
	// states has the state of each partition of the source.
	states []partition.State
	// foreign has the erasures of the source's folder, if that is not the cluster's own.
	foreign *metadata.Erasures
	// replaced is the topic whose place the new one takes, and aside the plan for its records. Both may be nil.
	replaced *metadata.Topic
	aside    *plan
	// unfinished is the topic that the same request has made before, while its records are still copied.
	unfinished *metadata.Topic
}

// Clone makes a copy of a topic for a client. It returns when the new topic takes records, or after a few seconds.
func (c *Clones) Clone(ctx context.Context, client *acl.Client, req api.CloneRequest) (api.Cloned, error) {
	p, err := c.opt.plan(ctx, client, req)
	if err != nil {
		return api.Cloned{}, err
	}
	if p.out.Compacted {
		return p.out, nil
	}
	if req.DryRun {
		return p.out, p.checkWrites()
	}
	t, err := p.carryOut(ctx)
	if err != nil && req.Exact && p.isOvertaken() {
		if p, err = c.opt.plan(ctx, client, req); err == nil {
			t, err = p.carryOut(ctx)
		}
	}
	if err != nil {
		return api.Cloned{}, err
	}
	c.awaitBegun(ctx, t)
	if req.Wait && p.out.LostSegments == 0 {
		_, err = c.opt.Metadata.WaitUntil(ctx, func(img *metadata.Image) bool {
			now := img.TopicByID(t.ID)
			p.out.SegmentsCopied = now != nil && now.Origin == nil
			return now == nil || p.out.SegmentsCopied
		})
	}
	return p.out, err
}

// carryOut does steps 2 and 3.
func (p *plan) carryOut(ctx context.Context) (*metadata.Topic, error) {
	if p.unfinished != nil {
		return p.unfinished, nil
	}
	if p.replaced != nil {
		return p.replace(ctx)
	}
	return p.create(ctx)
}

// isOvertaken reports whether a client has created the topic on demand since the plan was made.
func (p *plan) isOvertaken() bool {
	t := p.opt.Metadata.Image().Topic(p.out.Topic)
	return t != nil && t.OnDemand() && p.here.TopicByID(t.ID) == nil
}

// plan does step 1.
func (o *Options) plan(ctx context.Context, client *acl.Client, req api.CloneRequest) (*plan, error) {
	if err := o.ReadMetadata(ctx); err != nil {
		return nil, api.Errorf(api.ErrUnavailable, "the metadata cannot be read: %v", err)
	}
	p := &plan{opt: o, client: client, here: o.Metadata.Image()}
	if p.here.IsStaging() {
		return nil, staging.ErrReadOnly
	}
	name, err := p.findFolder(ctx, req.Cluster)
	if err != nil {
		return nil, err
	}
	req.Cluster = layout.FolderOf(name)
	req.Source = ident.TopicRef(req.Source)
	if err := p.checkRequest(req); err != nil {
		return nil, err
	}
	if o.Bucket == nil {
		return nil, hint.With(api.Errorf(api.ErrNoObjectStore, "the cluster has no object store"),
			"a topic is copied through the object store: set object_store.url on all nodes")
	}
	if err := p.find(ctx, req); err != nil {
		return nil, err
	}
	p.out = api.Cloned{
		Topic: req.As, Source: p.topic.Name, SourceID: p.topic.ID.String(), Cluster: name, At: p.at.UTC(),
		Configs: p.topic.Configs, Compacted: o.Settings(p.img, p.topic).Compact && !req.Exact, Groups: []string{},
		ReplicationFactor: p.replication(), Held: req.Exact,
	}
	if req.As == "" {
		p.out.Topic = p.topic.Name
	}
	if err := p.checkSource(req); err != nil {
		return nil, err
	}
	if err := p.inspect(ctx); err != nil {
		return nil, err
	}
	if err := p.findErasures(ctx); err != nil {
		return nil, err
	}
	if req.Last && !p.current {
		p.oldOffsets = p.oldOffsets && !p.out.Compacted
		p.nameGaps(&p.out)
	}
	if err := CheckWhole(&p.out); err != nil && !req.AcceptLoss && p.unfinished == nil {
		return nil, err
	}
	p.nameWriters(ctx, req)
	if p.unfinished != nil {
		p.join(req)
		return p, nil
	}
	if p.out.Compacted {
		p.dropGroups(&p.out)
		return p, nil
	}
	if p.replaced != nil {
		if err := p.planAside(ctx); err != nil {
			return nil, err
		}
	}
	if err := p.checkMembers(ctx); err != nil {
		return nil, err
	}
	p.chooseGroups()
	return p, p.tryCreate(ctx)
}

// findFolder returns the layout.Cluster.Name of the history that a request names. The default is the cluster's own.
// Other names need the store, and the permission for other clusters (rule K4).
func (p *plan) findFolder(ctx context.Context, name string) (string, error) {
	own := p.here.Folder()
	if name == "" || layout.FolderOf(name) == own {
		return cmp.Or(name, own), nil
	}
	if p.opt.Bucket == nil || !p.opt.Rights.Sees(p.client, acl.Alter, acl.Cluster, acl.ClusterName) {
		return name, nil // the request is refused later
	}
	if _, err := p.opt.folder(name); err != nil {
		return "", api.Errorf(api.ErrInput, "%v", err)
	}
	folder, err := layout.New(p.opt.Bucket).Resolve(ctx, name)
	if err != nil {
		return "", err
	}
	return folder.Name(), nil
}

func (p *plan) find(ctx context.Context, req api.CloneRequest) (err error) {
	folder, err := p.opt.folder(req.Cluster)
	if err != nil {
		return api.Errorf(api.ErrInput, "%v", err)
	}
	if folder.ID() != p.here.Folder() {
		if err := folder.CheckWhole(ctx); err != nil {
			return err
		}
	}
	switch {
	case req.Last:
		p.source, err = atLast(ctx, folder, req.Source, p.here)
		if err == nil && req.Exact && req.As != "" && req.Cluster == p.here.Folder() {
			p.preferPresent(ctx)
		}
	case req.At.IsZero():
		p.source, err = p.opt.present(ctx, folder, req.Source)
	default:
		p.source, err = atRecoveryPoint(ctx, folder, req.Source, req.At)
	}
	return err
}

// preferPresent uploads a source that still exists. If that fails, its last backups stay, and nameGaps says so.
func (p *plan) preferPresent(ctx context.Context) {
	if s, err := p.opt.present(ctx, p.folder, p.topic.ID.String()); err == nil {
		p.source = s
	}
}

// isOriginOf reports whether an exact restore is copying the same state of the source into a topic.
func (p *plan) isOriginOf(t *metadata.Topic) bool {
	o := t.Origin
	if o == nil || o.Cluster != p.folder.ID() || o.Topic != p.topic.ID {
		return false
	}
	return o.At == p.at.UnixMilli() && t.Hold != nil
}

// join describes the unfinished topic, so that a command that was interrupted can be repeated.
func (p *plan) join(req api.CloneRequest) {
	p.chooseGroups()
	if !req.DryRun {
		p.out.ID = p.unfinished.ID.String()
	}
	for _, st := range p.states {
		if p.unfinished.Origin.Load {
			p.out.DiskBytes += sizeOf(forDisks(st.Segments))
		}
	}
}

// checkRequest refuses a request before the object store is used for it.
func (p *plan) checkRequest(req api.CloneRequest) error {
	live := topicOf(p.here, req.Source)
	if req.Cluster != p.here.Folder() {
		live = nil
	}
	if err := p.mayRead(req.Source, live); err != nil {
		return err
	}
	if isInternal(req.Source) || (live != nil && live.Internal) {
		return internal(req.Source)
	}
	if req.As == "" {
		return nil
	}
	if err := p.mayCreate(req.As); err != nil {
		return err
	}
	// A restore may continue in a topic that exists, so checkSource decides about it.
	if p.here.Topic(req.As) != nil && req.At.IsZero() && !req.Last {
		return exists(req.As)
	}
	return nil
}

// checkSource refuses a request whose source is known.
func (p *plan) checkSource(req api.CloneRequest) error {
	live := p.here.TopicByID(p.topic.ID)
	if err := p.mayRead(p.topic.Name, live); err != nil {
		return err
	}
	if p.topic.Internal || isInternal(p.topic.Name) {
		return internal(p.topic.Name)
	}
	if err := p.mayCreate(p.out.Topic); err != nil {
		return err
	}
	switch have := p.here.Topic(p.out.Topic); {
	case have != nil && req.Exact && p.isOriginOf(have):
		p.unfinished = have
	case have != nil && have.Name == p.topic.Name && p.isCopy(have):
		return hint.With(api.Errorf(api.ErrRefused, "topic %s is restored already", have.Name),
			"if you need another state of it, --as NEW restores that beside it")
	case have != nil && req.Exact:
		if err := p.checkTaken(have); err != nil {
			return err
		}
	case have != nil && req.As == "":
		return p.nameTaken(have, req)
	case have != nil && (have == live || !p.out.Compacted):
		return exists(have.Name)
	}
	if p.topic.Origin != nil && !req.Last { // the last backups are newer than their metadata, so inspect decides
		return stillCopied(p.topic.Name)
	}
	return nil
}

// nameTaken is the refusal of a restore whose old name belongs to a topic. Its advice keeps the offsets and the groups.
func (p *plan) nameTaken(have *metadata.Topic, req api.CloneRequest) error {
	const beside = "--as gives the copy another name"
	again := "run this command again"
	if req.Last {
		// After the next deletion, the name stands for two topics.
		again = "run 'chronik backup restore "
		if !p.out.Compacted {
			again += "--tiered "
		}
		if req.Cluster != p.here.Folder() {
			again += "--cluster=" + p.out.Cluster + " "
		}
		again += "-- " + p.topic.ID.String() + "'"
	}
	if have.ID == p.topic.ID {
		return hint.With(exists(have.Name), beside+"; to undo changes of the topic, check its backup with "+
			"'chronik backup verify', and only if that succeeds, delete it and then restore it")
	}
	advice := "a producer or a consumer creates a missing topic, so stop them first; then delete the new topic, and " +
		again + "; " + p.recordsIn(have) + ", which then need their own restore: 'chronik backup restore " +
		"--as OTHER -- " + have.ID.String() + "'; or " + beside
	return hint.With(api.Errorf(api.ErrRefused,
		"topic %s already exists, but it is a new topic with the old name", have.Name), advice)
}

// recordsIn describes the records of a new topic, as far as the replicas on this node show them.
func (p *plan) recordsIn(t *metadata.Topic) string {
	var records int64
	for _, g := range metadata.RaftGroupsOf(t.Partitions) {
		if replica := p.opt.Partitions.Get(g); replica != nil {
			records += max(0, replica.HighWatermark()-replica.LogStartOffset())
		}
	}
	if records < 2 {
		return "the new topic may contain acknowledged records"
	}
	return fmt.Sprintf("the new topic contains at least %d acknowledged records", records)
}

// mayRead applies rule K4 to the source. live is nil unless it is a topic of this cluster.
func (p *plan) mayRead(name string, live *metadata.Topic) error {
	switch {
	case live != nil && !p.opt.Rights.May(p.client, acl.Read, acl.Topic, live.Name):
		return api.Errorf(api.ErrForbidden, "%s needs the operation Read on topic %s", p.client.Principal(), name)
	case live == nil && !p.opt.Rights.May(p.client, acl.Alter, acl.Cluster, acl.ClusterName):
		return api.Errorf(api.ErrForbidden, "%s needs the operation Alter on the cluster, because the source %s "+
			"is no present topic of this cluster", p.client.Principal(), name)
	}
	return nil
}

func (p *plan) mayCreate(name string) error {
	if err := metadata.CheckTopicName(name); err != nil {
		return api.Errorf(api.ErrInput, "the new topic: %s", messageOf(err))
	}
	if isInternal(name) {
		return api.Errorf(api.ErrInput, "the name %s is that of an internal topic", name)
	}
	if !p.opt.Rights.Decide(p.client, acl.Create, acl.Cluster, acl.ClusterName).Allowed &&
		!p.opt.Rights.May(p.client, acl.Create, acl.Topic, name) {
		return api.Errorf(api.ErrForbidden, "%s needs the operation Create on topic %s",
			p.client.Principal(), name)
	}
	return nil
}

func isInternal(name string) bool {
	return slices.Contains([]string{metadata.OffsetsTopic, metadata.TxnTopic, metadata.MetaTopic, registry.Topic},
		name)
}

func internal(name string) error {
	return hint.With(api.Errorf(api.ErrRefused, "%s is an internal topic", name),
		"its content comes back with the cluster: 'chronik backup restore --data-dir DIR'")
}

func exists(name string) error {
	return api.Errorf(api.ErrRefused, "topic %s already exists", name)
}

// inspect reads the state of each partition, and looks for its objects.
func (p *plan) inspect(ctx context.Context) error {
	p.out.Partitions = make([]api.ClonedPartition, len(p.backups))
	p.states = make([]partition.State, len(p.backups))
	err := task.Each(len(p.backups), atOnce, func(i int) error {
		row := &p.out.Partitions[i]
		row.Partition = int32(i)
		if p.backups[i] == nil {
			return nil
		}
		err := p.inspectPartition(ctx, p.backups[i], row)
		if layout.IsLoss(err) {
			return hint.With(api.Errorf(api.ErrRefused, "%s-%d: %v", p.topic.Name, i, err),
				"'chronik backup verify' finds the backups that are whole")
		}
		return err
	})
	for _, row := range p.out.Partitions {
		p.out.Records += row.Records
		p.out.Bytes += row.Bytes
		p.out.OpenTransactions += row.OpenTransactions
		p.out.LostSegments += row.LostSegments
	}
	copying := p.topic.Origin != nil || len(p.img.Tiers.Ancestors) > 0
	if err == nil && p.out.LostSegments > 0 && copying {
		return stillCopied(p.topic.Name)
	}
	return err
}

func (p *plan) inspectPartition(ctx context.Context, m *layout.Manifest, row *api.ClonedPartition) error {
	if err := p.folder.Check(ctx, m); err != nil {
		return err
	}
	blob, err := p.folder.State(ctx, m)
	if err != nil {
		return err
	}
	st, err := partition.ReadState(blob)
	if err != nil {
		return err
	}
	p.states[row.Partition] = st
	row.RaftGroupID, row.Index, row.CreatedAt = uint64(m.RaftGroup), uint64(m.Index), m.CreatedAt.UTC()
	row.LogStartOffset, row.NextOffset, row.Records = st.LogStartOffset, st.NextOffset, st.NextOffset-st.LogStartOffset
	row.OpenTransactions = st.OpenTransactions
	for _, i := range st.Segments {
		row.Bytes += i.Size
	}
	lost, err := p.folder.MissingSegments(ctx, m.RaftGroup, layout.RemoteOf(st.Segments))
	row.LostSegments = len(lost)
	return err
}

// checkMembers applies rule K6.
func (p *plan) checkMembers(ctx context.Context) error {
	if p.out.Topic != p.topic.Name {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shardsTimeout)
	defer cancel()
	consumers, _ := byKind(p.groups)
	if p.aside != nil {
		more, _ := byKind(p.aside.groups)
		consumers = append(consumers, more...)
	}
	busy, err := p.opt.askShards(ctx, offsetsRequest{Step: findMembers, Groups: consumers})
	if err != nil {
		return api.Errorf(api.ErrUnavailable, "%v", err)
	}
	if len(busy) == 0 {
		return nil
	}
	return hint.With(api.Errorf(api.ErrRefused, "groups with offsets in %s have members: %s", p.topic.Name,
		strings.Join(slices.Compact(busy),
			", ")), "stop these consumers, because they may still have their positions in the old "+
		"topic; with --as and another name they can go on")
}

// chooseGroups keeps the groups that the client may read, and limits their offsets (rule P5).
func (p *plan) chooseGroups() {
	p.groups = slices.DeleteFunc(p.groups, func(g group.ClonedGroup) bool {
		if p.opt.Rights.Sees(p.client, acl.Read, acl.Group, g.Group) {
			return false
		}
		p.leaveOut([]string{g.Group}, p.client.Principal().String()+" needs the operation Read on the group")
		return true
	})
	for _, g := range p.groups {
		p.out.Groups = append(p.out.Groups, g.Group)
		for i := range g.Offsets {
			o := &g.Offsets[i]
			if end := p.out.Partitions[o.Partition].NextOffset; o.Offset > end {
				o.Offset, o.LeaderEpoch = end, -1
			}
		}
	}
	slices.Sort(p.out.Groups)
}

func (p *plan) leaveOut(groups []string, reason string) {
	for _, g := range groups {
		p.out.Groups = slices.DeleteFunc(p.out.Groups, func(id string) bool { return id == g })
		p.out.LeftOut = append(p.out.LeftOut, api.LeftOutGroup{Group: g, Reason: reason})
	}
}
