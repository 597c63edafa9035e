package clone

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/security/acl"
)

// This file has steps 2 and 3.

// Limits for steps 2 and 3 together, for the check of the store before them, and for one round of questions to the
// shards.
const (
	prepareTimeout = 10 * time.Second
	createTimeout  = time.Minute
	shardsTimeout  = 20 * time.Second
)

var errNotLeader = errors.New("the node does not lead the group")

// methodCreate asks the leader of the metadata to store offsets and to create a topic. A call may be repeated.
var methodCreate = peers.Method[createRequest, createAnswer]{Name: "clone.create", Timeout: createTimeout}

type createRequest struct {
	Topic metadata.NewTopic `json:"topic"`
	// Groups are the consumer groups. NeedsShards is also set if there are only share groups.
	Groups      []group.ClonedGroup `json:"groups,omitempty"`
	NeedsShards bool                `json:"needs_shards,omitempty"`
	// Principal, UserGroups and Host are those of the client.
	Principal  string     `json:"principal"`
	UserGroups acl.Groups `json:"user_groups,omitempty"`
	Host       netip.Addr `json:"host"`
}

type createAnswer struct {
	// Refused is the reason why the topic cannot be created. Otherwise the Image at Index has it.
	Refused string      `json:"refused,omitempty"`
	Index   ident.Index `json:"index,omitempty"`
	// Others are the groups that got no offsets, because they are of another kind by now.
	Others []string `json:"others,omitempty"`
}

// creator creates topics on the leader of the metadata.
type creator struct {
	opt *Options

	mu   sync.Mutex
	busy map[string]bool // the names for which a request is under way
	free task.Signal
}

// hold waits until no other request has the name (rule K1).
func (c *creator) hold(ctx context.Context, name string) (release func(), err error) {
	err = task.Await(ctx, c.free.Wait, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		taken := c.busy[name]
		c.busy[name] = true
		return !taken
	})
	if err != nil {
		return nil, err
	}
	return func() {
		c.mu.Lock()
		delete(c.busy, name)
		c.mu.Unlock()
		c.free.Notify()
	}, nil
}

func (c *creator) serveCreate(ctx context.Context, req createRequest) (createAnswer, error) {
	o := c.opt
	release, err := c.hold(ctx, req.Topic.Name)
	if err != nil {
		return createAnswer{}, err
	}
	defer release()
	leader := o.Leaders.Get(ident.MetaRaftGroup)
	if leader.Node != o.Node {
		return createAnswer{}, errNotLeader
	}
	if err := o.ReadMetadata(ctx); err != nil {
		return createAnswer{}, err
	}
	img := o.Metadata.Image()
	switch t := img.Topic(req.Topic.Name); {
	case t != nil && t.ID == req.Topic.ID:
		return createAnswer{Index: img.Index}, nil
	case t != nil && (t.Closed == 0 || t.Closed != req.Topic.Replaces):
		return createAnswer{Refused: exists(t.Name).Error()}, nil
	case req.NeedsShards && len(img.Coordinators) == 0:
		shards := &metadata.CreateCoordinators{
			ReplicationFactor: availability.InternalFactor(img.DefaultFactor()), Avoid: o.Avoided(img),
		}
		if _, err := o.Submit(ctx, shards); err != nil {
			return createAnswer{}, err
		}
	}
	return c.create(ctx, leader.Term, req)
}

// create does both steps in a term of the metadata. If the topic is certainly not created, it removes the offsets.
func (c *creator) create(ctx context.Context, term ident.Term, req createRequest) (answer createAnswer, err error) {
	o := c.opt
	replace := func(ctx context.Context, groups []group.ClonedGroup) ([]string, error) {
		ctx, cancel := context.WithTimeout(ctx, shardsTimeout)
		defer cancel()
		return o.askShards(ctx, offsetsRequest{
			Step: replaceOffsets, Topic: req.Topic.Name, Term: term, Groups: groups,
			TopicID: req.Topic.ID, PartitionCount: req.Topic.Partitions,
		})
	}
	answer.Others, err = replace(ctx, req.Groups)
	if err == nil && o.Leaders.Get(ident.MetaRaftGroup).Term != term {
		err = errNotLeader
	}
	if err == nil {
		answer.Refused, err = c.submit(ctx, req)
		answer.Index = o.Metadata.Image().Index
		if err != nil || answer.Refused == "" {
			return answer, err
		}
	}
	if t := o.Metadata.Image().Topic(req.Topic.Name); len(req.Groups) > 0 && (t == nil || t.Closed != 0) {
		if _, err := replace(o.Life, nil); err != nil {
			o.Log.Warn("offsets stay in a topic that was not created", "topic", req.Topic.Name, "err", err)
		}
	}
	return answer, err
}

// createCommand returns the command that creates the topic with the permissions of the client.
func (o *Options) createCommand(img *metadata.Image, req createRequest) (metadata.Command, error) {
	return metadata.NewForClient(img.Storable(acl.Principal{Name: req.Principal, Groups: req.UserGroups}), req.Host,
		&metadata.CreateTopics{Topics: []metadata.NewTopic{req.Topic}, Avoid: o.Avoided(img)})
}

