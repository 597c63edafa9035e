package raftlog

import (
	"context"
	"errors"
	"time"

	"chronik/internal/base/task"
)

// purgePoll is the time between two looks of Purge at the files.
const purgePoll = 50 * time.Millisecond

// ErrPurgeWaits means that the log cannot write its live records again, for lack of disk space.
var ErrPurgeWaits = errors.New("the disk has no free space to write the Raft log again")

// Purge returns when no file has an entry any more that was trimmed, truncated or removed before the call. It retires
// all present files, and reuses none of them. Zeros in the place of dead frames would break their parity.
//
// A further call is needless while DurableLSN is clean. That is 0 if the log has taken other records meanwhile.
func (l *Log) Purge(ctx context.Context) (clean uint64, _ error) {
	var first, others uint64 // the number of the first file that stays; the frames that are no relocations
	err := l.onSyncLoop(func() error {
		w := &l.w
		first, w.purgedBelow, others = w.lastNumber+1, w.lastNumber+1, w.others
		l.removeSpares(0)
		return w.err
	})

	for done := false; err == nil; {
		err = l.onSyncLoop(func() error {
			done = l.w.files[0].number >= first
			if done && l.w.others == others {
				clean = l.durable.Load()
			}
			if !done && (l.opts.Crowded() || l.w.savesSpace()) {
				return ErrPurgeWaits
			}
			return nil
		})
		if done {
			return clean, err
		}
		if !task.Sleep(ctx, purgePoll) {
			return 0, context.Cause(ctx)
		}
	}
	return 0, err
}
