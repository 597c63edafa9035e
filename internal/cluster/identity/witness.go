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

// Witness remembers the newest state of each data directory. It is safe for concurrent use.
type Witness struct {
	mu   sync.Mutex
	seen map[ident.DirectoryID]Sighting
}

// maxSightings bounds a decoded Witness.
const maxSightings = 4096

// NewWitness returns a Witness without sightings.
func NewWitness() *Witness { return &Witness{seen: map[ident.DirectoryID]Sighting{}} }

// Greeted records a data directory's Hello. If the data directory is older than its Sighting, it changes nothing and
// returns the reason.
func (w *Witness) Greeted(h Hello) (behind string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.seen[h.DirectoryID]
	if why := s.Behind(h.Boot, h.Run, h.LSN); why != "" {
		return why
	}
	w.seen[h.DirectoryID] = Sighting{DirectoryID: h.DirectoryID, Boot: h.Boot, Run: h.Run, LSN: max(h.LSN, s.LSN)}
	return ""
}

// Saw records a newer durable LSN of a data directory.
func (w *Witness) Saw(dirID ident.DirectoryID, lsn uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s, ok := w.seen[dirID]; ok && lsn > s.LSN {
		s.LSN = lsn
		w.seen[dirID] = s
	}
}

// Forget removes the data directories for which keep returns false: those that were replaced.
func (w *Witness) Forget(keep func(ident.DirectoryID) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	maps.DeleteFunc(w.seen, func(id ident.DirectoryID, _ Sighting) bool { return !keep(id) })
}

// Sightings returns all sightings, by directory id.
func (w *Witness) Sightings() []Sighting {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := slices.AppendSeq(make([]Sighting, 0, len(w.seen)), maps.Values(w.seen))
	slices.SortFunc(out, func(a, b Sighting) int { return slices.Compare(a.DirectoryID[:], b.DirectoryID[:]) })
	return out
}

// Encode returns all sightings for Decode.
func (w *Witness) Encode() []byte {
	b, err := json.Marshal(w.Sightings())
	if err != nil {
		panic(err) // plain structs
	}
	return b
}

// Decode replaces all sightings by the result of an Encode.
func (w *Witness) Decode(b []byte) error {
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
	for _, s := range all {
		w.seen[s.DirectoryID] = s
	}
	return nil
}
