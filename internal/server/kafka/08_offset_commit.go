package kafka

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// OffsetCommit: versions 0 to 10.
//
//	v0   no member: for consumers that assign partitions to themselves
//	v2   how long to keep the offsets, until v4
//	v6   leader epochs
//	v7   static members
//	v8   flexible
//	v9   the generation may be the epoch of a member with the protocol of KIP-848
//	v10  topic ids in place of names
//
// The coordinator binds the offsets to the present topic of their name. Those of partitions that do not exist are
// refused.

func offsetCommit(
	h *groupRequests, ctx context.Context, r *wire.Request, req *kmsg.OffsetCommitRequest, reply replyFunc,
) {
	var known *kmsg.OffsetCommitRequest
	var refused map[committed]int16
	c, err := h.coordinator(r, req.Group)
	if err == nil {
		known, refused = h.committable(r, req)
	}
	if err == nil && req.Generation < 0 && !h.administersCluster(r.Client()) {
		err = h.limits.admitCommit(ctx, r, c, known)
	}
	if err != nil {
		code := h.code(r.Key, err)
		reply(commitAnswer(req, func(int, int) int16 { return code }))
		return
	}
	h.noteCommit(r, known)
	c.Commit(ctx, known, func(resp *kmsg.OffsetCommitResponse) {
		if req.Generation < 0 && r.ClientID == commandLineID {
			h.auditReset(r, known, resp)
		}
		if req.Generation < 0 { // it is not from a member
			h.tellMirrors(req.Group, func(topic string) bool { return hasStored(resp, topic) })
		}
		for i, img := 0, h.cluster.Image(); i < len(resp.Topics); i++ {
			for j, p := range resp.Topics[i].Partitions {
				resp.Topics[i].Partitions[j].ErrorCode = commitCode(img, resp.Topics[i].Topic, p.ErrorCode)
			}
		}
		if len(refused) > 0 {
			resp = mergeCommit(req, resp, refused)
		}
		reply(h.counting(resp))
	})
}

// commandLineID is the client id of Chronik's commands. Only this tells their resets from the commits of a consumer
// that assigns partitions to itself, which would flood the audit log. It gives no permission.
const commandLineID = "chronik-cli"

// administersCluster reports whether a client is an operator, whose resets no limit of groups refuses. Without ACLs,
// each client has each permission, so only superusers and local clients count.
func (a *access) administersCluster(c *acl.Client) bool {
	s := a.cluster.Image().Security()
	return isSuperuser(s, c) || (s.Mode != metadata.ACLOff && a.has(c, acl.Alter, acl.Cluster, acl.ClusterName))
}

// auditReset records the offsets, with a line for each outcome. The coordinator's answer has the order of the request.
func (h *groupRequests) auditReset(r *wire.Request, req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse) {
	byCode := map[int16][]string{}
	for i, t := range resp.Topics {
		for j, p := range t.Partitions {
			offset := req.Topics[i].Partitions[j].Offset
			byCode[p.ErrorCode] = append(byCode[p.ErrorCode], fmt.Sprintf("%s-%d=%d", t.Topic, p.Partition, offset))
		}
	}
	for code, offsets := range byCode {
		h.audit(r.Client(), change{
			api: kmsg.OffsetCommit, resource: audit.Group, name: req.Group, err: kerr.ErrorForCode(code),
			text: "set offsets of group " + req.Group + ": " + strings.Join(offsets, ", "),
		})
	}
}

// tellMirrors reports that a consumer group's offsets of some topics were reset or deleted.
func (h *groupRequests) tellMirrors(group string, reset func(topic string) bool) {
	if len(h.cluster.Image().Mirrors()) > 0 {
		h.mirrors.GroupReset(group, reset)
	}
}

// hasStored reports whether the coordinator has stored an offset of a topic.
func hasStored(resp *kmsg.OffsetCommitResponse, topic string) bool {
	stored := func(p kmsg.OffsetCommitResponseTopicPartition) bool { return p.ErrorCode == 0 }
	return slices.ContainsFunc(resp.Topics, func(t kmsg.OffsetCommitResponseTopic) bool {
		return t.Topic == topic && slices.ContainsFunc(t.Partitions, stored)
	})
}

// committed identifies a partition of a request, with the topic's name or its id.
type committed struct {
	topic     string
	id        metadata.TopicID
	partition int32
}

// committable returns the request with the names of its topics filled in and without the partitions that do not exist
// or that the client may not read. It also returns the codes of these.
func (h *groupRequests) committable(
	r *wire.Request, req *kmsg.OffsetCommitRequest,
) (*kmsg.OffsetCommitRequest, map[committed]int16) {
	img := h.cluster.Image()
	out := *req
	out.Topics = make([]kmsg.OffsetCommitRequestTopic, 0, len(req.Topics))
	refused := map[committed]int16{}
	for i := range req.Topics {
		rt := req.Topics[i]
		at := committed{topic: rt.Topic, id: rt.TopicID}
		t, err := h.topic(r, img, rt.Topic, rt.TopicID, req.Version >= 10)
		if err == nil {
			err = commitRefusal(img, t.Name)
		}
		all := rt.Partitions
		rt.Partitions = make([]kmsg.OffsetCommitRequestTopicPartition, 0, len(all))
		for j := range all {
			perr := err
			if err == nil {
				_, perr = findPartition(t, all[j].Partition)
			}
			if k := lookupError(perr); k != nil {
				at.partition = all[j].Partition
				refused[at] = k.Code
				continue
			}
			rt.Partitions = append(rt.Partitions, all[j])
		}
		if err == nil {
			rt.Topic = t.Name
			out.Topics = append(out.Topics, rt)
		}
	}
	return &out, refused
}

// mergeCommit combines the coordinator's answer and the partitions that committable removed, in the request's order.
func mergeCommit(
	req *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, refused map[committed]int16,
) *kmsg.OffsetCommitResponse {
	codes := refused
	for i := range resp.Topics {
		t := &resp.Topics[i]
		at := committed{topic: t.Topic, id: t.TopicID}
		if req.Version >= 10 {
			at.topic = ""
		}
		for _, p := range t.Partitions {
			at.partition = p.Partition
			codes[at] = p.ErrorCode
		}
	}
	return commitAnswer(req, func(i, j int) int16 {
		t := &req.Topics[i]
		if code, ok := codes[committed{t.Topic, t.TopicID, t.Partitions[j].Partition}]; ok {
			return code
		}
		return kerr.UnknownServerError.Code
	})
}

// commitAnswer answers each partition of a request with its code.
func commitAnswer(req *kmsg.OffsetCommitRequest, code func(topic, partition int) int16) *kmsg.OffsetCommitResponse {
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	resp.Topics = make([]kmsg.OffsetCommitResponseTopic, len(req.Topics))
	for i := range req.Topics {
		rt, wt := &req.Topics[i], &resp.Topics[i]
		wt.Topic, wt.TopicID = rt.Topic, rt.TopicID
		wt.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(rt.Partitions))
		for j := range rt.Partitions {
			wt.Partitions[j].Partition = rt.Partitions[j].Partition
			wt.Partitions[j].ErrorCode = code(i, j)
		}
	}
	return resp
}

// counting counts the errors of a response.
func (h *groupRequests) counting(resp *kmsg.OffsetCommitResponse) *kmsg.OffsetCommitResponse {
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			h.counted(resp.Key(), resp.Topics[i].Partitions[j].ErrorCode)
		}
	}
	return resp
}
