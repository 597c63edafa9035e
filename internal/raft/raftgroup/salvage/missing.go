package salvage

import (
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
)

// errIncomplete refuses a new group that could never fetch its missing files.
var errIncomplete = errors.New("the state has missing files")

// bringFiles brings the files of a checkpoint into dir. It returns those that the replica has not backfilled.
func (m *Remains) bringFiles(all []checkpoint.DataFile, dir string, o LoadOptions) ([]checkpoint.DataFile, error) {
	if m.beforeGap != "" {
		return m.bringFormerFiles(all, dir, o)
	}

	// An unreadable list excuses no file, and does not harm a replica that has them all.
	listed, _ := checkpoint.ReadMissing(m.fs, m.dir)
	mayLack := map[checkpoint.DataFile]bool{}
	for _, f := range listed {
		mayLack[f] = true
	}

	var missing []checkpoint.DataFile
	for i, f := range all {
		from := path.Join(m.dir, f.Name)
		if mayLack[f] && m.lacks(from) {
			missing = append(missing, f)
		} else if err := m.bring(from, dir, f, i == len(all)-1, o); err != nil {
			return nil, err
		}
	}
	return missing, nil
}

// bring brings as much of a file as the disk has. The state machine notices if it is absent or short.
func (m *Remains) bring(from, dir string, f checkpoint.DataFile, open bool, o LoadOptions) error {
	st, err := m.fs.Stat(from)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return o.Bring(from, path.Join(dir, f.Name), min(f.Size, st.Size()), open)
}

// BeforeGap returns the last complete state of a replica that has omitted the files which it had missed (rule V13). It
// has no log. The result is nil unless that state keeps more bytes than the one behind the last missing file.
func (m *Remains) BeforeGap() *Remains {
	if m.Err != nil || !m.hasCheckpoint || m.inline != nil {
		return nil
	}
	former := &Remains{
		Spec: m.Spec, Term: m.Term, fs: m.fs, dir: m.dir, beforeGap: checkpoint.BackfillDir(path.Dir(m.dir)),
	}
	then, err := checkpoint.ReadHeader(m.fs, former.beforeGap)
	if err != nil || then.Group != m.Spec.Group || former.useCheckpoint(then) != nil {
		return nil
	}
	now, err := checkpoint.ReadHeader(m.fs, m.dir)
	if err != nil {
		return nil
	}

	behind, hasGap := m.lastBytes(now.Files)
	if before, _ := former.lastBytes(then.Files); !hasGap || before <= behind {
		return nil
	}
	former.Members = former.membership.Members()
	former.First, former.Last, former.LastTerm, former.Commit = former.From+1, former.From, former.fromTerm, former.From
	return former
}

// IsBeforeGap reports whether m is a result of BeforeGap.
func (m *Remains) IsBeforeGap() bool { return m.beforeGap != "" }

// lastBytes returns the size of the files after the last one that is not here, and whether there is such a file.
func (m *Remains) lastBytes(files []checkpoint.DataFile) (bytes int64, hasGap bool) {
	for _, f := range slices.Backward(files) {
		if m.find(f) == "" {
			return bytes, true
		}
		bytes += f.Size
	}
	return bytes, false
}

// find returns the path of a file, or "". The last file of the state before a gap is the head of a missing one.
func (m *Remains) find(f checkpoint.DataFile) string {
	if name := path.Join(m.dir, f.Name); !m.lacks(name) {
		return name
	}
	if m.beforeGap == "" {
		return ""
	}

	names, _ := m.fs.List(m.beforeGap) // the file then counts as missing
	for _, name := range names {
		if strings.HasPrefix(name, f.Name+".") && path.Ext(name) != checkpoint.PartSuffix {
			return path.Join(m.beforeGap, name)
		}
	}
	return ""
}

// bringFormerFiles is bringFiles for the state before a gap. Retention and compaction have removed some of its files.
func (m *Remains) bringFormerFiles(
	all []checkpoint.DataFile, dir string, o LoadOptions,
) (missing []checkpoint.DataFile, _ error) {
	for i, f := range all {
		if from := m.find(f); from == "" {
			missing = append(missing, f)
		} else if err := m.bring(from, dir, f, i == len(all)-1, o); err != nil {
			return nil, err
		}
	}
	return missing, nil
}

func (m *Remains) lacks(name string) bool {
	_, err := m.fs.Stat(name)
	return errors.Is(err, fs.ErrNotExist)
}

// openWithout opens a state without its missing files. Only the opening needs their list: Save takes no such state.
func (l *Loaded) openWithout(
	missing []checkpoint.DataFile, open raftgroup.OpenFunc, blob []byte, ck checkpoint.Checkpoint,
) error {
	if len(missing) == 0 {
		return l.open(open, blob, ck)
	}

	if err := checkpoint.WriteMissing(l.fs, l.dir, missing); err != nil {
		return err
	}
	if err := l.open(open, blob, ck); err != nil {
		return err
	}
	if err := vfs.RemoveIfExists(l.fs, path.Join(l.dir, checkpoint.MissingName)); err != nil {
		return errors.Join(err, l.Close())
	}
	return nil
}

func (l *Loaded) isIncomplete() bool {
	sm, ok := l.SM.(raftgroup.Backfilled)
	return ok && sm.IsIncomplete()
}
