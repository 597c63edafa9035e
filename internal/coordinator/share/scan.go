package share

import (
	"errors"

	"chronik/internal/base/bytepool"
	"chronik/internal/coordinator/share/sharestate"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// The limits of rule Q18.
const (
	// maxScheduleBytes is the memory for all schedules of a node. One of them grows only while it is smaller than the
	// free rest. So it gets at most half, and leaves room for others.
	maxScheduleBytes = 128 << 20
	// fewJobs is the number of jobs that a schedule may always have.
	fewJobs = 256

	// A node runs maxScans scans at a time. Each reads scanBytes or one batch, and takes up to scanRecords of it.
	maxScans, scanBytes, scanRecords = 4, 256 << 10, 1 << 15
)

// scan is one read of the log for a schedule.
type scan struct {
	rules
	version uint64
	from    int64
	limit   int // of records

	// The result: the records up to end. Those below inherited were written under earlier leaders.
	records        []sharestate.Record
	void           []sharestate.Batch
	end, inherited int64
	outlives       int64
}

// scanRoom returns the number of records that the next scan may add.
func scanRoom(own sharestate.Size, nodeBytes int64) int {
	switch {
	case int64(own.Bytes) < maxScheduleBytes-nodeBytes:
		return scanRecords
	case own.Jobs < fewJobs:
		return fewJobs
	}
	return 0
}

// needsScan reports whether the log has records that the schedule needs. The lock is held.
func (q *queue) needsScan() bool {
	if q.scheduling.committed {
		return q.state.NeedsScan(q.replica.LastStable())
	}
	return q.state.NeedsScan(q.replica.HighWatermark())
}

// nextScan returns the next scan, or nil. The lock is held.
func (q *queue) nextScan() *scan {
	room := scanRoom(q.state.Size(), q.all.scheduleBytes.Load())
	if room == 0 || !q.needsScan() {
		q.scheduling.err = nil
		return nil
	}
	return &scan{rules: q.scheduling.rules, version: q.scheduling.version, from: q.state.ScanFrom(), limit: room}
}

// scan reads records into the schedule. It reports whether the next scan may follow at once.
func (q *queue) scan(sc *scan) bool {
	sc.records = <-q.all.scans
	defer func() { q.all.scans <- sc.records[:0] }()
	err := sc.read(q.replica, q.epoch)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.advance()
	s := &q.scheduling
	if s.version != sc.version || !q.isScheduled() {
		return true
	}
	if s.err == nil {
		s.failingSince = q.all.now()
	}
	s.err, s.outlives = err, max(s.outlives, sc.outlives)
	if sc.inherited > 0 {
		q.holdBack(sc.inherited, q.replica.LeaderSince())
	}
	q.state.Scanned(sc.records, sc.void, sc.end, s.hold)
	q.flush()
	return sc.end > sc.from
}

var errScanFull = errors.New("the scan has enough records")

// read fills in the result. After an error, that has the batches before it.
func (sc *scan) read(replica Partition, epoch int32) error {
	read := replica.Read
	if sc.committed {
		read = replica.ReadCommitted
	}
	res, err := read(sc.from, scanBytes)
	if err != nil {
		return err
	}
	defer bytepool.Put(res.Buffer)
	if len(res.Data) == 0 {
		sc.end = endOf(&res, sc.committed)
	}
	for b, void := range res.All() {
		if b.PartitionLeaderEpoch() != epoch {
			sc.inherited = b.NextOffset()
		}
		switch {
		case void:
			sc.void = append(sc.void, sharestate.Batch{First: b.BaseOffset(), End: b.NextOffset(), Void: true})
		case sc.DeliverAt:
			err = b.ForEach(sc.add)
		default:
			err = b.ForEachPlain(sc.add)
		}
		if errors.Is(err, errScanFull) {
			return nil
		}
		if err != nil {
			return err
		}
		sc.end = b.NextOffset()
	}
	return nil
}

func endOf(res *partition.ReadResult, committed bool) int64 {
	if committed {
		return res.LastStableOffset
	}
	return res.HighWatermark
}

func (sc *scan) add(r record.Record) error {
	switch {
	case r.Offset < sc.from:
		return nil
	case len(sc.records) == sc.limit:
		sc.end = r.Offset
		return errScanFull
	}
	header, _ := r.DeliverAt() // Produce refuses a bad one, so that is older than the setting, and does not count
	due := sc.Due(r.Timestamp, header)
	if sc.retentionMs > 0 && r.Timestamp >= 0 && due-r.Timestamp > sc.retentionMs {
		sc.outlives = max(sc.outlives, due)
	}
	sc.records = append(sc.records, sharestate.Record{Offset: r.Offset, Due: due, Key: sc.KeyOf(r.Key)})
	return nil
}
