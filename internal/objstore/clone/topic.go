package clone

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group"
	"chronik/internal/objstore/bucket"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/stores"
	"chronik/internal/security/audit"
)

// This file makes the new topic of a plan.

// termsAhead is the distance between the terms in the backups and the first term of the copy (rule K2). The source
// may have had many more leaders since, and clients remember their epochs under the topic's name.
const termsAhead = 10_000

// A complete topic forgets its origin. So the middle of its random id is a checksum of the source's id, by which a
// repeated restore recognizes it.
const sourceMarkAt = 8

func (p *plan) newTopicID() metadata.TopicID {
	id := metadata.NewTopicID()
	binary.BigEndian.PutUint32(id[sourceMarkAt:], crc32.ChecksumIEEE(p.topic.ID[:]))
	return id
}

// isCopy reports whether a topic was made from the source of the plan.
func (p *plan) isCopy(t *metadata.Topic) bool {
	return binary.BigEndian.Uint32(t.ID[sourceMarkAt:]) == crc32.ChecksumIEEE(p.topic.ID[:])
}

// newTopic returns the topic of step 3. It keeps all records, by its settings or by a hold: the retention of the
// source may be over for the old ones.
func (p *plan) newTopic() (metadata.NewTopic, error) {
	t := metadata.NewTopic{
		Name: p.out.Topic, ID: p.newTopicID(), Partitions: int32(len(p.backups)),
		ReplicationFactor: p.here.DefaultFactor(), ClampReplication: true,
		Configs: map[string]string{},
		Origin:  &metadata.Origin{Cluster: p.folder.ID(), Topic: p.topic.ID, At: p.at.UnixMilli()},
	}
	if n := p.topic.Partitions[0].ReplicationFactor(); n > 0 {
		t.ReplicationFactor = int16(n)
	}
	p.here.MinReplication().Raise(p.here, &t)
	maps.Copy(t.Configs, p.here.StorableSettings(p.topic.Configs))
	if p.out.Held {
		t.RestoredAt, t.Origin.Load = p.opt.Wall().UnixMilli(), !p.topic.Tiered()
	} else {
		t.Configs[topicconfig.RemoteStorage] = "true"
		t.Configs["retention.ms"], t.Configs["retention.bytes"] = "-1", "-1"
	}
	// The default of this cluster may be another one by now.
	if p.opt.Settings(p.here, p.topic).Compact && !p.opt.Settings(p.img, p.topic).Compact {
		t.Configs["cleanup.policy"] = "delete"
	}
	var highest ident.Term
	for _, m := range p.backups {
		var s metadata.OriginBackup
		if m != nil {
			s = metadata.OriginBackup{RaftGroup: m.RaftGroup, Index: m.Index, LeaderTerm: m.LeaderTerm}
			highest = max(highest, m.LeaderTerm, m.Term)
		}
		t.Origin.Backups = append(t.Origin.Backups, s)
	}
	if highest > math.MaxInt32-2*termsAhead {
		return t, api.Errorf(api.ErrRefused, "the leader epoch %d of %s is too high to be increased", highest,
			p.topic.Name)
	}
	t.FirstTerm = highest + termsAhead
	return t, nil
}

// tryCreate returns the error that create would have now, and changes nothing. It fills in the new topic.
func (p *plan) tryCreate(ctx context.Context) (err error) {
	if p.here.Tiers.StoreID != "" { // otherwise the check would give the store its id, which cannot be undone
		if err := p.prepareTiers(ctx); err != nil {
			return refusal(err)
		}
	}
	if p.wanted, err = p.newTopic(); err != nil {
		return err
	}
	trial := p.request()
	if p.aside != nil { // the topic that has the name is not closed yet
		trial.Topic.Name = p.aside.out.Topic
	}
	cmd, err := p.opt.createCommand(p.here, trial)
	if err != nil {
		return err
	}
	reply := p.here.DryRunWithin(cmd, p.opt.ReplicaLimit)
	if reply.Err != nil {
		return refusal(reply.Err)
	}
	created := reply.Result.(*metadata.CreateTopicsResult).Topics[0]
	if created.Err != nil {
		return refusal(created.Err)
	}
	p.out.Changes = p.changes(p.wanted, int(created.ReplicationFactor))
	return p.checkRoom(ctx, cmd)
}

func refusal(err error) error {
	advice := hint.Of(err)
	if _, ofStore := errors.AsType[*bucket.Error](err); ofStore && advice == "" {
		_, advice = stores.Explain(err)
	}
	return hint.With(api.Errorf(api.ErrRefused, "%s", messageOf(err)), advice)
}

