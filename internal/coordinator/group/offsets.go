package group

import (
	"context"
	"iter"
	"sync"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/kafkaext"
	"chronik/internal/coordinator/group/redrivenotes"
	"chronik/internal/raft/raftgroup"
)

// maxCommit bounds the offsets of one request.
const maxCommit = 100_000

// offsetRequests answers questions about committed offsets, and stores and deletes them.
type offsetRequests struct {
	committer
	sm   *StateMachine
	live *liveGroups // decides which members may commit and delete
	// readMetadata is Options.ReadMetadata.
	readMetadata func(context.Context) error
	// noteWrites has the groups with a change of their notes on its way. The value is closed when that has ended.
	noteWrites sync.Map
}

// committer proposes the offsets that clients commit.
type committer struct {
	*leadership
	maxMetadata int // Options.MaxMetadata
}

// Commit answers an OffsetCommit request once the offsets are replicated. Each
// topic must have its name: the caller has resolved topic ids.
func (c *offsetRequests) Commit(
	_ context.Context, req *kmsg.OffsetCommitRequest, reply func(*kmsg.OffsetCommitResponse),
) {
	c.shard.Do(func() {
		code := c.live.mayCommit(req)
		var accepted []committed
		if code == 0 {
			accepted, code = c.toCommit(req)
		}
		if code == 0 && c.live.changesNotes(req.Group, accepted) {
			code = errProtected
		}
		answer := func(code int16) { reply(c.commitResponse(req, code)) }
		e := &txnCommit{generation: req.Generation, group: req.Group, offsets: accepted}
		encode := func() []byte { return c.live.bound(req.Group, accepted, c.live.commitEntry(req.MemberID, e)) }
		c.commit(code, accepted, encode, answer)
	})
}

// commit proposes an entry with the offsets cs, unless code is the reason why they are refused. answer gets the code of
// the result.
func (c *committer) commit(code int16, cs []committed, encode func() []byte, answer func(code int16)) {
	if code == 0 && len(cs) > maxCommit {
		code = errCommitTooLarge
	}
	if code != 0 || len(cs) == 0 {
		c.shard.Later(func() { answer(code) })
		return
	}
	data := encode()
	if len(data) > raftgroup.MaxEntry {
		c.shard.Later(func() { answer(errCommitTooLarge) })
		return
	}
	c.propose(data, func(err error) { answer(codeOf(err)) })
}

// accept appends an offset of a request to cs, unless its metadata is refused.
func (c *committer) accept(
	cs []committed, topic string, partition int32, offset Offset, metadata *string,
) []committed {
	if c.metadataError(metadata) != 0 {
		return cs
	}
	if metadata != nil {
		offset.Metadata = *metadata
	}
	return append(cs, committed{topic, partition, offset})
}

func (c *offsetRequests) toCommit(req *kmsg.OffsetCommitRequest) ([]committed, int16) {
	var cs []committed
	expire := int64(0)
	if req.RetentionTimeMillis > 0 {
		expire = c.nowMs() + req.RetentionTimeMillis
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		if len(t.Topic) > maxString {
			return nil, errUnknownPartition
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			o := Offset{Offset: p.Offset, LeaderEpoch: -1, ExpireMs: expire}
			if req.Version >= 6 {
				o.LeaderEpoch = p.LeaderEpoch
			}
			cs = c.accept(cs, t.Topic, p.Partition, o, p.Metadata)
		}
	}
	return cs, 0
}

// metadataError returns the code that refuses the metadata of an offset, or 0.
func (c *committer) metadataError(metadata *string) int16 {
	if metadata != nil && utf8.RuneCountInString(*metadata) > c.maxMetadata {
		return errMetadataTooLarge
	}
	return 0
}

