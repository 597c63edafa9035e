package snapshot

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"time"

	"chronik/internal/raft/fetch"

	crand "crypto/rand"

	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
)

// Pin is a lease on one checkpoint. Until it ends, its data files stay because their owner asks Holds, and the log
// after Point.Index stays because the owner of the log asks Live.
type Pin struct {
	ID      uint64 // random: a node that knows it may read
	Group   ident.RaftGroupID
	Replica ident.ReplicaID
	To      ident.NodeID
	Point   checkpoint.Point
	Bytes   int64 // of all files, the checkpoint included
	Files   int
}

// Offer returns the offer of the pin by node self.
func (p *Pin) Offer(self ident.NodeID) Offer {
	return Offer{
		Group: p.Group, Index: p.Point.Index, Term: p.Point.Term, Bytes: p.Bytes, Files: p.Files,
		Node: self, Pin: p.ID,
	}
}

// servedPin is the Server's side of a Pin. Fields below Pin are guarded by Server.mu, except those up to done,
// which never change.
type servedPin struct {
	Pin
	dir string
	// state is the checkpoint. It is the only open file, because the next checkpoint takes its name.
	state  vfs.File
	files  []pinnedFile
	byName map[string]int
	done   chan struct{} // closed when the pin ends

	deadline time.Time
	served   int64
	budget   int64 // bytes after which reading does not renew the pin any more
	slot     bool
	wake     chan struct{} // closed when the slot is granted; nil while no request waits
	waiters  int
	asked    time.Time // last request
	inflight int
	ended    bool
	started  time.Time
	attempts int // 0: unknown
	meter    fetch.Meter

	// wanted is the number of bytes that the receiver fetches. givesVote: it backfills the others afterwards.
	wanted    int64
	givesVote bool
}

type pinnedFile struct {
	name string
	size int64
	// absent: a witness has dropped the file. A receiver that has it never asks for it.
	absent bool
}

func (p *servedPin) file(name string) *pinnedFile {
	if i, ok := p.byName[name]; ok {
		return &p.files[i]
	}
	return nil
}

// Pin pins the current checkpoint of a generation directory and all its files, for node to. The checkpoint
// may be replaced at the same time.
func (s *Server) Pin(group ident.RaftGroupID, replica ident.ReplicaID, dir string, to ident.NodeID) (*Pin, error) {
	const tries = 8
	var p *servedPin
	var at string
	var err error
	for range tries {
		// If a newer checkpoint is published just now, a file of the older one may be deleted before the pin holds it.
		// Then the next try reads the newer one.
		p, at, err = s.tryPin(Pin{Group: group, Replica: replica, To: to}, dir)
		if err == nil || !errors.Is(err, os.ErrNotExist) || errors.Is(err, checkpoint.ErrNoCheckpoint) {
			break
		}
		// The list of missing files is removed after such a checkpoint, too. So each try looks at it.
		if checkpoint.MayBeMissing(s.opt.FS, dir, at) {
			return nil, fmt.Errorf("pin Raft group %d in %s: not backfilled yet: %w", group, dir, err)
		}
	}
	if err != nil {
		err = fmt.Errorf("pin Raft group %d in %s: %w", group, dir, err)
		if isCorruption(err) {
			s.reportCorruption(replica, dir, at, err)
		}
		return nil, err
	}
	return new(p.Pin), nil
}

// tryPin pins the present checkpoint. at is the file that caused err.
func (s *Server) tryPin(pin Pin, dir string) (_ *servedPin, at string, err error) {
	ck, err := checkpoint.Open(s.opt.FS, dir)
	if err != nil {
		return nil, checkpoint.FileName, err
	}
	p := &servedPin{
		Pin: pin, dir: dir, state: ck.Handle(), done: make(chan struct{}),
		byName: make(map[string]int, 1+len(ck.Files)),
	}
	p.Point, p.Files = ck.Point, 1+len(ck.Files)
	for i, df := range slices.Concat([]checkpoint.DataFile{{Name: checkpoint.FileName, Size: ck.FileBytes}}, ck.Files) {
		p.byName[df.Name] = i
		p.files = append(p.files, pinnedFile{name: df.Name, size: df.Size})
		p.Bytes += df.Size
	}

	if ck.Group != pin.Group {
		err = fmt.Errorf("%w: checkpoint is of group %d", checkpoint.ErrCorrupt, ck.Group)
	} else {
		err = s.admit(p)
	}
	if err != nil {
		return nil, checkpoint.FileName, errors.Join(err, p.state.Close())
	}

	// The files are checked only now that the pin holds them. Nobody else knows its id yet.
	if at, err = p.checkFiles(s.opt.FS); err != nil {
		s.Unpin(p.ID)
		return nil, at, err
	}
	return p, "", nil
}

