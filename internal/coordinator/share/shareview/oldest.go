package shareview

import (
	"errors"
	"sync"

	"chronik/internal/base/bytepool"
	"chronik/internal/base/ident"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/record"
)

// job is the first record from an offset on that a group gets.
type job struct {
	partition ident.RaftGroupID
	from      int64
	committed bool // the isolation level of the group
	policy    sharestate.Policy
}

// jobTimes remembers the timestamps of jobs. So a queue that stands still costs no further reads, which may be from
// the object store.
type jobTimes struct {
	mu    sync.Mutex
	known map[job]int64
}

const (
	// maxTimes is the number of timestamps at which all are forgotten.
	maxTimes = 50_000
	// A search reads one batch, and then up to maxReads times skipBytes of markers and aborted records.
	maxReads, skipBytes = 16, 256 << 10
)

var (
	errNoJob   = errors.New("only markers and aborted records are left")
	errNoTime  = errors.New("its record has no timestamp")
	errAborted = errors.New("many aborted records come before it")
	errFound   = errors.New("found")
)

// of returns the timestamp of a job, or the end of its delay. Errors: those above, and those of a read.
func (t *jobTimes) of(j job, replica share.Partition) (int64, error) {
	t.mu.Lock()
	at, ok := t.known[j]
	t.mu.Unlock()
	if !ok {
		stable := replica.LastStable()
		r, err := j.search(replica)
		if err != nil {
			return 0, err
		}
		at = r.Timestamp
		if !j.committed || r.Offset < stable { // else its transaction may still abort
			t.remember(j, at)
		}
	}
	if at < 0 {
		return 0, errNoTime
	}
	return at, nil
}

func (t *jobTimes) remember(j job, at int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.known == nil || len(t.known) >= maxTimes {
		t.known = map[job]int64{}
	}
	t.known[j] = at
}

// search returns the offset and the timestamp of a job. A record of an open transaction counts, as it does in the lag.
func (j job) search(replica share.Partition) (found record.Record, err error) {
	for n := range maxReads + 1 {
		read := replica.Read
		if j.committed && j.from < replica.LastStable() {
			read = replica.ReadCommitted
		}
		res, err := read(j.from, max(1, min(n, 1)*skipBytes))
		if err != nil {
			return found, err
		}
		if len(res.Data) == 0 {
			err = errNoJob
		}
		for b, void := range res.All() {
			if !void && err == nil {
				err = b.ForEach(func(r record.Record) error {
					if r.Offset < j.from {
						return nil
					}
					found.Offset, found.Timestamp = r.Offset, r.Timestamp
					header, _ := r.DeliverAt() // a bad one does not count
					if due := j.policy.Due(r.Timestamp, header); due > 0 {
						found.Timestamp = max(due, r.Timestamp)
					}
					return errFound
				})
			}
			j.from = b.NextOffset()
		}
		bytepool.Put(res.Buffer)
		if errors.Is(err, errFound) {
			return found, nil
		}
		if err != nil {
			return found, err
		}
	}
	return found, errAborted
}