func (c *offsetRequests) commitResponse(req *kmsg.OffsetCommitRequest, code int16) *kmsg.OffsetCommitResponse {
	resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
	resp.Topics = make([]kmsg.OffsetCommitResponseTopic, 0, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		rt := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		rt.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, 0, len(t.Partitions))
		for j := range t.Partitions {
			rp := kmsg.OffsetCommitResponseTopicPartition{Partition: t.Partitions[j].Partition, ErrorCode: code}
			if code == 0 {
				rp.ErrorCode = c.metadataError(t.Partitions[j].Metadata)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// Fetch answers for one consumer group of an OffsetFetch request: the offsets of the
// topics, or all offsets if topics is nil. It blocks until a majority has confirmed that
// the state here contains every commit before the call (correctness rule 26), for
// proposeTimeout at most. With requireStable, a partition for which a transaction has a pending offset gets
// UNSTABLE_OFFSET_COMMIT in place of its offset. An added partition without a commit has the offset 0 (rule B4).
func (c *offsetRequests) Fetch(
	ctx context.Context, group string, topics []kmsg.OffsetFetchRequestGroupTopic, requireStable bool,
) kmsg.OffsetFetchResponseGroup {
	resp := kmsg.OffsetFetchResponseGroup{Group: group}
	if err := c.prepareFetch(ctx, group, topics); err != nil {
		// Old Java consumers repeat OffsetFetch after these two codes only.
		if resp.ErrorCode = codeOf(err); resp.ErrorCode != errNotCoordinator {
			resp.ErrorCode = errLoadInProgress
		}
		return resp
	}
	c.sm.mu.RLock()
	defer c.sm.mu.RUnlock()
	offsets := c.sm.st.viewIn(c.live.cluster)
	answer := func(k offsetKey, o *Offset) kmsg.OffsetFetchResponseGroupTopicPartition {
		if requireStable && offsets.isPending(k) {
			p := fetched(k.partition, nil)
			p.ErrorCode = errUnstable
			return p
		}
		return fetched(k.partition, o)
	}
	if topics == nil {
		for k, o := range offsets.listedOf(group) {
			if n := len(resp.Topics); n == 0 || resp.Topics[n-1].Topic != k.topic {
				resp.Topics = append(resp.Topics, kmsg.OffsetFetchResponseGroupTopic{Topic: k.topic})
			}
			t := &resp.Topics[len(resp.Topics)-1]
			p := answer(k, o)
			if c.sm.st.isNote(c.live.cluster, k) {
				p.UnknownTags.Set(kafkaext.NoteTag, nil)
			}
			if redrivenotes.IsTicket(group, o.Metadata) {
				p.UnknownTags.Set(kafkaext.TicketTag, nil)
			}
			t.Partitions = append(t.Partitions, p)
		}
		return resp
	}
	resp.Topics = make([]kmsg.OffsetFetchResponseGroupTopic, 0, len(topics))
	for i := range topics {
		t := kmsg.OffsetFetchResponseGroupTopic{Topic: topics[i].Topic, TopicID: topics[i].TopicID}
		t.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, 0, len(topics[i].Partitions))
		for _, p := range topics[i].Partitions {
			k := offsetKey{group, t.Topic, p}
			t.Partitions = append(t.Partitions, answer(k, offsets.offset(k)))
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// fetched returns the answer for a partition; o is nil if no offset is committed.
func fetched(partition int32, o *Offset) kmsg.OffsetFetchResponseGroupTopicPartition {
	p := kmsg.OffsetFetchResponseGroupTopicPartition{Partition: partition, Offset: -1, LeaderEpoch: -1}
	p.Metadata = new("")
	if o != nil {
		p.Offset, p.LeaderEpoch, p.Metadata = o.Offset, o.LeaderEpoch, &o.Metadata
	}
	return p
}

// DeleteOffsets answers an OffsetDelete request. Topics to which
// members of the consumer group subscribe keep their offsets.
func (c *offsetRequests) DeleteOffsets(
	_ context.Context, req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse),
) {
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	c.shard.Do(func() {
		code, subscribed := c.live.mayDeleteOffsets(req.Group)
		size := 0
		for i := range req.Topics {
			size += len(req.Topics[i].Partitions) * (len(req.Group) + len(req.Topics[i].Topic) + maxDeleted)
		}
		if code == 0 && size > raftgroup.MaxEntry { // each offset repeats the names of its consumer group and topic
			code = errCommitTooLarge
		}
		if code != 0 {
			resp.ErrorCode = code
			c.shard.Later(func() { reply(resp) })
			return
		}
		var ds []deleted
		listed := map[offsetKey]bool{} // a request may name a partition many times
		resp.Topics = make([]kmsg.OffsetDeleteResponseTopic, 0, len(req.Topics))
		for _, t := range req.Topics {
			rt := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
			rt.Partitions = make([]kmsg.OffsetDeleteResponseTopicPartition, 0, len(t.Partitions))
			for _, p := range t.Partitions {
				rp := kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition}
				key := offsetKey{req.Group, t.Topic, p.Partition}
				switch {
				case subscribed(t.Topic):
					rp.ErrorCode = errSubscribed
				case c.live.isNote(key):
					rp.ErrorCode = errProtected
				case len(t.Topic) <= maxString && !listed[key]:
					listed[key] = true
					ds = append(ds, deleted{key, -1})
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		if len(ds) == 0 {
			c.shard.Later(func() { reply(resp) })
			return
		}
		c.propose(encodeDeleteOffsets(kindDeleteOffsets, c.nowMs(), ds), func(err error) {
			resp.ErrorCode = codeOf(err)
			reply(resp)
		})
	})
}

// CommittedOffset is an offset that a consumer group has committed.
type CommittedOffset struct {
	Group, Topic string
	Partition    int32
	Offset       int64
	// IsNote is set for a note about dead-letter records. It has a lag, but no consumer that could be stuck.
	IsNote bool
}

// Committed iterates over all committed offsets, in order of consumer group, topic and partition. It includes the
// offset 0 of added partitions, and leaves out the tickets of retries.
func (p *Positions) Committed() iter.Seq[CommittedOffset] {
	return func(yield func(CommittedOffset) bool) {
		for k, o := range p.st.viewIn(p.cluster).listedFrom("") {
			if redrivenotes.IsTicket(k.group, o.Metadata) {
				continue
			}
			one := CommittedOffset{
				Group: k.group, Topic: k.topic, Partition: k.partition, Offset: o.Offset,
				IsNote: p.st.isNote(p.cluster, k),
			}
			if !yield(one) {
				return
			}
		}
	}
}