// checkFiles returns the first data file that is missing or too short. A witness may lack those that it lists.
func (p *servedPin) checkFiles(fs vfs.FS) (at string, _ error) {
	missing := map[string]bool{}
	listed, _ := checkpoint.ReadMissing(fs, p.dir) // an unreadable list excuses no file
	for _, df := range listed {
		missing[df.Name] = true
	}

	for i := 1; i < len(p.files); i++ {
		f := &p.files[i]
		switch st, err := fs.Stat(path.Join(p.dir, f.name)); {
		case errors.Is(err, os.ErrNotExist) && missing[f.name]:
			f.absent = true
		case err != nil:
			return f.name, err
		case st.Size() < f.size:
			return f.name, fmt.Errorf("%s: %w: %d bytes, its checkpoint says %d", path.Join(p.dir, f.name),
				checkpoint.ErrCorrupt, st.Size(), f.size)
		}
	}
	return "", nil
}

// Holds reports whether a pin has the data file with this path. Its owner does not delete it then.
func (s *Server) Holds(file string) bool {
	dir, name := path.Dir(file), path.Base(file)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pins {
		if p.dir == dir && p.file(name) != nil {
			return true
		}
	}
	return false
}

// admit gives p an id and a deadline. It refuses a pin above the limits.
func (s *Server) admit(p *servedPin) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return ErrClosed
	case len(s.pins) >= s.opt.MaxPins:
		return fmt.Errorf("%w: %d pins", ErrTooManyPins, len(s.pins))
	case len(s.pins) > 0 && s.files+len(p.files) > s.opt.MaxPinnedFiles:
		return fmt.Errorf("%w: %d files", ErrTooManyPins, s.files)
	}
	for p.ID == 0 || s.pins[p.ID] != nil {
		var b [8]byte
		_, _ = crand.Read(b[:]) // never fails since Go 1.24
		p.ID = binary.BigEndian.Uint64(b[:])
	}
	// Twice the state, and some retries of every chunk in flight.
	p.budget = 2*p.Bytes + 64*ChunkBytes
	p.wanted = p.Bytes
	s.pins[p.ID] = p
	s.files += len(p.files)
	s.renewLocked(p)
	return nil
}

// Unpin ends a pin. It has no effect on a pin that has ended. Raft workers call it, so it closes the checkpoint in
// the background: the last close of a removed file waits for the disk.
func (s *Server) Unpin(id uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.pins[id]; p != nil && s.endLocked(p) {
		s.wg.Go(func() { s.closeState(p) })
	}
}

// UnpinDir ends the pins of a generation that a newer one has replaced, and whose files are about to go.
func (s *Server) UnpinDir(dir string) {
	var ids []uint64
	s.mu.Lock()
	for id, p := range s.pins {
		if p.dir == dir {
			ids = append(ids, id)
		}
	}
	s.mu.Unlock()

	for _, id := range ids {
		s.Unpin(id)
	}
}

// UnpinUnused ends a pin for which no request has come yet.
func (s *Server) UnpinUnused(id uint64) {
	s.mu.Lock()
	p := s.pins[id]
	unused := p != nil && p.started.IsZero()
	s.mu.Unlock()
	if unused {
		s.Unpin(id)
	}
}

// endLocked removes p from the Server's state. It returns true if the caller must close the checkpoint. Otherwise
// the last request in flight closes it.
func (s *Server) endLocked(p *servedPin) bool {
	invariant.Check(!p.ended, "pin %016x ended twice", p.ID)
	p.ended = true
	close(p.done)
	delete(s.pins, p.ID)
	s.files -= len(p.files)
	if i := slices.Index(s.queue, p); i >= 0 {
		s.queue = slices.Delete(s.queue, i, i+1)
	}
	if p.slot {
		p.slot = false
		s.slots += fetch.SharesOf(p.wanted)
		s.grantLocked()
	}
	if len(s.pins) == 0 && s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
	return p.inflight == 0
}

func (s *Server) closeState(p *servedPin) {
	if err := p.state.Close(); err != nil { // harmless: it was only read
		s.opt.Logger.Warn("Failed to close a pinned checkpoint", "group", p.Group, "err", err)
	}
}

// renew gives the pin a full lease: its receiver is alive but cannot make progress now.
func (s *Server) renew(id uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pins[id]
	if p == nil {
		return false
	}
	s.renewLocked(p)
	return true
}

func (s *Server) renewLocked(p *servedPin) {
	p.deadline = time.Now().Add(s.opt.PinExpiry)
	if s.timer == nil && !s.closed {
		s.timer = time.AfterFunc(s.opt.PinExpiry, s.expire)
	}
}

// setTimerLocked has expire run at the next deadline.
func (s *Server) setTimerLocked() {
	var next time.Time
	for _, p := range s.pins {
		if next.IsZero() || p.deadline.Before(next) {
			next = p.deadline
		}
	}
	switch {
	case s.timer == nil:
	case next.IsZero(): // the next pin sets the timer again
		s.timer.Stop()
		s.timer = nil
	default:
		s.timer.Reset(time.Until(next))
	}
}

