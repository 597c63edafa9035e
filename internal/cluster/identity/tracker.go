package identity

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
)

// Sighting is the newest state that a node has seen of a data directory.
type Sighting struct {
	DirectoryID ident.DirectoryID `json:"store"`
	// Boot is the highest boot counter, Run the run id that came with it.
	Boot uint64 `json:"boot"`
	Run  uint64 `json:"run"`
	// LSN is the highest LSN that the data directory reported as durable.
	LSN uint64 `json:"lsn"`
	// Opened is the LSN at which the run began, or 0 if that is unknown. Releases up to 0.9 keep neither it nor Earlier.
	Opened uint64 `json:"opened,omitempty"`
	// Earlier has the last runs that the node saw before, the oldest first.
	Earlier []Run `json:"earlier,omitempty"`
}

// Run is one start of a data directory. Its fields are those of a Sighting.
type Run struct {
	Boot   uint64 `json:"boot"`
	Run    uint64 `json:"run"`
	LSN    uint64 `json:"lsn"`
	Opened uint64 `json:"opened,omitempty"`
}

// maxRuns bounds the runs of a Sighting. A Hello must have room for those of a thousand data directories.
const maxRuns = 8

// runs returns the last runs in a new slice.
func (s Sighting) runs(most int) []Run {
	if s.Run == 0 {
		return nil
	}
	earlier := s.Earlier[max(0, len(s.Earlier)+1-most):]
	return append(slices.Clip(earlier), Run{s.Boot, s.Run, s.LSN, s.Opened})
}

// excludes reports whether no data directory can have had both runs, unless it was put back to an older state.
func (r Run) excludes(o Run) bool {
	if r.Boot > o.Boot {
		r, o = o, r
	}
	if r.Boot == o.Boot {
		return r.Run != o.Run
	}
	return o.Opened != 0 && o.Opened < r.LSN
}

// Behind returns why a data directory with this boot, run and LSN at its opening is older than the Sighting, "" if it
// is not. Such a data directory is a restored copy, or a second process on a copy (correctness rule 18).
func (s Sighting) Behind(boot, run, lsn uint64) string {
	switch {
	case s.Run != 0 && run == s.Run:
		return "" // the process of the Sighting
	case boot < s.Boot:
		return fmt.Sprintf("boot %d, seen %d", boot, s.Boot)
	case boot == s.Boot && s.Run != 0:
		return fmt.Sprintf("boot %d was seen in another run", boot)
	case lsn < s.LSN:
		return fmt.Sprintf("durable LSN %d, seen %d", lsn, s.LSN)
	}
	return ""
}

// Tracker remembers the newest state of each data directory. It is safe for concurrent use.
type Tracker struct {
	mu   sync.Mutex
	seen map[ident.DirectoryID]Sighting
	// before has the Sighting from before a run that has not been connected in both directions. Such a run has
	// acknowledged nothing, and may be that of a copy. So it is stored, but is no evidence until a restart (rule C2).
	before map[ident.DirectoryID]Sighting
}

// maxSightings bounds a decoded Tracker.
const maxSightings = 4096

// NewTracker returns a Tracker without sightings.
func NewTracker() *Tracker {
	return &Tracker{seen: map[ident.DirectoryID]Sighting{}, before: map[ident.DirectoryID]Sighting{}}
}

// confirmed returns the Sighting that counts as evidence.
func (w *Tracker) confirmed(dirID ident.DirectoryID) Sighting {
	if s, ok := w.before[dirID]; ok {
		return s
	}
	return w.seen[dirID]
}

// Confirm records that a run is connected in both directions.
func (w *Tracker) Confirm(dirID ident.DirectoryID, run uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen[dirID].Run == run {
		delete(w.before, dirID)
	}
}

// Evidence is Sightings without the runs that were not confirmed.
func (w *Tracker) Evidence() []Sighting {
	all := w.Sightings()
	w.mu.Lock()
	defer w.mu.Unlock()
	for i, s := range all {
		all[i] = w.confirmed(s.DirectoryID)
	}
	return slices.DeleteFunc(all, func(s Sighting) bool { return s.DirectoryID.IsZero() })
}

// Behind returns why the sender of a Hello is older than its Sighting, or "".
func (w *Tracker) Behind(h Hello) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.confirmed(h.DirectoryID).Behind(h.Boot, h.Run, h.LSN)
}

// Greeted records a data directory's Hello. If the data directory is older than its Sighting, it changes nothing and
// returns the reason.
func (w *Tracker) Greeted(h Hello) (behind string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.confirmed(h.DirectoryID)
	if why := s.Behind(h.Boot, h.Run, h.LSN); why != "" {
		return why
	}

	if h.Run == s.Run {
		delete(w.before, h.DirectoryID)
	} else {
		w.before[h.DirectoryID] = s
		s.Earlier = s.runs(maxRuns - 1)
	}
	s.DirectoryID, s.Boot, s.Run, s.LSN, s.Opened = h.DirectoryID, h.Boot, h.Run, max(h.LSN, s.LSN), h.LSN
	w.seen[h.DirectoryID] = s
	return ""
}

// Forked reports whether another node's Sighting contradicts that of this one. Then one of them has accepted an older
// copy of the data directory. boot is the last one at which their histories part.
func (w *Tracker) Forked(theirs Sighting) (boot uint64, forked bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	others := theirs.runs(maxRuns)
	for _, own := range w.confirmed(theirs.DirectoryID).runs(maxRuns) {
		for _, other := range others {
			if own.excludes(other) {
				boot, forked = max(boot, min(own.Boot, other.Boot)), true
			}
		}
	}
	return boot, forked
}

// Saw records a newer durable LSN of a data directory.
func (w *Tracker) Saw(dirID ident.DirectoryID, lsn uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, ok := w.seen[dirID]; ok && lsn > s.LSN {
		s.LSN = lsn
		w.seen[dirID] = s
	}
}

// Forget removes the data directories for which keep returns false: those that were replaced.
func (w *Tracker) Forget(keep func(ident.DirectoryID) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	forgets := func(id ident.DirectoryID, _ Sighting) bool { return !keep(id) }
	maps.DeleteFunc(w.seen, forgets)
	maps.DeleteFunc(w.before, forgets)
}

// Sightings returns all sightings, by directory id.
func (w *Tracker) Sightings() []Sighting {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := slices.AppendSeq(make([]Sighting, 0, len(w.seen)), maps.Values(w.seen))
	slices.SortFunc(out, func(a, b Sighting) int { return slices.Compare(a.DirectoryID[:], b.DirectoryID[:]) })
	return out
}

// Encode returns all sightings for Decode.
func (w *Tracker) Encode() []byte {
	b, err := json.Marshal(w.Sightings())
	if err != nil {
		panic(err) // plain structs
	}
	return b
}

// Decode replaces all sightings by the result of an Encode.
func (w *Tracker) Decode(b []byte) error {
	var all []Sighting
	if err := codec.UnmarshalJSON(b, &all); err != nil {
		return fmt.Errorf("sightings: %w", err)
	}
	if len(all) > maxSightings {
		return fmt.Errorf("%d sightings, limit %d", len(all), maxSightings)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.seen)
	clear(w.before)
	for _, s := range all {
		w.seen[s.DirectoryID] = s
	}
	return nil
}
