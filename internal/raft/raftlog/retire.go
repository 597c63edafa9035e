package raftlog

import (
	"errors"
	"slices"
	"time"

	"chronik/internal/base/invariant"
)

// A file with corruption, without parity or from before a purge is retired: its live records are relocated, and it is
// removed.
// Nothing is repaired in place, so each step is an ordinary relocation, and a crash loses nothing (rule X6).

// retirePause is the time after which a postponed retirement goes on.
const retirePause = 10 * time.Second

// errTorn is the flaw of a file whose last stripe is incomplete. It is no sign of a bad disk.
var errTorn = errors.New("the last write is torn")

// noteFlaw has the file retired. Any goroutine may call it.
func (f *logFile) noteFlaw(err error) { f.flaw.CompareAndSwap(nil, &err) }

func (w *writer) mustRetire(f *logFile) bool {
	return f.flaw.Load() != nil || f.number < w.purgedBelow || (w.parity && !f.hasStripes())
}

// UseParity lets the log write files of version 4, and retire all others. Until then, new files have parity only if the
// newest one has.
func (l *Log) UseParity() {
	l.wantsParity.Store(true)
	l.wakeUp()
}

// reportFlaws reports each corrupt file once.
func (l *Log) reportFlaws() {
	for _, f := range l.w.files {
		if flaw := f.flaw.Load(); flaw != nil && !f.reported && !errors.Is(*flaw, errTorn) {
			f.reported = true
			l.reportFlaw(*flaw)
		}
	}
}

func (l *Log) reportFlaw(flaw error) {
	l.log.Error("found corruption in a file of the raftlog, which is written again", "err", flaw)
	if l.opts.OnCorruption != nil {
		l.opts.OnCorruption(flaw)
	}
}

// retire takes the next step. Files are freed from the old end, so all those before such a file go, too. It waits for
// UseParity, so that commands which only read the log of a stopped node do not rewrite it.
func (l *Log) retire() {
	w := &l.w
	if !l.wantsParity.Load() || (w.parity && !slices.ContainsFunc(w.files, w.mustRetire)) {
		return
	}
	if l.opts.Crowded() || w.savesSpace() {
		return
	}

	w.parity = true
	if w.mustRetire(w.files[len(w.files)-1]) {
		l.roll(0)
		if w.err == nil {
			l.freeOldest()
		}
	}
	if slices.ContainsFunc(w.files, w.mustRetire) {
		w.moveOldestEarly()
	}
}

// moveOldestEarly begins a move whose space the log does not need yet, unless one is under way or postponed.
func (w *writer) moveOldestEarly() {
	if w.move == nil && w.files[0].number != w.moved && !time.Now().Before(w.retiresAfter) {
		w.moveOldest()
		w.move.mayWait = true
	}
}

func (w *writer) moveOldest() {
	oldest := w.files[0]
	oldest.retryBadBlocks()
	w.moved, w.move = oldest.number, &move{file: oldest, queue: owners(oldest)}
}

// relocateAll frees all files that are chosen, while the log takes no records. The last file is not among them.
func (l *Log) relocateAll(chosen func(*logFile) bool) {
	w := &l.w
	for w.err == nil && slices.ContainsFunc(w.files, chosen) {
		if w.move == nil {
			oldest := w.files[0]
			invariant.Check(oldest.number != w.moved, "raftlog: %s has live records after its relocation", oldest.path)
			w.moveOldest()
		}
		l.encodeMove(false)
		l.flush()
		if w.move == nil && w.err == nil {
			l.freeOldest()
		}
	}
}

// finishRemoved saves the records that only the handles of removed files still have.
func (l *Log) finishRemoved() {
	isRemoved := func(f *logFile) bool { return f.isRemoved }
	if slices.ContainsFunc(l.w.files, isRemoved) {
		l.roll(0)
		l.relocateAll(isRemoved)
	}
}
