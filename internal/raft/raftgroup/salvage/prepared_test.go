package salvage

import (
	"crypto/sha256"
	"errors"
	"path"
	"slices"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

const fileName = "0-1.1.seg"

var fileBytes = []byte("the compacted segment")

// fileWords needs the prepared file for the entry "use".
type fileWords struct {
	words
	fs  vfs.FS
	dir string
}

func (*fileWords) FileOf([]byte) string { return "" }

func (w *fileWords) Alone(data []byte) bool { return string(data) == "use" }

func (w *fileWords) Apply(es []raftgroup.Entry) ([]raftgroup.Result, error) {
	for i := range es {
		if !w.Alone(es[i].Data) {
			continue
		}
		if len(es) > 1 {
			return nil, errCorrupt
		}
		if _, err := w.fs.Stat(path.Join(checkpoint.PreparedDir(path.Dir(w.dir)), fileName)); err != nil {
			return nil, &raftgroup.MissingFile{
				File: raftgroup.PreparedFile{
					Name: fileName, Size: int64(len(fileBytes)), Chunks: [][32]byte{sha256.Sum256(fileBytes)},
				},
			}
		}
	}
	return w.words.Apply(es)
}

// TestSalvageSkipsAMissingFile: an entry has no effect if its file is not on the disk, or is corrupt (rule S17).
func TestSalvageSkipsAMissingFile(t *testing.T) {
	for _, c := range []struct {
		name, file string
		bytes      []byte
		want       []string
	}{
		{"complete", fileName, fileBytes, []string{"a", "use", "b"}},
		{"not checked since a start", fileName + ".part", fileBytes, []string{"a", "use", "b"}},
		{"corrupt", fileName, []byte("The compacted segment"), []string{"a", "b"}},
		{"longer", fileName, append(slices.Clone(fileBytes), 0), []string{"a", "b"}},
		{"absent", "other", fileBytes, []string{"a", "b"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			fs, dirID := vfs.NewCrashableMem(), ident.DirectoryID{1}
			spec := raftgroup.Spec{
				Group:   5,
				Replica: 11,
				Name:    "orders-0",
				Key:     "aa-0",
				Members: []raftgroup.Member{{Replica: 11, Node: 1, DirectoryID: dirID}},
			}
			prepared := checkpoint.PreparedDir(raftgroup.ReplicaDir("/data/replicas", spec))
			must(t, vfs.MkdirAllSync(fs, prepared))
			must(t, vfs.WriteFileSync(fs, path.Join(prepared, c.file), c.bytes))
			log, err := raftlog.Open(raftlog.Options{FS: fs, Dir: "/data/raftlog", DirectoryID: dirID, Create: true})
			must(t, err)
			creation, err := spec.Creation()
			must(t, err)
			must(t, log.Create([]raftlog.Creation{creation}))
			done := make(chan error, 1)
			app := raftlog.Append{
				Replica: 11, HardState: raftlog.HardState{Term: 3, Commit: 4}, Done: func(err error) { done <- err },
			}
			for i, data := range []string{"a", "use", "b"} {
				app.Entries = append(app.Entries, raftlog.Entry{Index: ident.Index(2 + i), Term: 3, Data: []byte(data)})
			}
			log.Append(&app)
			must(t, <-done)
			l, err := Survey(fs, "/data/replicas", log)[0].Load(LoadOptions{
				FS:    fs,
				Dir:   "/new/aa-0.99",
				Bring: func(from, to string, _ int64, _ bool) error { return fs.Link(from, to) },
				Open: func(fs vfs.FS, dir string, _ []byte, _ []raftgroup.CaptureFile) (raftgroup.StateMachine, error) {
					return &fileWords{fs: fs, dir: dir}, nil
				},
			})
			must(t, err)
			if got := l.SM.(*fileWords).all; !slices.Equal(got, c.want) || l.Cut != nil || l.Index != 4 ||
				l.Skipped != 3-len(c.want) {
				t.Errorf("applied %q up to %d, %d skipped, cut %v", got, l.Index, l.Skipped, l.Cut)
			}
			must(t, errors.Join(l.Close(), log.Close()))
		})
	}
}
