package power

import (
	"bytes"
	"math/rand/v2"
	"slices"
)

// drive is the model of a drive with a volatile write cache.
type drive struct {
	// data is what a read returns. It includes the cached writes.
	data []byte
	// sector is the size of the units that a cut does not tear.
	sector int
	// cached has the writes since the last flush, and late those since the cut. The oldest is the first.
	cached, late []write
	off          bool
	// sectors has those that were made unreadable, by position.
	sectors map[int]*Sector
}

// Sector is one that was made unreadable.
type Sector struct {
	// Cured: it was written since.
	Cured       bool
	FailedReads int
}

// smallestSector is the size of a Sector.
const smallestSector = 512

func (d *drive) spoil(at int) {
	if d.sectors == nil {
		d.sectors = map[int]*Sector{}
	}
	d.sectors[at] = &Sector{}
}

// read returns false if b has an unreadable sector.
func (d *drive) read(b []byte, at int) bool {
	ok := true
	for bad, s := range d.sectors {
		if !s.Cured && bad < at+len(b) && at < bad+smallestSector {
			s.FailedReads++
			ok = false
		}
	}
	if ok {
		copy(b, d.data[at:])
	}
	return ok
}

// write has the bytes that a write has replaced.
type write struct {
	at  int
	old []byte
}

// Losses counts the cached writes by what cuts have done to them.
type Losses struct{ Kept, Torn, Dropped int }

func (d *drive) write(b []byte, at int) {
	for bad, s := range d.sectors {
		s.Cured = s.Cured || (!d.off && at <= bad && bad+smallestSector <= at+len(b))
	}

	place := d.data[at : at+len(b)]
	if len(d.cached) == 0 && bytes.Equal(place, b) {
		return // so the zeros of mkfs take no memory
	}

	w := write{at, bytes.Clone(place)}
	copy(place, b)
	if d.off {
		d.late = append(d.late, w)
	} else {
		d.cached = append(d.cached, w)
	}
}

func (d *drive) cachedBytes() (n int) {
	for _, w := range d.cached {
		n += len(w.old)
	}
	return n
}

func (d *drive) flush() {
	if !d.off {
		d.cached = nil
	}
}

// cut ends the power. The drive still seems to work, so that its file system can be unmounted without errors.
func (d *drive) cut() { d.off = true }

// powerOn leaves each sector with its flushed content, or with that of any one cached write.
func (d *drive) powerOn(rng *rand.Rand, losses *Losses) {
	for _, w := range slices.Backward(d.late) {
		copy(d.data[w.at:], w.old)
	}

	dropsAll := rng.IntN(4) == 0
	settled := map[int]bool{} // the sectors in which a newer write has survived
	for _, w := range slices.Backward(d.cached) {
		end := w.at + len(w.old)
		first := w.at / d.sector
		survives := make([]bool, (end-1)/d.sector-first+1)
		if !dropsAll {
			chooseSurvivors(rng, survives)
		}
		losses.count(survives)

		for i, kept := range survives {
			if n := first + i; kept {
				settled[n] = true
			} else if !settled[n] {
				from, to := max(w.at, n*d.sector), min(end, (n+1)*d.sector)
				copy(d.data[from:to], w.old[from-w.at:])
			}
		}
	}
	d.cached, d.late, d.off = nil, nil, false
}

// chooseSurvivors marks the sectors of one write that have reached the medium.
func chooseSurvivors(rng *rand.Rand, survives []bool) {
	at := rng.IntN(len(survives))
	shapes := []func(i int) bool{
		func(int) bool { return false },
		func(int) bool { return true },
		func(i int) bool { return i < at },
		func(i int) bool { return i >= at },
		func(i int) bool { return i != at },
		func(int) bool { return rng.IntN(2) == 0 },
	}
	shape := shapes[rng.IntN(len(shapes))]
	for i := range survives {
		survives[i] = shape(i)
	}
}

func (l *Losses) count(survives []bool) {
	switch {
	case !slices.Contains(survives, false):
		l.Kept++
	case slices.Contains(survives, true):
		l.Torn++
	default:
		l.Dropped++
	}
}
