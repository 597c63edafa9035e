package partition

import (
	"fmt"
	"sort"

	"chronik/internal/storage/record"
	"chronik/internal/storage/segment"
)

// FirstEpoch is the lowest epoch of any leader. Kafka's is 0. Some clients commit or seek with 0 or 1 when they know no
// epoch, so a lower epoch has a meaning only in a log with such records of a mirror's source.
const FirstEpoch = 2

// epochStart is a leader epoch and its first offset.
type epochStart struct {
	epoch  int32
	offset int64
}

// epochTable ascends strictly in epoch and in offset. Shared copies do not change, because
// an append writes only after their length. Epochs without records
// are not in the table.
type epochTable []epochStart

// assign adds the epoch of the batch at offset.
func (t epochTable) assign(epoch int32, offset int64) epochTable {
	n := len(t)
	if n > 0 && t[n-1].epoch >= epoch {
		return t
	}
	if n > 0 && t[n-1].offset >= offset { // no records of the last epoch are left
		t = append(epochTable(nil), t[:n-1]...)
	}
	return append(t, epochStart{epoch, offset})
}

// last returns the newest epoch; -1 if there is none.
func (t epochTable) last() int32 {
	if len(t) == 0 {
		return -1
	}
	return t[len(t)-1].epoch
}

// from returns the table of a log that starts at start. The epoch that wrote the record at
// start then begins there.
func (t epochTable) from(start int64) epochTable {
	k := sort.Search(len(t), func(i int) bool { return t[i].offset > start }) // the first that begins later
	if k == 0 || (k == 1 && t[0].offset == start) {
		return t
	}
	out := append(epochTable(nil), t[k-1:]...)
	out[0].offset = start
	return out
}

// at returns the epoch that wrote offset; -1 if it is unknown.
func (t epochTable) at(offset int64) int32 {
	k := sort.Search(len(t), func(i int) bool { return t[i].offset > offset })
	if k == 0 {
		return -1
	}
	return t[k-1].epoch
}

// checkBatch returns an error if a stored batch does not have the epoch that wrote it. These are
// the only bytes of a batch without a checksum or an order. Batches that are not in the table pass.
func (t epochTable) checkBatch(b record.Batch) error {
	want := t.at(b.LastOffset()) // the first offset may be below the log start
	if got := b.PartitionLeaderEpoch(); want >= 0 && got != want {
		return fmt.Errorf("%w: the batch at offset %d says leader epoch %d, epoch %d wrote it", segment.ErrCorrupt,
			b.BaseOffset(), got, want)
	}
	return nil
}

// end returns the largest epoch at or below asked, and the offset at which it ended,
// as Kafka's leaders do (KIP-101, KIP-279). current is the epoch of the
// leader, whose next batch is at next. It returns (-1, -1) if asked is in the future. An epoch without a meaning ends
// with the log: clients go back to the end of their epoch, and (-1, -1) would make some of them skip records.
func (t epochTable) end(asked, current int32, next int64) (epoch int32, offset int64) {
	if asked < 0 || asked > current {
		return -1, -1
	}
	meaningless := asked < FirstEpoch && (len(t) == 0 || t[0].epoch >= FirstEpoch) // rule M3
	if asked == current || meaningless {
		return asked, next
	}
	k := sort.Search(len(t), func(i int) bool { return t[i].epoch > asked })
	end := next
	if k < len(t) {
		end = t[k].offset
	}
	if k == 0 {
		return asked, end // older than the first epoch in the table
	}
	return t[k-1].epoch, end
}
