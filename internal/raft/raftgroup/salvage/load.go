package salvage

import (
	"cmp"
	"errors"
	"fmt"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

// generation is the generation of a salvaged replica. It is not the first: that one may lack its checkpoint.
const generation = checkpoint.FirstGeneration + 1

// Dir is the directory of a replica's salvaged state. base is the replica's directory.
func Dir(base string) string { return checkpoint.GenDir(base, generation) }

// LoadOptions configure where a state is loaded.
type LoadOptions struct {
	FS vfs.FS
	// Dir is the new replica's directory (raftgroup.ReplicaDir): absent, or empty.
	Dir string
	// Bring puts the first size bytes of the file from durably at to. If open is set, the state machine
	// will append to the file, so it must be a copy and not a hard link.
	Bring func(from, to string, size int64, open bool) error
	Open  raftgroup.OpenFunc
	// Rebuild, if set, is called for a file that an entry needs and the disk lacks. It reports whether it has made it.
	Rebuild func(*raftgroup.MissingFile) (bool, error)
	// Step, if set, is called before entries are applied. Each entry behind Remains.Commit then has a call of its own.
	// An error ends the load.
	Step func(*Loaded) error
}

// Loaded is the state of a group, with the entries of one replica's log applied.
type Loaded struct {
	SM raftgroup.StateMachine
	// Index and Term are of the last entry applied.
	Index ident.Index
	Term  ident.Term
	// Replica is the one it was loaded from, 0 if none.
	Replica ident.ReplicaID
	// Generation is the highest that an applied membership change carried.
	Generation uint64
	// Cut is why the entries behind Index were left out, nil if there are none.
	Cut error
	// Skipped counts the entries that had no effect because their file is not on this disk. They replace files by a
	// compacted one, and no record depends on them.
	Skipped int

	group      ident.RaftGroupID
	highest    ident.Term // that is known of the group
	dir        string
	fs         vfs.FS
	membership raftgroup.Membership
	closed     bool
	// bring brings a prepared file of the old replica. It returns false if there is none that is intact.
	bring func(*raftgroup.MissingFile) (bool, error)
}

// Fresh returns an empty state, for a group of which at most a term is known.
func Fresh(group ident.RaftGroupID, term ident.Term, o LoadOptions) (*Loaded, error) {
	l := &Loaded{group: group, highest: term, fs: o.FS, dir: Dir(o.Dir), membership: raftgroup.Founders(nil)}
	return l, l.open(o.Open, nil, checkpoint.Checkpoint{})
}

// LoadStaged opens a state that lies complete, with its checkpoint, in the replica's Dir. term is the
// highest known of the group.
func LoadStaged(term ident.Term, o LoadOptions) (*Loaded, error) {
	dir := Dir(o.Dir)
	ck, blob, err := checkpoint.Read(o.FS, dir)
	if err != nil {
		return nil, err
	}
	ms, err := raftgroup.CheckpointMembership(ck)
	if err != nil {
		return nil, err
	}
	l := &Loaded{
		Index: ck.Point.Index, Term: ck.Point.Term, Generation: ms.Generation(),
		group: ck.Group, highest: max(term, ck.Point.Term), fs: o.FS, dir: dir, membership: ms,
	}
	return l, l.open(o.Open, blob, ck)
}

// Load brings the checkpoint's files into o.Dir and applies the log's entries behind them. It stops at an
// entry that cannot be read or applied: see Cut. If the replica was incomplete, the state may have missing files. The
// caller must drop them before Save.
func (m *Remains) Load(o LoadOptions) (*Loaded, error) {
	if m.Err != nil {
		return nil, m.Err
	}
	l := &Loaded{
		Index: m.From, Term: m.fromTerm, Generation: m.membership.Generation(), Replica: m.Spec.Replica,
		group: m.Spec.Group, highest: m.Term, fs: o.FS, dir: Dir(o.Dir), membership: m.membership,
	}
	ck, blob, err := m.readState()
	if err != nil {
		return nil, err
	}
	if err := vfs.MkdirAllSync(o.FS, l.dir); err != nil {
		return nil, err
	}
	missing, err := m.bringFiles(ck.Files, l.dir, o)
	if err != nil {
		return nil, err
	}
	if err := l.openWithout(missing, o.Open, blob, ck); err != nil {
		return nil, err
	}
	l.bring = func(f *raftgroup.MissingFile) (bool, error) {
		if found, err := m.bringPrepared(f.File, o); found || err != nil || o.Rebuild == nil {
			return found, err
		}
		return o.Rebuild(f)
	}
	if err := m.replay(l, o.Step); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// readState returns the state to which the log is applied. It is empty if the replica has none.
func (m *Remains) readState() (checkpoint.Checkpoint, []byte, error) {
	switch {
	case m.inline != nil:
		return m.inline.Checkpoint, m.inline.Blob, nil
	case m.hasCheckpoint:
		return checkpoint.Read(m.fs, cmp.Or(m.beforeGap, m.dir))
	}
	return checkpoint.Checkpoint{}, nil, nil
}

func (l *Loaded) open(open raftgroup.OpenFunc, blob []byte, ck checkpoint.Checkpoint) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("open state in %s: %v", l.dir, p)
		}
	}()
	if err := vfs.MkdirAllSync(l.fs, l.dir); err != nil {
		return err
	}
	l.SM, err = open(l.fs, l.dir, blob, raftgroup.CheckpointFiles(ck))
	return err
}