// submit creates the topic. After an error, the outcome is unknown.
func (c *creator) submit(ctx context.Context, req createRequest) (refused string, err error) {
	cmd, err := c.opt.createCommand(c.opt.Metadata.Image(), req)
	if err != nil {
		return "", err
	}
	res, err := c.opt.Submit(ctx, cmd)
	if created, ok := res.(*metadata.CreateTopicsResult); ok && err == nil && created.Topics[0].Err != nil {
		err = created.Topics[0].Err
	}
	if _, final := errors.AsType[*metadata.Error](err); !final {
		return "", err
	}
	refused = messageOf(err)
	if len(req.Groups) > 0 && errors.Is(err, metadata.ErrTopicExists) {
		refused += ": a client has just created it, so check the offsets that groups have in it"
	}
	return refused, nil
}

// messageOf returns the text of an error without the name that the metadata gives it.
func messageOf(err error) string {
	if e, ok := errors.AsType[*metadata.Error](err); ok && e.Message != "" {
		return e.Message
	}
	return err.Error()
}

// methodOffsets asks the leader of a shard for one step. A call may be repeated.
var methodOffsets = peers.Method[offsetsRequest, offsetsAnswer]{Name: "clone.offsets", Timeout: createTimeout}

// step is the work that an offsetsRequest asks for.
type step string

const (
	findMembers    step = "members"  // answers with the groups that have members
	replaceOffsets step = "offsets"  // group.Coordinator.ReplaceOffsets
	copyProgress   step = "progress" // group.Coordinator.CloneShareState
)

type offsetsRequest struct {
	Step   step                `json:"step"`
	Shard  ident.RaftGroupID   `json:"shard"`
	Groups []group.ClonedGroup `json:"groups,omitempty"`
	// Topic and Term, the term of the metadata's leader, are for replaceOffsets. With a Topic, copyProgress is
	// group.Coordinator.ExpectTopic.
	Topic string     `json:"topic,omitempty"`
	Term  ident.Term `json:"term,omitempty"`
	// TopicID and PartitionCount describe the new topic of replaceOffsets. Release 0.10 sends neither.
	TopicID        metadata.TopicID `json:"topic_id,omitzero"`
	PartitionCount int32            `json:"partition_count,omitempty"`
	// Partitions are for copyProgress.
	Partitions []ident.RaftGroupID `json:"partitions,omitempty"`
}

type offsetsAnswer struct {
	Groups []string `json:"groups,omitempty"`
}

// askShards gives each shard its groups, and returns the groups in the answers. Each shard may have old offsets in the
// topic, so all take part in replaceOffsets.
func (o *Options) askShards(ctx context.Context, req offsetsRequest) ([]string, error) {
	shards := o.Metadata.Image().Coordinators
	groups, answers := map[int32][]group.ClonedGroup{}, make([][]string, len(shards))
	for _, g := range req.Groups {
		n := metadata.ShardOf(g.Group, int32(len(shards)))
		groups[n] = append(groups[n], g)
	}
	err := task.Each(len(shards), atOnce, func(i int) error {
		req := req
		req.Shard, req.Groups = shards[i].RaftGroup, groups[int32(i)]
		if len(req.Groups) == 0 && req.Step != replaceOffsets {
			return nil
		}
		answer, err := askLeader(ctx, o, req.Shard, methodOffsets, req)
		if err != nil {
			return fmt.Errorf("%s: %w", shards[i].Name(), err)
		}
		answers[i] = answer.Groups
		return nil
	})
	return slices.Sorted(slices.Values(slices.Concat(answers...))), err
}

func (o *Options) serveOffsets(ctx context.Context, req offsetsRequest) (answer offsetsAnswer, err error) {
	shard := o.Coordinators.Get(req.Shard)
	if shard == nil {
		return answer, errNotLeader
	}
	switch req.Step {
	case findMembers:
		for _, g := range req.Groups {
			p, serves := shard.Position(g.Group)
			if !serves {
				return answer, errNotLeader
			}
			if p.Members > 0 {
				answer.Groups = append(answer.Groups, g.Group)
			}
		}
	case replaceOffsets:
		answer.Groups, err = o.replace(ctx, shard, req)
	case copyProgress:
		if req.Topic != "" { // before the topic exists. Release 0.6.0 finds no partitions, and does nothing
			return answer, shard.ExpectTopic(ctx, req.Topic, req.Groups)
		}
		answer.Groups, err = shard.CloneShareState(ctx, req.Groups, req.Partitions)
	default:
		err = fmt.Errorf("unknown step %.40q", req.Step)
	}
	return answer, err
}

// replace stores the offsets on the leader of a shard.
func (o *Options) replace(ctx context.Context, shard *group.Coordinator, req offsetsRequest) ([]string, error) {
	if err := o.ReadMetadata(ctx); err != nil {
		return nil, err
	}
	// If a topic of this name has just been deleted, the removal of its offsets must not find new ones without a binding.
	if err := o.Swept(ctx, o.Metadata.Image().Index); err != nil {
		return nil, err
	}
	if o.Leaders.Get(ident.MetaRaftGroup).Term > req.Term { // the new leader may handle another request for the name
		return nil, errors.New("the metadata has a new leader")
	}
	topic := group.ClonedTopic{Name: req.Topic, ID: req.TopicID, Partitions: req.PartitionCount}
	others, err := shard.ReplaceOffsets(ctx, topic, req.Groups)
	if errors.Is(err, group.ErrTopicExists) {
		return nil, nil // step 3 is refused
	}
	return others, err
}
