package kafka

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// Fetch: versions 0 to 18.
//
//	v0-1   batches are made messages of magic 0
//	v2-3   batches are made messages of magic 1
//	v3     MaxBytes of the whole response
//	v4     isolation level, LastStableOffset, aborted transactions; batches as they are stored
//	v5     LogStartOffset
//	v7     sessions (fetch_session.go)
//	v9     CurrentLeaderEpoch
//	v10    zstd topics: older clients may not know the codec. They get the zstd batches of other topics
//	v11    rack: a replica in the client's rack serves it (fetch_nearby.go)
//	v12    flexible; LastFetchedEpoch and DivergingEpoch
//	v13    topic ids in place of names
//	v15    ReplicaState in place of ReplicaID: all clients that fetch are consumers here
//	v16    CurrentLeader of a partition that moved, and that leader's address
//	v17-8  fields of Kafka's own followers
//
// Consumers with read_committed get the records up to the last stable offset, and a list of the aborted transactions
// among them. They leave these records out themselves. From v4 on, all consumers get the markers that end transactions.
// The limits are in fetch_limits.go. fetch_read.go fits the records into the response, fetch_remote.go has those that
// are only in the object store, and fetch_backlog.go the readers that are far behind.

// fetchNamesLeaders is the first version in which Kafka fills in CurrentLeader (KIP-951). The field exists from version
// 12 on, but without the leader's address. kafka-python hangs if it names a node that the client does not know.
const fetchNamesLeaders = 16

// fetch is one request in progress. Only the goroutine of Serve uses it.
type fetch struct {
	h    *fetchRequests
	conn *connState
	room *wire.Request // reserves memory for records, and has the client's identity
	req  *kmsg.FetchRequest
	resp *kmsg.FetchResponse
	img  *metadata.Image
	// rights are the ACLs by which the client may read the partitions.
	rights *metadata.Security
	// session is the fetch session that the request continues. If it is nil, the response has every
	// partition of the request.
	session *fetchSession
	topics  []fetchTopic // of a request without a session
	parts   []fetchPart

	// racks: the client may be sent to other replicas. near: this node is in its rack.
	racks, near bool

	committed bool // the isolation level is read_committed
	maxBytes  int  // limit of the records in the response
	minBytes  int  // the request waits for so many bytes of records; at most maxBytes
	total     int  // bytes of records in the response so far
	charged   int  // bytes of records that the client's quota has paid for
	// settled: the response must not wait, because one of its partitions has a final answer.
	settled bool
	// confirmBy is the deadline of all ReadIndex calls of the request; zero before the first one.
	confirmBy time.Time
}

// fetchTopic identifies a topic as the request's version does: by name up to 12, by id from 13.
type fetchTopic struct {
	name string
	id   metadata.TopicID
}

// fetchAsk has the fields of a request for one partition.
type fetchAsk struct {
	offset           int64
	partition        int32
	maxBytes         int32
	epoch, lastEpoch int32 // CurrentLeaderEpoch, LastFetchedEpoch
}

// fetchPart is one partition of the request, with its answer as it grows.
type fetchPart struct {
	topic *fetchTopic
	ask   fetchAsk
	mp    *metadata.Partition
	p     Partition // nil if the answer is an error or another replica
	// follows: p is a follower. nearest is the replica at which the client shall fetch; 0: this one.
	follows bool
	nearest ident.NodeID
	// seen is the end of the readable records at the last read; -1 before the first.
	seen int64
	// remote is the error of the object store at the last read.
	remote error

	code              int16
	high, stable, low int64 // watermarks; -1 with an error
	batches           segment.Batches
	// diverged: the client's last epoch ended before its offset. divergeEnd and divergeEpoch are its end.
	diverged                bool
	divergeEpoch            int32
	divergeEnd              int64
	leaderNode, leaderEpoch int32 // the new leader; -1 if it is not in the response
}

