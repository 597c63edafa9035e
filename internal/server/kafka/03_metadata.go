package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/schema/registry"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// Metadata: versions 0 to 13.
//
//	v0   an empty list asks for all topics
//	v1   null asks for all topics, an empty list for none; controller, racks
//	v2   cluster id
//	v4   AllowAutoTopicCreation; earlier versions always allow it
//	v5   OfflineReplicas
//	v7   LeaderEpoch
//	v8   authorized operations (those of the cluster until v10)
//	v9   flexible
//	v10  topic ids
//	v12  a topic may be identified by its id alone
//	v13  an error of the whole response: never set here
//
// The response has only brokers that answer this node, or did so a short time ago (nodes_named.go), not those that
// are connected and silent. The ISR has only replicas that are copies (isr.go). The controller is this node, because
// every broker forwards admin requests. A node that is cut off answers, and then closes the connection
// (nodes_cutoff.go). nodes_degraded.go has the exceptions for degraded nodes.

// autoCreateWait limits how long a Metadata request waits for leaders of the
// topics it created. After that, LEADER_NOT_AVAILABLE makes the client ask again.
const autoCreateWait = 3 * time.Second

// maxAutoCreate limits the topics that one Metadata request creates.
const maxAutoCreate = 100

func clusterMetadata(
	h *topicRequests, ctx context.Context, conn *connState, r *wire.Request, req *kmsg.MetadataRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.MetadataResponse)
	img := h.cluster.Image()
	all := asksForAllTopics(req)
	var refused map[string]error
	if !all && (req.Version < 4 || req.AllowAutoTopicCreation) {
		refused = h.autoCreate(ctx, r, img, req.Topics)
		img = h.cluster.Image()
	}
	if !all { // some clients ask again only after 5 s
		partitions := partitionsOf(img, req.Topics)
		h.wantLeaders(partitions)
		h.awaitHandOver(ctx, partitions)
	}
	m := &metadataAnswer{h: h, from: r, req: req, img: img, refused: refused, rejoining: rejoiningNodes(h.cluster, img)}
	defer func() { h.sendAwayIfCutOff(conn, r, m.leaderless) }()
	for _, b := range h.brokersFor(conn, img) {
		if e, ok := endpointOf(r.Client(), b); ok {
			resp.Brokers = append(resp.Brokers,
				kmsg.MetadataResponseBroker{NodeID: e.node, Host: e.host, Port: e.port, Rack: e.rack})
		}
	}
	resp.ClusterID = &img.ClusterID
	resp.ControllerID = h.controllerFor(r.Client(), img)
	if req.IncludeClusterAuthorizedOperations {
		resp.AuthorizedOperations = h.ofCluster(r.Client())
	}
	if all {
		resp.Topics = make([]kmsg.MetadataResponseTopic, 0, img.TopicCount())
		for t := range img.Topics() {
			if h.sees(r.Client(), acl.Describe, acl.Topic, t.Name) {
				_ = r.Fits(resp.Topics) // it may wait, but the node's own metadata is no larger than this response
				resp.Topics = append(resp.Topics, m.topic(t))
			}
		}
		return resp
	}
	resp.Topics = make([]kmsg.MetadataResponseTopic, 0, len(req.Topics))
	for i := range req.Topics {
		resp.Topics = append(resp.Topics, m.asked(&req.Topics[i], r.Fits(resp.Topics)))
	}
	return resp
}

func asksForAllTopics(req *kmsg.MetadataRequest) bool {
	return req.Topics == nil || (req.Version == 0 && len(req.Topics) == 0)
}

// partitionsOf returns the partitions of the topics that exist.
func partitionsOf(img *metadata.Image, topics []kmsg.MetadataRequestTopic) []*metadata.Partition {
	var all []*metadata.Partition
	seen := map[*metadata.Topic]bool{}
	for i := range topics {
		t := img.TopicByID(topics[i].TopicID)
		if topics[i].Topic != nil {
			t = img.Topic(*topics[i].Topic)
		}
		if t != nil && !seen[t] {
			seen[t] = true
			all = append(all, t.Partitions...)
		}
	}
	return all
}

// metadataAnswer builds one response.
type metadataAnswer struct {
	h    *topicRequests
	from *wire.Request
	req  *kmsg.MetadataRequest
	img  *metadata.Image
	// refused has the errors of topics that could not be created, by name.
	refused map[string]error
	// rejoining is the result of rejoiningNodes.
	rejoining []ident.NodeID
	// leaderless: a partition in the response has no leader.
	leaderless bool
}