// checkWrites refuses a dry run if the real run would have to write the id of the store, and the node's writes fail.
func (p *plan) checkWrites() error {
	err := p.opt.WriteFailure()
	if err == nil || p.here.Tiers.StoreID != "" {
		return nil
	}
	return refusal(fmt.Errorf("the object store has no id yet, and the last write to it has failed: %w", err))
}

// request returns the question to the leader of the metadata.
func (p *plan) request() createRequest {
	consumers, _ := byKind(p.groups)
	return createRequest{
		Topic: p.wanted, Groups: consumers, NeedsShards: len(p.groups) > 0,
		Principal: p.client.Principal().Name, UserGroups: p.client.Groups, Host: p.client.Addr,
	}
}

// create has the leader of the metadata do steps 2 and 3, and gives the share groups their share-partition state.
func (p *plan) create(ctx context.Context) (*metadata.Topic, error) {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if p.here.Tiers.StoreID == "" {
		if err := p.prepareTiers(ctx); err != nil {
			return nil, refusal(err)
		}
	}
	if err := p.importErasures(ctx); err != nil {
		return nil, err
	}
	wanted := p.wanted
	_, shares := byKind(p.groups)
	_, err := p.opt.askShards(ctx, offsetsRequest{Step: copyProgress, Topic: wanted.Name, Groups: shares})
	if err != nil {
		return nil, api.Errorf(api.ErrUnavailable, "prepare the share groups of topic %s: %v", wanted.Name, err)
	}
	answer, err := askLeader(ctx, p.opt, ident.MetaRaftGroup, methodCreate, p.request())
	if err == nil && answer.Refused != "" {
		return nil, api.Errorf(api.ErrRefused, "%s", answer.Refused)
	}
	p.auditCreation(err)
	var img *metadata.Image
	if err == nil {
		img, err = p.opt.Metadata.WaitFor(ctx, answer.Index)
	}
	if err != nil {
		return nil, hint.With(api.Errorf(api.ErrUnavailable, "create topic %s: %v", wanted.Name, err),
			"if 'chronik topic list' does not show the topic, run the command again")
	}
	t := img.TopicByID(wanted.ID)
	if t == nil {
		return nil, api.Errorf(api.ErrRefused, "topic %s was created and deleted again", wanted.Name)
	}
	p.out.ID = t.ID.String()
	p.leaveOut(answer.Others, "it is a share group by now")
	p.cloneShareState(ctx, t, shares)
	return t, nil
}

// prepareTiers makes sure that a tiered topic can be created. It outlasts a change of the metadata's leader.
func (p *plan) prepareTiers(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	for end := time.Now().Add(prepareTimeout); ; {
		err := p.opt.Tiers.Prepare(ctx)
		if _, refused := errors.AsType[*metadata.Error](err); err == nil || refused || time.Now().After(end) {
			return err
		}
		if !task.Sleep(ctx, time.Second) {
			return err
		}
	}
}

func (p *plan) cloneShareState(ctx context.Context, t *metadata.Topic, shares []group.ClonedGroup) {
	others, err := p.opt.askShards(ctx,
		offsetsRequest{Step: copyProgress, Groups: shares, Partitions: metadata.RaftGroupsOf(t.Partitions)})
	p.leaveOut(others, "it is a consumer group by now")
	if err == nil {
		return
	}
	for _, g := range shares {
		p.leaveOut([]string{g.Group}, "its progress may not be stored: "+err.Error())
	}
}

func byKind(groups []group.ClonedGroup) (consumers, shares []group.ClonedGroup) {
	for _, g := range groups {
		if g.Share {
			shares = append(shares, g)
		} else {
			consumers = append(consumers, g)
		}
	}
	return consumers, shares
}

// auditCreation records the source of the new topic, which the audit line of the route lacks. After an error, the
// leader of the metadata may still have created it.
func (p *plan) auditCreation(err error) {
	change := audit.Change{
		Operation: "CreateTopics", Resource: audit.Topic, Name: p.wanted.Name,
		Text: fmt.Sprintf("create topic %s from topic %s (%s) of cluster %s at %s",
			p.wanted.Name, p.out.Source, p.out.SourceID, p.out.Cluster, layout.RecoveryPointText(p.at)),
	}
	if err != nil {
		change.Outcome, change.Reason = audit.Unknown, err.Error()
	}
	p.opt.Audit.Changed(p.client, change)
}
