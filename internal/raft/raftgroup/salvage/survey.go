package salvage

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

// Remains is a replica as found on a stopped node's disk.
type Remains struct {
	Spec raftgroup.Spec
	// Err is why Load cannot use it; nil if Load can.
	Err error
	// Corruption is the corruption that the raftlog's recovery found. Everything before it can be read.
	Corruption error
	// Unsure: the raftlog has lost writes, which may have been the replica's.
	Unsure bool
	// From is the index of the checkpoint, or where the log began if there is none.
	From ident.Index
	// First and Last are the entries in the log. Last is From at least.
	First, Last ident.Index
	// LastTerm is the term of Last, 0 if it cannot be read.
	LastTerm ident.Term
	// Commit is the highest index that this disk knows as committed, Term the highest term.
	Commit ident.Index
	Term   ident.Term
	// Members are those as of From.
	Members []raftgroup.Member

	fs            vfs.FS
	dir           string // the live generation's
	beforeGap     string // the directory of the checkpoint, if that is not dir
	fromTerm      ident.Term
	membership    raftgroup.Membership
	hasCheckpoint bool
	inline        *raftgroup.StoredState // nil: the state is not in the install record
	view          *raftlog.View          // nil: the raftlog is gone
}

// Empty reports whether the replica never received anything.
func (m *Remains) Empty() bool { return m.Err == nil && m.Last == 0 }

// Survey reads the replicas of log and their directories below dir, by replica id.
func Survey(fs vfs.FS, dir string, log *raftlog.Log) []*Remains {
	cs := log.Creations()
	out := make([]*Remains, 0, len(cs))
	for _, c := range cs {
		out = append(out, SurveyReplica(fs, dir, log, c))
	}
	return out
}

// SurveyReplica is Survey for one replica. The log may be in use, if that replica applies no more entries.
func SurveyReplica(fs vfs.FS, dir string, log *raftlog.Log, c raftlog.Creation) *Remains {
	m := &Remains{fs: fs, view: log.Replica(c.Replica)}
	for _, d := range log.Recovery().Quarantined {
		if d.Replica == c.Replica {
			m.Corruption = d.Err
		}
	}
	m.Unsure = m.view != nil && m.view.Doubt() != 0
	m.Err = m.survey(dir, c)
	return m
}

// SurveyFiles is Survey of a disk whose raftlog is gone: each replica has its newest checkpoint and
// no entries behind it. A directory's name contains only the replica's id and key, so the Spec has no more.
func SurveyFiles(fs vfs.FS, dir string) ([]*Remains, error) {
	names, err := vfs.List(fs, dir)
	if err != nil {
		return nil, err
	}
	var out []*Remains
	for _, name := range names {
		dot := strings.LastIndexByte(name, '.')
		id, err := strconv.ParseUint(name[dot+1:], 10, 64)
		if dot < 0 || err != nil || id == 0 {
			continue
		}
		key := name[:dot]
		m := &Remains{fs: fs, Spec: raftgroup.Spec{Replica: ident.ReplicaID(id), Key: key, Name: key}}
		m.Err = m.surveyFiles(path.Join(dir, name))
		out = append(out, m)
	}
	return out, nil
}

// surveyFiles uses the highest generation that is complete.
func (m *Remains) surveyFiles(base string) error {
	gens, err := checkpoint.Generations(m.fs, base)
	if err != nil {
		return err
	}
	err = fmt.Errorf("%s: %w, and its log is gone", base, checkpoint.ErrNoCheckpoint)
	for _, g := range slices.Backward(gens) {
		if g.Staging {
			continue
		}
		ck, rerr := checkpoint.ReadHeader(m.fs, g.Dir)
		if rerr != nil {
			err = rerr
			continue
		}
		if err = m.useCheckpoint(ck); err != nil {
			continue
		}
		m.Spec.Group, m.dir = ck.Group, g.Dir
		m.Members = m.membership.Members()
		m.First, m.Last, m.LastTerm = m.From+1, m.From, m.fromTerm
		m.Commit, m.Term = m.From, m.fromTerm
		return nil
	}
	return err
}

func (m *Remains) useCheckpoint(ck checkpoint.Checkpoint) (err error) {
	if m.membership, err = raftgroup.CheckpointMembership(ck); err != nil {
		return err
	}
	m.hasCheckpoint, m.From, m.fromTerm = true, ck.Point.Index, ck.Point.Term
	return nil
}

func (m *Remains) survey(dir string, c raftlog.Creation) (err error) {
	if m.Spec, err = raftgroup.SpecOf(c); err != nil {
		return err
	}
	if m.view == nil {
		return fmt.Errorf("%w: the raftlog does not know replica %d", raftgroup.ErrCorrupt, c.Replica)
	}
	m.dir = checkpoint.GenDir(raftgroup.ReplicaDir(dir, m.Spec), raftgroup.LiveGeneration(m.view))
	if err := m.surveyState(c); err != nil {
		return err
	}
	hs := m.view.HardState()
	m.Members = m.membership.Members()
	m.First, m.Last = m.view.FirstIndex(), max(m.view.LastIndex(), m.From)
	m.Commit, m.Term = max(hs.Commit, m.From), max(hs.Term, m.fromTerm, c.FirstTerm)
	m.LastTerm = m.fromTerm
	if m.Last > m.From {
		if m.LastTerm, err = m.view.Term(m.Last); err != nil {
			m.LastTerm = 0 // entries are missing: Load reports which
		}
	}
	if m.First > m.From+1 { // Load cannot reach these entries, and another replica may have them
		m.Last, m.LastTerm = m.From, m.fromTerm
	}
	return nil
}

// surveyState finds the state to which the log is applied. It reads only the header of a checkpoint.
func (m *Remains) surveyState(c raftlog.Creation) error {
	ck, err := checkpoint.ReadHeader(m.fs, m.dir)
	if errors.Is(err, checkpoint.ErrNoCheckpoint) {
		if m.inline, err = raftgroup.ReadState(m.fs, m.dir, m.view); m.inline == nil {
			m.From, m.fromTerm, m.membership = c.First, c.FirstTerm, raftgroup.Founders(m.Spec.Members)
			return err
		}
		ck = m.inline.Checkpoint
	}
	if err != nil {
		return err
	}
	if ck.Group != m.Spec.Group {
		return fmt.Errorf("%w: %s is of group %d", raftgroup.ErrCorrupt, m.dir, ck.Group)
	}
	return m.useCheckpoint(ck)
}