// readBytes is how much of the log is read and applied at once.
const readBytes = 4 << 20

// replay applies the log's entries. It returns an error only if the new directory cannot take them, or step fails.
func (m *Remains) replay(l *Loaded, step func(*Loaded) error) error {
	if m.view == nil {
		return nil
	}
	last := m.view.LastIndex()
	for l.Index < last && l.Cut == nil {
		if first := m.view.FirstIndex(); first > l.Index+1 {
			l.Cut = fmt.Errorf("%w: entries %d to %d are missing", raftgroup.ErrCorrupt, l.Index+1, first-1)
			return nil
		}

		to := last
		if step != nil {
			if err := step(l); err != nil {
				return err
			}
			to = min(last, max(m.Commit, l.Index+1))
		}

		es, err := m.view.Entries(l.Index+1, to+1, readBytes)
		if _, isLost := errors.AsType[*raftlog.LostError](err); err == nil || (isLost && len(es) > 0) {
			err = m.checkUnchanged(l) // the next read begins with a lost entry
		}
		if err != nil {
			l.Cut = err
			return nil
		}
		if err := l.apply(es); err != nil {
			return err
		}
	}
	return nil
}

// checkUnchanged fails if a leader has replaced the last applied entry, which happens in a log that is in use. The next
// entries would then belong to another history.
func (m *Remains) checkUnchanged(l *Loaded) error {
	if l.Index <= m.Commit {
		return nil
	}
	term, err := m.view.Term(l.Index)
	if err == nil && term != l.Term {
		return fmt.Errorf("entry %d was replaced", l.Index)
	}
	return err
}

func (l *Loaded) apply(es []raftlog.Entry) error {
	for len(es) > 0 && l.Cut == nil {
		n := l.nextRun(es)
		if n == 0 {
			l.applyMembership(&es[0])
			es = es[1:]
			continue
		}
		if err := l.applyRun(es[:n]); err != nil {
			return err
		}
		es = es[n:]
	}
	return nil
}

// nextRun returns the number of entries that the state machine may get in one call; 0: a membership change is next.
func (l *Loaded) nextRun(es []raftlog.Entry) int {
	for n := range es {
		if raftgroup.IsMembershipChange(&es[n]) || (n > 0 && (l.alone(&es[n-1]) || l.alone(&es[n]))) {
			return n
		}
	}
	return len(es)
}

// alone reports whether the state machine wants an entry in a call of its own.
func (l *Loaded) alone(e *raftlog.Entry) bool {
	sm, ok := l.SM.(raftgroup.Separator)
	return ok && len(e.Data) > 0 && sm.Alone(e.Data)
}

// applyRun applies normal entries. If they fail together it applies them one by one, so that the good ones
// before a bad one are kept. It returns an error only for a full disk, which is not the entries' fault.
func (l *Loaded) applyRun(es []raftlog.Entry) error {
	run := make([]raftgroup.Entry, 0, len(es))
	for i := range es {
		if e := &es[i]; len(e.Data) > 0 {
			run = append(run, raftgroup.Entry{Index: e.Index, Term: e.Term, Data: e.Data})
		}
	}
	err := l.applyToState(run)
	if missing := (*raftgroup.MissingFile)(nil); len(es) == 1 && errors.As(err, &missing) {
		found, berr := l.bring(missing)
		switch {
		case berr != nil:
			return berr
		case found:
			err = l.applyToState(run)
		default:
			l.Skipped++
			err = nil
		}
	}
	if err != nil && !vfs.IsNoSpace(err) && len(es) > 1 {
		for i := range es {
			if err := l.applyRun(es[i : i+1]); err != nil || l.Cut != nil {
				return err
			}
		}
		return nil
	}
	switch {
	case vfs.IsNoSpace(err):
		return err
	case err != nil:
		l.Cut = fmt.Errorf("apply entry %d: %w", es[0].Index, err)
		return nil
	}
	l.Index, l.Term = es[len(es)-1].Index, es[len(es)-1].Term
	return nil
}

// applyToState has the state machine apply run. A panic there is an error of the entries.
func (l *Loaded) applyToState(run []raftgroup.Entry) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%v", p)
		}
	}()
	if len(run) == 0 {
		return nil
	}
	_, err = l.SM.Apply(run)
	return err
}

// applyMembership follows a membership change. Only its generation matters to the new group.
func (l *Loaded) applyMembership(e *raftlog.Entry) {
	next, err := l.membership.Apply(e)
	if err != nil {
		l.Cut = fmt.Errorf("membership change at index %d: %w", e.Index, err)
		return
	}
	l.membership, l.Generation = next, next.Generation()
	l.Index, l.Term = e.Index, e.Term
}

// Close closes the state machine. It may be called again.
func (l *Loaded) Close() error {
	if l.closed || l.SM == nil {
		return nil
	}
	l.closed = true
	return l.SM.Close()
}
