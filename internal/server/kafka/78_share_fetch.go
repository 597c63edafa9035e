package kafka

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// ShareFetch: versions 0 to 2.
//
//	v1   MaxRecords, which is rounded up to the end of a batch; AcquisitionLockTimeoutMillis
//	v2   ShareAcquireMode, which can make MaxRecords exact (KIP-1206); renewals with IsRenewAck (KIP-1222)
//
// The request is answered as soon as it has a record, so MinBytes and BatchSize have no effect. A client that is no
// member of the group gets no records and no error: its next heartbeat fails, and an error here would end a Java
// consumer. See share_request.go and share_session.go.

// oldShareRecords is the MaxRecords of version 0.
const oldShareRecords = 500

// The values of ShareAcquireMode.
const (
	batchOptimized = 0
	recordLimit    = 1
)

func shareFetch(
	h *shareRequests, ctx context.Context, r *wire.Request, req *kmsg.ShareFetchRequest, reply replyFunc,
) {
	resp := req.ResponseKind().(*kmsg.ShareFetchResponse)
	f, err := h.beginFetch(ctx, r, req)
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = h.code(r.Key, err), message(err)
		reply(resp)
		return
	}
	r.GiveBack()
	go func() {
		f.fetch(resp)
		for _, e := range f.finish() {
			resp.NodeEndpoints = append(resp.NodeEndpoints,
				kmsg.ShareFetchResponseNodeEndpoint{NodeID: e.node, Host: e.host, Port: e.port, Rack: e.rack})
		}
		f.fill(resp)
		reply(resp)
	}()
}

// sharedFetch is a ShareFetch in progress.
type sharedFetch struct {
	*shareRequest
	maxWait time.Duration
	left    share.Request      // the records that still fit into the response
	rights  *metadata.Security // by which the client may read the partitions
	// readsBacklog: the session's last response had records of a backlog.
	readsBacklog bool
	// lacksRoom: there are records, but no memory for them.
	lacksRoom bool
}

func (h *shareRequests) beginFetch(
	ctx context.Context, r *wire.Request, req *kmsg.ShareFetchRequest,
) (*sharedFetch, error) {
	f := &sharedFetch{
		maxWait: min(time.Duration(max(req.MaxWaitMillis, 0))*time.Millisecond, maxFetchWait),
		rights:  h.cluster.Image().Security(),
	}
	of, err := h.member(r, req.GroupID, req.MemberID)
	if err != nil {
		return nil, err
	}
	named := namedInFetch(req)
	if err := checkShareFetch(req, named); err != nil {
		return nil, err
	}
	if f.shareRequest, err = h.begin(ctx, r, of, req.ShareSessionEpoch, named, f.maxWait); err != nil {
		return nil, err
	}
	for i := range f.answers {
		a := &f.answers[i]
		a.part.fetched = a.part.fetched || a.named
	}
	for _, t := range req.ForgottenTopicsData {
		for _, partition := range t.Partitions {
			if p := f.session.byKey[shareKey{t.TopicID, partition}]; p != nil {
				p.fetched = false
			}
		}
	}
	f.left = share.Request{Records: int64(req.MaxRecords), Bytes: min(int(req.MaxBytes), maxFetchBytes), Memory: f}
	f.left.Exact = req.ShareAcquireMode == recordLimit
	if req.Version == 0 {
		f.left.Records = oldShareRecords
	}
	if f.closes || !f.applyQuota() {
		f.left.Records = 0
	}
	return f, nil
}

// checkShareFetch checks that the fields of a request fit together. A request with renewals fetches nothing, because a
// renewed lock could end while it waits.
func checkShareFetch(req *kmsg.ShareFetchRequest, named []shareNamed) error {
	acknowledges := func(n shareNamed) bool { return n.acknowledges() }
	fetches := req.MaxBytes != 0 || req.MinBytes != 0 || req.MaxRecords != 0 || req.MaxWaitMillis != 0
	switch {
	case req.ShareSessionEpoch == openEpoch && slices.ContainsFunc(named, acknowledges):
		return failf(kerr.InvalidRequest, "the first request of a share session has acknowledgements")
	case req.IsRenewAck && fetches:
		return failf(kerr.InvalidRequest, "with IsRenewAck, MaxBytes, MinBytes, MaxRecords and MaxWaitMs must be 0")
	case req.ShareAcquireMode != batchOptimized && req.ShareAcquireMode != recordLimit:
		return failf(kerr.InvalidRequest, "ShareAcquireMode is %d, not 0 (batch_optimized) or 1 (record_limit)",
			req.ShareAcquireMode)
	}
	return nil
}

func namedInFetch(req *kmsg.ShareFetchRequest) (named []shareNamed) {
	for i := range req.Topics {
		t := &req.Topics[i]
		named = slices.Grow(named, len(t.Partitions))
		for j := range t.Partitions {
			n := shareNamed{shareKey: shareKey{t.TopicID, t.Partitions[j].Partition}, renews: req.IsRenewAck}
			for _, b := range t.Partitions[j].AcknowledgementBatches {
				n.add(b.FirstOffset, b.LastOffset, b.AcknowledgeTypes)
			}
			named = append(named, n)
		}
	}
	return named
}

// fetch locks records for the response, and waits for them if there are none.
func (f *sharedFetch) fetch(resp *kmsg.ShareFetchResponse) {
	resp.AcquisitionLockTimeoutMillis = int32(f.settings.LockDuration.Milliseconds())
	if f.isFull() {
		return
	}
	var reading []*shareAnswer
	f.session.first++
	for i := range f.answers {
		a := &f.answers[(f.session.first+i)%len(f.answers)]
		if !a.part.fetched {
			continue
		}
		f.find(a)
		if a.err == nil && a.part.reader != nil {
			a.part.reader.Begin(f.settings)
			reading = append(reading, a)
		}
	}
	f.wait(reading)
	f.chargeRecords(reading)
	for _, a := range reading {
		a.part.reader.Rest()
		if a.err == nil {
			a.err = a.remote
		}
	}
}