func fetchRecords(
	h *fetchRequests, ctx context.Context, conn *connState, r *wire.Request, req *kmsg.FetchRequest,
) kmsg.Response {
	resp := req.ResponseKind().(*kmsg.FetchResponse)
	f := fetches.Get().(*fetch)
	defer f.free()
	f.h = h
	f.conn = conn
	f.room = r
	f.req = req
	f.resp = resp
	f.img = h.cluster.Image()
	f.committed = req.IsolationLevel == readCommitted
	f.racks = f.usesRacks()
	f.near = f.racks && f.inRack(h.cluster.Self())
	f.maxBytes = min(max(int(req.MaxBytes), 0), maxFetchBytes)
	f.minBytes = min(int(req.MinBytes), f.maxBytes)
	if err := f.open(); err != nil {
		resp.ErrorCode = h.code(r.Key, err)
		return resp
	}
	if !f.applyQuota() {
		f.watermarks() // without records
	} else {
		f.read(ctx)
		f.notePositions()
		if !f.enough() && req.MaxWaitMillis > 0 {
			f.wait(ctx)
		}
		f.failRemote()
		f.giveWay(ctx)
	}
	f.nameLeaders(ctx)
	f.referToLeaders()
	f.finish(ctx)
	return resp
}

// fetches is a pool, because a fetch of many partitions is large and short-lived.
var fetches = sync.Pool{New: func() any { return new(fetch) }}

// free puts f back into the pool. The response contains nothing of f except the records.
func (f *fetch) free() {
	if f.session != nil {
		f.h.sessions.release(f.session)
	}
	if cap(f.parts) > maxPooledParts || cap(f.topics) > maxPooledParts {
		return
	}
	clear(f.topics)
	clear(f.parts)
	*f = fetch{topics: f.topics[:0], parts: f.parts[:0]}
	fetches.Put(f)
}

// open collects the partitions: those of the request, or those of its session.
func (f *fetch) open() error {
	full := f.req.Version < 7 || f.req.SessionEpoch == 0 || f.req.SessionEpoch == -1
	if !full {
		return f.resume()
	}
	if f.req.Version >= 7 && f.req.SessionID != 0 {
		f.h.sessions.end(f.room, f.req.SessionID) // a full fetch ends the session it names
	}
	f.topics = slices.Grow(f.topics, len(f.req.Topics)) // parts point into it
	n := 0
	for i := range f.req.Topics {
		n += len(f.req.Topics[i].Partitions)
	}
	f.parts = slices.Grow(f.parts, n)
	for i := range f.req.Topics {
		rt := &f.req.Topics[i]
		f.topics = append(f.topics, topicOf(f.req.Version, rt.Topic, rt.TopicID))
		topic := &f.topics[len(f.topics)-1]
		for j := range rt.Partitions {
			f.parts = append(f.parts, fetchPart{topic: topic, ask: askOf(&rt.Partitions[j])})
		}
	}
	f.find()
	return nil
}

// resume collects the partitions of the session that the request continues.
func (f *fetch) resume() error {
	s, err := f.h.sessions.resume(f.room, f.req)
	if err != nil || s == nil {
		return err // no session and no error: the request removed the last partition
	}
	f.session = s
	f.resp.SessionID = s.id
	f.parts = slices.Grow(f.parts, len(s.parts))
	for i := range s.parts {
		sp := s.at(i)
		f.parts = append(f.parts, fetchPart{topic: &sp.topic.fetchTopic, ask: sp.ask})
	}
	f.find()
	return nil
}

func topicOf(version int16, name string, id metadata.TopicID) fetchTopic {
	if version >= 13 {
		return fetchTopic{id: id}
	}
	return fetchTopic{name: name}
}

func askOf(rp *kmsg.FetchRequestTopicPartition) fetchAsk {
	return fetchAsk{
		offset: rp.FetchOffset, partition: rp.Partition, maxBytes: rp.PartitionMaxBytes,
		epoch: rp.CurrentLeaderEpoch, lastEpoch: rp.LastFetchedEpoch,
	}
}

// find looks up the partitions. Those that this node does not serve get an error.
func (f *fetch) find() {
	var topic *fetchTopic
	var t *metadata.Topic
	var err error
	f.rights = f.h.cluster.Image().Security()
	for i := range f.parts {
		fp := &f.parts[i]
		fp.seen, fp.leaderNode, fp.leaderEpoch = -1, -1, -1
		if fp.topic != topic { // the partitions of a topic mostly follow each other
			topic = fp.topic
			t, err = f.h.cachedTopic(&f.conn.acls, f.room, f.img, topic.name, topic.id, f.req.Version >= 13)
			if err == nil {
				err = f.decodable(t)
			}
		}
		if err != nil {
			f.fail(fp, err)
			continue
		}
		if missing := f.replica(fp, t); missing != nil {
			f.fail(fp, missing)
		}
	}
}