// credit extends the lease by the time that n bytes take at the minimum rate, at most to the full lease. So
// the lease of a slower receiver runs out in the end.
func (s *Server) credit(p *servedPin, n int) {
	s.bytesSent.Add(int64(n))
	s.worked.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	p.meter.Add(now, int64(n))
	p.served += int64(n)
	if p.served > p.budget {
		return
	}
	more := time.Duration(float64(n) / minBytesPerSecond * float64(time.Second))
	p.deadline = p.deadline.Add(min(more, s.opt.PinExpiry))
	if full := now.Add(s.opt.PinExpiry); p.deadline.After(full) {
		p.deadline = full
	}
}

// expire ends the pins whose lease is over and sets the timer for the next.
func (s *Server) expire() {
	type lapsed struct {
		p      *servedPin
		files  bool
		served int64
	}
	var over []lapsed
	s.mu.Lock()
	now := time.Now()
	for _, p := range s.pins {
		if !p.deadline.After(now) {
			over = append(over, lapsed{p: p})
		}
	}
	for i := range over {
		over[i].files, over[i].served = s.endLocked(over[i].p), over[i].p.served
	}
	s.setTimerLocked()
	s.mu.Unlock()
	for _, o := range over {
		s.pinsLapsed.Add(1)
		s.opt.Logger.Warn("Expired snapshot pin", "group", o.p.Group, "peer", o.p.To,
			"index", o.p.Point.Index, "bytes", o.served)
		if o.files {
			s.closeState(o.p)
		}
	}
}

// reach is what a request reads of a pin.
type reach uint8

const (
	anyFile reach = iota
	// onlyState is the list of files and the checkpoint, by which a receiver chooses what it omits. A small state needs
	// no slot, because the size of the transfer is not known yet.
	onlyState
)

// turn is the hold of a request on a pin.
type turn struct {
	*servedPin
	waiting bool // there is no slot, and the files are not held
}

// acquire holds the files of a pin for one request. It waits a while for the pin's slot, if the request needs
// one. nil means that there is no such pin.
func (s *Server) acquire(ctx context.Context, id uint64, reads reach) *turn {
	s.mu.Lock()
	p := s.pins[id]
	if p == nil {
		s.mu.Unlock()
		return nil
	}
	p.asked = time.Now()
	if p.started.IsZero() {
		p.started = p.asked
	}
	needsSlot := reads == anyFile || p.files[0].size > fetch.ShareBytes
	if !p.slot && needsSlot {
		s.renewLocked(p) // it cannot make progress without a slot
		if !slices.Contains(s.queue, p) {
			s.queue = append(s.queue, p)
		}
		s.grantLocked()
	}
	if p.slot || !needsSlot {
		defer s.mu.Unlock()
		return s.holdLocked(p)
	}
	if p.wake == nil {
		p.wake = make(chan struct{})
	}
	wake := p.wake
	p.waiters++
	s.mu.Unlock()

	timer := time.NewTimer(longPoll)
	defer timer.Stop()
	select {
	case <-wake:
	case <-p.done:
	case <-ctx.Done():
	case <-timer.C:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p.waiters--
	switch {
	case p.ended:
		return nil
	case p.slot:
		return s.holdLocked(p)
	}
	p.asked = time.Now()
	return &turn{servedPin: p, waiting: true}
}

func (s *Server) holdLocked(p *servedPin) *turn {
	if p.inflight >= maxInflight {
		return &turn{servedPin: p, waiting: true}
	}
	p.inflight++
	return &turn{servedPin: p}
}

// release ends the hold of a request. If the pin has ended, the last release closes its checkpoint.
func (s *Server) release(p *servedPin) {
	s.mu.Lock()
	p.inflight--
	invariant.Check(p.inflight >= 0, "pin %016x released too often", p.ID)
	p.asked = time.Now()
	last := p.ended && p.inflight == 0
	s.mu.Unlock()
	if last {
		s.closeState(p)
	}
}

// grantLocked gives free slots to the pins in the queue, in order. A pin without recent requests loses its
// place in the queue, and its slot if other pins wait.
func (s *Server) grantLocked() {
	now := time.Now()
	idle := func(p *servedPin) bool {
		return p.waiters == 0 && p.inflight == 0 && now.Sub(p.asked) >= slotIdle
	}
	s.queue = slices.DeleteFunc(s.queue, idle)
	wanted := 0
	for _, p := range s.queue {
		wanted += fetch.SharesOf(p.wanted)
	}
	if s.slots < wanted {
		for _, p := range s.pins {
			if p.slot && idle(p) {
				p.slot = false
				s.slots += fetch.SharesOf(p.wanted)
			}
		}
	}
	for len(s.queue) > 0 && s.slots >= fetch.SharesOf(s.queue[0].wanted) {
		p := s.queue[0]
		s.queue = s.queue[1:]
		p.slot = true
		s.slots -= fetch.SharesOf(p.wanted)
		if p.wake != nil {
			close(p.wake)
			p.wake = nil
		}
	}
}
