package segment

import (
	"errors"
	"time"

	"chronik/internal/storage/record"
)

// Loan has bytes of a remote segment that stay in the memory of its Store. It is to a remote segment what an Extent is
// to a file. Nobody may change the bytes.
type Loan struct {
	Data []byte
	// Checks belongs to the memory in which Data lies. Bytes that the Store fetches again get a new one.
	Checks *Checks
	// Release must be called once, after the last use of Data.
	Release func()
}

// Checks remembers which batches in a piece of memory were checked a moment ago. The zero value has none.
type Checks struct{ runs checkedRuns }

// borrow returns the batches that readBatches would return, without a copy. It returns none if they must be copied.
func (f remoteFile) borrow(s *segment, p *published, index []entry, q Query) (Batches, error) {
	e, n := rangeOf(p, index, q)
	if n < leastExtent {
		return Batches{}, nil
	}
	loan, err := f.store.Lend(f.info, e.pos, n)
	if err != nil {
		return Batches{}, storeError(err)
	}
	if loan == nil {
		return Batches{}, nil
	}
	r, err := findSpan(s, p, e, loan.Data, q.From, q.MaxBytes, q.Limit)
	if err == nil && !r.hidden && r.end <= len(loan.Data) {
		data := loan.Data[r.start:r.end:r.end]
		if err = loan.Checks.confirm(s, e.pos+int64(r.start), data, q.Check); err == nil {
			return Batches{Data: data, Loan: loan, Next: r.next}, nil
		}
	}
	loan.Release()
	if errors.Is(err, errEmptyBatch) || IsCorruption(err) { // a copy has the batches before the corruption
		err = nil
	}
	return Batches{}, err
}

// confirm checks the batches in b that were not checked a moment ago. b lies at pos of the segment.
func (c *Checks) confirm(s *segment, pos int64, b []byte, check func(record.Batch) error) error {
	now, end := time.Now(), pos+int64(len(b))
	from, changes := c.runs.end(boundary{pos: pos}, time.Time{}, now)
	for at := from.pos; at < end; {
		h, n, err := record.ParseBatch(b[at-pos:])
		if err != nil {
			return corrupt(s.where(), at, err)
		}
		if h.NumRecords() == 0 {
			return errEmptyBatch
		}
		if err := check(h); err != nil {
			return err
		}
		at += int64(n)
	}
	if from.pos < end {
		c.runs.add(checkedRun{from, boundary{pos: end}, now}, changes)
	}
	return nil
}