// decodable returns an error for a topic that stores only zstd, if the version is older than this codec. Messages of
// versions before 4 are never compressed.
func (f *fetch) decodable(t *metadata.Topic) error {
	if f.req.Version < 4 || f.req.Version >= 10 || f.h.settingsOf(t).Compression != record.Zstd.String() {
		return nil
	}
	return failf(kerr.UnsupportedCompressionType,
		"compression.type of topic %s is zstd, which needs fetch version 10 or newer", t.Name)
}

// fail answers a partition with an error and drops its records.
func (f *fetch) fail(fp *fetchPart, err error) {
	f.settled = true
	f.total -= fp.batches.Len()
	fp.batches.Release()
	fp.p, fp.diverged = nil, false
	fp.high, fp.stable, fp.low = -1, -1, -1
	if f.racks && lookupError(err) == kerr.NotLeaderForPartition {
		fp.code = kerr.NotLeaderForPartition.Code // referToLeaders counts it, if it stays
		return
	}
	fp.code = f.h.code(f.req.Key(), err)
}

// nameLeaders adds the leaders of the partitions whose leadership has moved, so that the client needs no new metadata.
func (f *fetch) nameLeaders(ctx context.Context) {
	if !f.settled {
		return // no partition has an error
	}
	var moved []*metadata.Partition
	for i := range f.parts {
		if fp := &f.parts[i]; fp.hasMoved() {
			moved = append(moved, fp.mp)
		}
	}
	if len(moved) == 0 {
		return
	}
	f.h.awaitHandOver(ctx, moved)
	for i := range f.parts {
		fp := &f.parts[i]
		if !fp.hasMoved() || f.req.Version < fetchNamesLeaders {
			continue
		}
		if node, epoch, ok := f.h.cluster.Leader(fp.mp.RaftGroup); ok {
			fp.leaderNode, fp.leaderEpoch = int32(node), epoch
		}
	}
}

func (fp *fetchPart) hasMoved() bool {
	return fp.mp != nil && (fp.code == kerr.NotLeaderForPartition.Code || fp.code == kerr.FencedLeaderEpoch.Code)
}

// end returns the end of the records that the request may read.
func (f *fetch) end(p Partition) int64 {
	if f.committed {
		return p.LastStable()
	}
	return p.HighWatermark()
}

// read reads every partition with new records since the last read.
func (f *fetch) read(ctx context.Context) {
	for i := range f.parts {
		if fp := &f.parts[i]; fp.p != nil {
			if err := f.readPart(ctx, fp); err != nil {
				f.fail(fp, err)
			}
		}
	}
	f.chargeQuota()
	if now := f.h.cluster.Image().Security(); now != f.rights {
		f.rights = now
		f.authorizeAgain()
	}
}

// authorizeAgain drops the records of topics that the client may not read any more. The request may have waited for
// minutes.
func (f *fetch) authorizeAgain() {
	for i := range f.parts {
		fp := &f.parts[i]
		if fp.p == nil {
			continue
		}
		if err := f.h.authorize(f.room, acl.Topic, fp.mp.Topic); err != nil {
			f.fail(fp, err)
		}
	}
}

func (f *fetch) readPart(ctx context.Context, fp *fetchPart) error {
	if err := f.checkRole(fp); err != nil {
		return err
	}
	if fp.follows {
		return f.readFollower(ctx, fp)
	}
	end := f.end(fp.p)
	if end == fp.seen {
		return nil
	}
	isMirrored := f.isMirrored(fp)
	if !isMirrored {
		if err := f.catchUp(ctx, fp); err != nil {
			return err
		}
	}
	if f.req.Version >= 12 && f.diverges(fp) {
		return nil
	}
	offset := fp.ask.offset
	if isMirrored && offset > fp.p.HighWatermark() {
		fp.marks()
		if waits, err := f.h.mirrors.Ahead(fp.mp, offset); waits || err != nil { // rule M8
			return err
		}
		if err := f.confirmHigh(ctx, fp); err != nil {
			return err
		}
	}
	end = f.end(fp.p)
	fp.marks()
	if offset < fp.low || offset > fp.high {
		return fmt.Errorf("offset %d is not in %d to %d: %w", offset, fp.low, fp.high, kerr.OffsetOutOfRange)
	}
	if f.referToFollower(fp) {
		return nil
	}
	if offset >= end {
		fp.seen = end
		return nil
	}
	return f.take(ctx, fp)
}