// asked answers one topic of the request, with err if there is one.
func (m *metadataAnswer) asked(req *kmsg.MetadataRequestTopic, err error) kmsg.MetadataResponseTopic {
	var t *metadata.Topic
	switch {
	case err != nil:
	case !metadata.TopicID(req.TopicID).IsZero():
		if m.req.Version < 12 {
			// Before v12 every id comes with a name, and an id alone has no meaning.
			err = failf(kerr.InvalidRequest, "topic ids are asked for from version 12 on")
			break
		}
		t, err = m.h.topic(m.from, m.img, "", req.TopicID, true)
	case req.Topic == nil:
		err = kerr.InvalidTopicException
	default:
		if t, err = m.h.topic(m.from, m.img, *req.Topic, metadata.TopicID{},
			false); lookupError(err) != kerr.UnknownTopicOrPartition {
			break
		}
		if cause := m.refused[*req.Topic]; cause != nil {
			err = cause
		} else if bad := metadata.CheckTopicName(*req.Topic); bad != nil {
			err = bad
		}
	}
	if err == nil {
		return m.topic(t)
	}
	wt := kmsg.NewMetadataResponseTopic()
	wt.ErrorCode = m.h.code(m.req.Key(), err)
	wt.Topic, wt.TopicID = req.Topic, req.TopicID
	if wt.Topic == nil && m.req.Version < 12 {
		wt.Topic = new("") // not nullable yet
	}
	wt.Partitions = []kmsg.MetadataResponseTopicPartition{}
	return wt
}

func (m *metadataAnswer) topic(t *metadata.Topic) kmsg.MetadataResponseTopic {
	wt := kmsg.NewMetadataResponseTopic()
	wt.Topic = &t.Name
	wt.TopicID = t.ID
	wt.IsInternal = t.Internal
	if m.req.IncludeTopicAuthorizedOperations {
		wt.AuthorizedOperations = m.h.operations(m.from.Client(), topicOperations, acl.Topic, t.Name)
	}
	wt.Partitions = make([]kmsg.MetadataResponseTopicPartition, len(t.Partitions))
	for i, mp := range t.Partitions {
		m.partition(mp, &wt.Partitions[i])
	}
	return wt
}

func (m *metadataAnswer) partition(mp *metadata.Partition, wp *kmsg.MetadataResponseTopicPartition) {
	wp.Default()
	wp.Partition = mp.Partition
	wp.Leader, wp.LeaderEpoch = -1, -1
	node, epoch, ok := m.h.cluster.Leader(mp.RaftGroup)
	if ok && m.h.isLive(m.img, node) {
		wp.Leader, wp.LeaderEpoch = int32(node), epoch
	} else {
		wp.ErrorCode, m.leaderless = kerr.LeaderNotAvailable.Code, true
	}
	if _, reachable := endpointOf(m.from.Client(), m.img.Broker(node)); wp.Leader >= 0 && !reachable {
		wp.Leader, wp.LeaderEpoch, wp.ErrorCode = -1, -1, kerr.LeaderNotAvailable.Code
		if m.req.Version >= 6 {
			wp.ErrorCode = kerr.ListenerNotFound.Code
		}
	}
	wp.Replicas = make([]int32, 0, len(mp.Replicas))
	wp.ISR = make([]int32, 0, len(mp.Replicas))
	for i := range mp.Replicas {
		r := &mp.Replicas[i]
		if !r.Voter() || r.Witness {
			continue
		}
		if m.req.Version == 0 && (r.Lost || !m.h.offered(r.Node)) {
			continue // clients of v0 need the broker of every replica in the response
		}
		wp.Replicas = append(wp.Replicas, int32(r.Node))
		switch {
		case r.Lost || !m.h.alive(r.Node):
			wp.OfflineReplicas = append(wp.OfflineReplicas, int32(r.Node))
		case len(mp.Replicas) > 1 && slices.Contains(m.rejoining, r.Node):
		case flawsOf(m.h.cluster, mp, r).IsCopy():
			wp.ISR = append(wp.ISR, int32(r.Node))
		}
	}
	if n := len(wp.ISR); n > 1 && n == len(wp.Replicas) && m.witnessLags(mp) {
		last := n - 1
		if wp.ISR[last] == wp.Leader {
			last--
		}
		wp.ISR = slices.Delete(wp.ISR, last, last+1)
	}
	m.showReassignment(mp, wp)
}