func (f *sharedFetch) isFull() bool { return f.left.Records <= 0 || f.left.Bytes <= 0 }

func (f *sharedFetch) hasError() bool {
	return slices.ContainsFunc(f.answers, func(a shareAnswer) bool { return a.err != nil || a.ackErr != nil })
}

// wait reads until the response has records or an error, the client's time is up, or another node has records for it.
// Then it still waits for the shard. It locks no record above the quota, or after the end of the connection
// (rule Q6).
func (f *sharedFetch) wait(reading []*shareAnswer) {
	timer := time.NewTimer(f.maxWait)
	defer timer.Stop()
	draining := f.r.Draining()
	f.giveWay(reading)

	for over := false; f.waiting.Err() == nil && f.applyQuota(); {
		asking := f.take(reading)
		for f.lacksRoom && !f.left.HasOthers && !f.hasError() {
			if !f.awaitRoom(reading, func() { asking = f.take(reading) }) {
				return
			}
		}
		if f.left.HasOthers || f.hasError() || (over && !asking) {
			return
		}
		if !asking && f.session.respondsEarly(reading) {
			return
		}
		began := time.Now()
		select {
		case <-f.session.woken:
		case <-timer.C:
			over = true
		case <-draining:
			over, draining = true, nil
		case <-f.waiting.Done():
		}
		f.r.Waited += time.Since(began)
	}
}

// awaitRoom calls take when there is room. Meanwhile the request leaves the lines of its partitions, so that other
// members get the records.
func (f *sharedFetch) awaitRoom(reading []*shareAnswer, take func()) bool {
	for _, a := range reading {
		a.part.reader.Rest()
	}
	return f.r.AwaitRoom(f.waiting.Done(), func() {
		for _, a := range reading {
			a.part.reader.Begin(f.settings)
		}
		take()
	})
}

// take takes the available records of the partitions. It reports whether one of them waits for the shard.
func (f *sharedFetch) take(reading []*shareAnswer) (asking bool) {
	f.lacksRoom = false
	if now := f.h.cluster.Image().Security(); now != f.rights {
		f.rights = now
		f.authorizeAgain(reading)
	}
	for _, a := range reading {
		if a.err != nil {
			continue
		}
		t, err := a.part.reader.Take(f.waiting, f.left)
		if k := lookupError(err); k == kerr.RequestTimedOut || k == kerr.NotEnoughReplicas {
			err = kerr.OffsetNotAvailable // a consumer fails after the other two
		}
		a.remote = nil
		if isUndelivered(err) {
			a.remote = err
		}
		if isOfStore(err) {
			err = nil
		}
		a.taken, a.err, asking = t, shareError(err), asking || t.Asking
		f.r.Hold(t.Data, t.Buffer)
		f.chargeQuota(len(t.Data))
		f.left.Records -= t.Records
		f.left.Bytes -= len(t.Data)
		f.left.HasOthers = f.left.HasOthers || t.Records > 0
		if t.Last || f.isFull() {
			break
		}
	}
	return asking
}

// authorizeAgain checks the permissions of a request that may have waited for minutes.
func (f *sharedFetch) authorizeAgain(reading []*shareAnswer) {
	refused := f.h.authorize(f.r, acl.Group, f.session.group)
	for _, a := range reading {
		a.err = refused
		if refused == nil {
			a.err = f.h.authorize(f.r, acl.Topic, a.mp.Topic)
		}
	}
}

// Reserve implements share.Memory. It does not wait for room, because its caller has the partition's turn to read.
func (f *sharedFetch) Reserve(want int) int {
	f.h.beginRead(f.readsBacklog)
	given, _ := f.r.Room(want)
	if given == 0 {
		f.lacksRoom = true
		f.h.endRead(f.readsBacklog)
	}
	return given
}

// Settle implements share.Memory.
func (f *sharedFetch) Settle(given, used int) {
	f.r.Settle(given, used)
	f.h.endRead(f.readsBacklog)
}

// fill fills in the partitions that the request names, and those with records or an error.
func (f *sharedFetch) fill(resp *kmsg.ShareFetchResponse) {
	for i := range f.answers {
		a := &f.answers[i]
		if !a.named && a.err == nil && a.taken.Records == 0 {
			continue
		}
		if n := len(resp.Topics); n == 0 || resp.Topics[n-1].TopicID != a.topic {
			resp.Topics = append(resp.Topics, kmsg.ShareFetchResponseTopic{TopicID: a.topic})
		}
		p := kmsg.ShareFetchResponseTopicPartition{
			Partition: a.partition, Records: a.taken.Data, AcquiredRecords: acquired(a.taken.Locked),
			ErrorCode: f.h.code(f.r.Key, a.err), ErrorMessage: message(a.err),
			AcknowledgeErrorCode: f.h.code(f.r.Key, a.ackErr), AcknowledgeErrorMessage: message(a.ackErr),
		}
		p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = a.leader, a.epoch
		if p.Records == nil {
			p.Records = []byte{} // empty, not null
		}
		t := &resp.Topics[len(resp.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
}

func acquired(locked []sharestate.Delivery) []kmsg.ShareFetchResponseTopicPartitionAcquiredRecord {
	all := make([]kmsg.ShareFetchResponseTopicPartitionAcquiredRecord, len(locked))
	for i, d := range locked {
		all[i].FirstOffset, all[i].LastOffset, all[i].DeliveryCount = d.First, d.End-1, int16(d.Count)
	}
	return all
}