// isMirrored reports whether a source still decides about the records of the partition.
func (f *fetch) isMirrored(fp *fetchPart) bool {
	return fp.mp.FirstTerm != 0 && isMirrored(f.img.Topic(fp.mp.Topic), fp.p)
}

// marks reads the watermarks. The last stable offset moves only with one of the others, and it is not newer than the
// high watermark here. So the next response of a session has it if it is newer then.
func (fp *fetchPart) marks() {
	fp.high, fp.low = fp.p.HighWatermark(), fp.p.LogStartOffset()
	fp.stable = min(fp.p.LastStable(), fp.high)
}

// diverges reports whether the client's last epoch ended before its offset. The answer
// then has the end of the epoch, from which the client must read again.
func (f *fetch) diverges(fp *fetchPart) bool {
	last := fp.ask.lastEpoch
	if last < 0 || (last < partition.FirstEpoch && fp.mp.FirstTerm == 0) { // rule M3
		return false
	}
	if f.isMirrored(fp) && last >= fp.p.LastEpoch() {
		return false // the epoch may go on in the source (rule M8)
	}
	if fp.ask.offset < fp.p.LogStartOffset() {
		return false // the offset is out of range, whatever its epoch is
	}
	epoch, end := fp.p.EpochEndOffset(last)
	if epoch < 0 || end < 0 {
		return false // newer than the leader's epoch: the offset decides
	}
	if epoch >= fp.ask.lastEpoch && end >= fp.ask.offset {
		return false
	}
	f.settled = true
	fp.marks()
	fp.diverged, fp.divergeEpoch, fp.divergeEnd = true, epoch, end
	return true
}

// confirmHigh returns when the high watermark is not below one that any client got
// before this request (correctness rule 26).
func (f *fetch) confirmHigh(ctx context.Context, fp *fetchPart) error {
	if f.confirmBy.IsZero() {
		f.confirmBy = time.Now().Add(confirmTimeout)
	}
	by := time.Now().Add(minConfirmTimeout) // even if a partition without a majority has used up the time
	if f.confirmBy.After(by) {
		by = f.confirmBy
	}
	ctx, cancel := context.WithDeadline(ctx, by)
	defer cancel()
	done := waits(ctx)
	err := fp.p.ReadIndex(ctx)
	done()
	switch lookupError(err) {
	case kerr.RequestTimedOut, kerr.NotEnoughReplicas: // a consumer fails if a fetch returns one of these
		return kerr.OffsetNotAvailable
	}
	return err
}

// enough reports whether the response can be sent without waiting.
func (f *fetch) enough() bool { return f.settled || f.total >= f.minBytes || len(f.parts) == 0 }

// wait reads again whenever a partition's watermarks or leadership change. It
// ends when there is enough or the quota is used up, after the client's time limit, or with the connection.
func (f *fetch) wait(ctx context.Context) {
	if f.conn.watch == nil {
		f.conn.watch = newFetchWatch()
	}
	w := f.conn.watch
	changed := w.begin(f.parts) // a partition may have changed before it was watched
	defer func() { w.end(f.room.Conn != nil && ctx.Err() == nil) }()

	timer := time.NewTimer(min(time.Duration(f.req.MaxWaitMillis)*time.Millisecond, maxFetchWait))
	defer timer.Stop()
	recheck, stop := f.recheckFollowers()
	defer stop()

	for ; f.applyQuota(); changed = true {
		if changed {
			f.read(ctx)
		}
		if f.enough() || !f.awaitChange(ctx, w.moved, recheck, timer.C) {
			return
		}
	}
}

// awaitChange returns true at the next change of a partition, and false if the time is up or the connection ends.
func (f *fetch) awaitChange(ctx context.Context, moved <-chan struct{}, recheck, over <-chan time.Time) bool {
	defer waits(ctx)()
	began := time.Now()
	defer func() { f.room.Waited += time.Since(began) }()
	select {
	case <-moved:
		return true
	case <-recheck:
		return true
	case <-over:
	case <-f.room.Draining():
	case <-ctx.Done():
	}
	return false
}

// watermarks answers a fetch without records, because the client is above its quota.
func (f *fetch) watermarks() {
	for i := range f.parts {
		fp := &f.parts[i]
		if fp.p == nil {
			continue
		}
		if err := f.checkRole(fp); err != nil {
			f.fail(fp, err)
			continue
		}
		fp.marks()
		if fp.follows && fp.high < fp.ask.offset {
			fp.high, fp.stable = -1, -1 // unknown: the client has seen a higher one
		}
	}
}
