package kafka

import (
	"context"

	"chronik/internal/base/bytepool"
	"chronik/internal/server/wire"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

// take reads as many batches as fit into the response. A response without records waits for room if they must be
// copied. The response is sent without a partition that gets no room, and the next one has it.
func (f *fetch) take(ctx context.Context, fp *fetchPart) error {
	lacksRoom, err := f.takeNow(fp)
	for lacksRoom && f.total == 0 {
		if !f.room.AwaitRoom(ctx.Done(), func() { lacksRoom, err = f.takeNow(fp) }) {
			break
		}
	}
	f.settled = f.settled || lacksRoom
	return err
}

// takeNow is take without a wait for room. The first batch of the response is whole, however large it is. Otherwise a
// consumer could never get past it.
func (f *fetch) takeNow(fp *fetchPart) (lacksRoom bool, _ error) {
	before, held := fp.batches.Len(), roomOf(&fp.batches)
	left := f.maxBytes - (f.total - before)
	first := f.total == before
	if left <= 0 && !first {
		return false, nil
	}
	limit := min(max(int(fp.ask.maxBytes), 0), left)

	// Only a running read has room that it may not need, or overdraws the budget.
	f.h.beginRead(f.conn.readsBacklog)
	defer f.h.endRead(f.conn.readsBacklog)
	given, short := f.room.Room(max(limit, 1))
	res, err := f.readFor(fp, limit, given)
	if err != nil {
		f.room.Settle(given, 0)
		return false, fp.waitForStore(err)
	}
	if (given < limit && res.Len() < before) || (given == 0 && res.Len() == 0) {
		res.Release()
		f.room.Settle(given, 0)
		return true, nil
	}

	fp.remote = nil
	fp.high, fp.stable, fp.low = res.HighWatermark, res.LastStableOffset, res.LogStartOffset
	fp.seen = fp.high
	if f.committed {
		fp.seen = fp.stable
	}
	if roomOf(&res.Batches) > 0 {
		cutShort := given < limit && res.Next < fp.seen
		f.settled = f.settled || short || cutShort // send the records now
		limit = min(limit, given)
	}
	if res.Len() > limit && !first {
		res.Release()
		f.settled = true // the next records do not fit
	}

	f.room.Settle(given+held, roomOf(&res.Batches))
	f.total += res.Len() - before
	fp.batches.Release() // they were not sent
	fp.batches = res.Batches
	return false, nil
}

// roomOf is the memory that batches count for. Package segment limits the files of extents, and a Store its loans.
func roomOf(b *segment.Batches) int {
	if b.Loan != nil {
		return 0
	}
	return wire.RoomOf(b.Data, b.Buffer)
}

// readFor reads up to limit bytes of batches, and converts them to the format of the request's version. A copy has up
// to room bytes.
func (f *fetch) readFor(fp *fetchPart, limit, room int) (partition.ReadResult, error) {
	q := partition.Query{
		Offset: fp.ask.offset, MaxBytes: limit, Committed: f.committed, AnyReplica: fp.follows,
		InFile: f.req.Version >= 4 && f.room.TakesFiles(), CopyBytes: room,
	}
	if room == 0 {
		q.CopyBytes = segment.NoCopy
	}
	for {
		res, err := fp.p.Fetch(q)
		if err != nil || len(res.Data) == 0 {
			return res, err
		}
		data, next, err := forVersion(f.req.Version, res.Data, min(limit, room))
		if err != nil || f.req.Version < 4 { // data is a copy
			bytepool.Put(res.Buffer)
			res.Buffer = nil
		}
		res.Data = data
		if err != nil || len(data) > 0 {
			return res, err
		}
		q.Offset = next // only markers, which the client does not know: it would stop in front of them
	}
}
