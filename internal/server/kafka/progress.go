package kafka

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	baseapi "chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/group/fetchers"
	"chronik/internal/server/wire"
)

// Progress knows how far the groups that this node coordinates have come.
type Progress interface {
	// Topics returns what is known about the lag of a group, by topic. With mayAsk, it briefly asks the nodes where a
	// new consumer began. The caller may change the map.
	Topics(ctx context.Context, group string, mayAsk bool) map[string]baseapi.TopicLag
	// Spans asks the leaders of partitions for their log starts and high watermarks. Unknown ones are left out.
	Spans(ctx context.Context, partitions []ident.RaftGroupID) map[ident.RaftGroupID][2]int64

	// Fetchers returns the table for the fetch offsets of this node's connections.
	Fetchers() *fetchers.Table
	// NoteConsumer notes a client that may consume for a group. It has just found no offset in the partitions missing.
	NoteConsumer(group string, client fetchers.Client, missing []ident.RaftGroupID)
	// NoteReset notes that an operator sets the offset of a group in a partition.
	NoteReset(group, topic string, partition int32)
}

func fetcherOf(r *wire.Request) fetchers.Client { return fetchers.ClientOf(r.ClientID, clientHost(r)) }

// notePositions notes the fetch offsets of the partitions that are served here.
func (f *fetch) notePositions() {
	if f.conn.positions == nil {
		f.conn.positions = f.h.progress.Fetchers().Open(fetcherOf(f.room))
	}
	f.conn.positions.Note(len(f.parts), func(i int) (ident.RaftGroupID, int64) {
		if fp := &f.parts[i]; fp.p != nil {
			return fp.mp.RaftGroup, fp.ask.offset
		}
		return 0, -1
	})
}

// noteStart notes a client that has found no committed offset, and so chooses where it begins.
func (h *groupRequests) noteStart(r *wire.Request, resp *kmsg.OffsetFetchResponseGroup) {
	img := h.cluster.Image()
	var missing []ident.RaftGroupID
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; p.Offset < 0 && p.ErrorCode == 0 {
				if mp := img.TopicPartition(t.Topic, p.Partition); mp != nil {
					missing = append(missing, mp.RaftGroup)
				}
			}
		}
	}
	if len(missing) > 0 {
		h.progress.NoteConsumer(resp.Group, fetcherOf(r), missing)
	}
}

// consoleID is the client id with which the admin API acts for its users.
const consoleID = "chronik-admin"

// noteCommit notes a commit without a member: a reset by one of our tools, or a consumer that assigns partitions to
// itself. The coordinator knows only members.
func (h *groupRequests) noteCommit(r *wire.Request, req *kmsg.OffsetCommitRequest) {
	switch {
	case req.Generation >= 0:
	case r.ClientID == commandLineID || r.ClientID == consoleID:
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				h.progress.NoteReset(req.Group, t.Topic, p.Partition)
			}
		}
	default:
		h.progress.NoteConsumer(req.Group, fetcherOf(r), nil)
	}
}