// autoCreate creates the missing topics that the request names, if the cluster's settings and the client's rights
// allow it, and waits a little for their leaders. It returns the errors of topics that could not be created.
func (h *topicRequests) autoCreate(
	ctx context.Context, r *wire.Request, img *metadata.Image, asked []kmsg.MetadataRequestTopic,
) map[string]error {
	c := img.ClusterSettings()
	if !c.AutoCreateTopics {
		return nil
	}
	cmd := &metadata.CreateTopics{Avoid: h.dead(img)}
	named, refused := map[string]bool{}, map[string]error{}
	for i := range asked {
		name := asked[i].Topic
		if name == nil || !metadata.TopicID(asked[i].TopicID).IsZero() || len(cmd.Topics) == maxAutoCreate {
			continue
		}
		exists := named[*name] || img.Topic(*name) != nil
		if exists || checkNewTopicName(*name) != nil || !h.sees(r.Client(), acl.Describe, acl.Topic, *name) {
			continue
		}
		named[*name] = true
		if err := h.mayCreate(r, *name); err != nil {
			refused[*name] = err
			continue
		}
		if err := h.mutates(r, c.DefaultPartitions); err != nil {
			refused[*name] = kerr.LeaderNotAvailable // the client asks again
			continue
		}
		cmd.Topics = append(cmd.Topics, topicOnDemand(*name, img))
	}
	if len(cmd.Topics) == 0 {
		return refused
	}
	ctx, cancel := context.WithTimeout(ctx, autoCreateWait)
	defer cancel()
	h.leaveToMirrors(ctx, img, cmd, refused)
	h.noRoom.refuseAgain(img, cmd, refused)
	if len(cmd.Topics) == 0 {
		return refused
	}
	created, err := submit[metadata.CreateTopicsResult](ctx, h.commands, r.Client(), cmd)
	if err != nil {
		h.log.Warn("topics not created on demand", "topics", len(cmd.Topics), "err", err)
		for i := range cmd.Topics {
			refused[cmd.Topics[i].Name] = kerr.LeaderNotAvailable // the client asks again
		}
		return refused
	}
	names := make([]string, 0, len(created.Topics))
	for i := range created.Topics {
		t := &created.Topics[i]
		if t.Err != nil && t.Err.Code != kerr.TopicAlreadyExists.Code {
			refused[t.Name] = t.Err
			if h.noRoom.note(img, t.Err) { // the response has no field for the reason
				h.log.Warn("topic not created on demand", "topic", t.Name, "err", t.Err.Message)
			}
			continue
		}
		names = append(names, t.Name)
	}
	h.awaitLeaders(ctx, names)
	return refused
}

// topicOnDemand returns a topic with the cluster's defaults, or that of the schema registry (rule G16).
func topicOnDemand(name string, img *metadata.Image) metadata.NewTopic {
	if name == registry.Topic {
		return registry.NewTopic(img.DefaultFactor())
	}
	return metadata.NewTopic{
		Name: name, ID: metadata.NewOnDemandID(),
		Partitions: int32(img.ClusterSettings().DefaultPartitions), ReplicationFactor: img.DefaultFactor(),
		ClampReplication: true,
	}
}

// leaveToMirrors removes the topics that the source of a mirror has from a command (rule M21).
func (h *topicRequests) leaveToMirrors(
	ctx context.Context, img *metadata.Image, cmd *metadata.CreateTopics, refused map[string]error,
) {
	if len(img.Mirrors()) == 0 {
		return
	}
	defer waits(ctx)()
	ctx, cancel := context.WithTimeout(ctx, autoCreateWait*2/3)
	defer cancel()
	var names []string
	for i := range cmd.Topics {
		names = append(names, cmd.Topics[i].Name)
	}
	for _, name := range h.mirrors.Claims(ctx, names) {
		refused[name] = kerr.LeaderNotAvailable // the client asks again
	}
	cmd.Topics = slices.DeleteFunc(cmd.Topics, func(t metadata.NewTopic) bool { return refused[t.Name] != nil })
}

// showReassignment puts the replicas of a reassignment into a partition of Metadata. Those that are added are not in
// sync before they are voters.
func (m *metadataAnswer) showReassignment(mp *metadata.Partition, wp *kmsg.MetadataResponseTopicPartition) {
	r := reassignmentOf(mp)
	if r == nil {
		return
	}
	wp.Replicas = wp.Replicas[:0]
	for _, id := range r.replicas {
		live := m.h.alive(ident.NodeID(id))
		if live || m.req.Version > 0 {
			wp.Replicas = append(wp.Replicas, id)
		}
		if !live && slices.Contains(r.adding, id) {
			wp.OfflineReplicas = append(wp.OfflineReplicas, id)
		}
	}
}
