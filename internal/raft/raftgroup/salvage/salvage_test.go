package salvage

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var errCorrupt = errors.New("this entry is corrupt")

// words is a state machine that keeps the entries. It refuses "corrupt".
type words struct{ all []string }

func openWords(_ vfs.FS, _ string, blob []byte, _ []raftgroup.CaptureFile) (raftgroup.StateMachine, error) {
	return &words{all: strings.Fields(string(blob))}, nil
}

func (w *words) Apply(es []raftgroup.Entry) ([]raftgroup.Result, error) {
	if slices.ContainsFunc(es, func(e raftgroup.Entry) bool { return string(e.Data) == "corrupt" }) {
		return nil, errCorrupt
	}
	for _, e := range es {
		w.all = append(w.all, string(e.Data))
	}
	return make([]raftgroup.Result, len(es)), nil
}

func (w *words) Capture() (raftgroup.Capture, error) { return capture(strings.Join(w.all, " ")), nil }
func (w *words) Install(string, []byte) error        { return nil }
func (w *words) Close() error                        { return nil }

type capture string

func (c capture) WriteTo(w io.Writer) (int64, error) {
	n, err := io.WriteString(w, string(c))
	return int64(n), err
}
func (c capture) Sync() error                    { return nil }
func (c capture) Files() []raftgroup.CaptureFile { return nil }
func (c capture) Published()                     {}
func (c capture) Release()                       {}

// TestSalvageStopsAtCorruption: the entries before one that cannot be applied are kept, and Cut names it.
func TestSalvageStopsAtCorruption(t *testing.T) {
	fs, dirID := vfs.NewCrashableMem(), ident.DirectoryID{1}
	must(t, vfs.MkdirAllSync(fs, "/data/replicas"))
	log, err := raftlog.Open(raftlog.Options{FS: fs, Dir: "/data/raftlog", DirectoryID: dirID, Create: true})
	must(t, err)
	spec := raftgroup.Spec{
		Group: 5, Replica: 11, Name: "orders-0", Key: "aa-0", Topic: "orders", CreatedAt: 7,
		Members: []raftgroup.Member{{Replica: 11, Node: 1, DirectoryID: dirID}},
	}
	c, err := spec.Creation()
	must(t, err)
	must(t, log.Create([]raftlog.Creation{c}))
	done := make(chan error, 1)
	app := raftlog.Append{
		Replica: 11, HardState: raftlog.HardState{Term: 3, Commit: 5}, Done: func(err error) { done <- err },
	}
	for i, data := range []string{"", "a", "b", "corrupt", "c"} {
		app.Entries = append(app.Entries, raftlog.Entry{Index: ident.Index(2 + i), Term: 3, Data: []byte(data)})
	}
	log.Append(&app)
	must(t, <-done)

	all := Survey(fs, "/data/replicas", log)
	if len(all) != 1 || all[0].Err != nil {
		t.Fatalf("found %+v", all)
	}
	if all[0].Last != 6 || all[0].Commit != 5 || all[0].Empty() {
		t.Fatalf("found %+v", all[0])
	}
	to := spec
	to.Replica, to.Members = 99, nil
	o := LoadOptions{FS: fs, Dir: raftgroup.ReplicaDir("/new/replicas", to), Open: openWords}
	l, err := all[0].Load(o)
	must(t, err)
	if l.Index != 4 || !errors.Is(l.Cut, errCorrupt) {
		t.Fatalf("kept up to %d: %v", l.Index, l.Cut)
	}
	if got := l.SM.(*words).all; !slices.Equal(got, []string{"a", "b"}) {
		t.Fatalf("applied %q", got)
	}
	if index, term := l.Point(); index != 5 || term != 3+Terms {
		t.Fatalf("the new group begins at (%d,%d)", index, term)
	}
	_, err = l.Save(SaveOptions{To: to, Node: 1, DirectoryID: ident.DirectoryID{2}})
	must(t, err)
	must(t, errors.Join(l.Close(), log.Close()))

	// Without the raftlog, the checkpoint that Save wrote is all there is.
	files, err := SurveyFiles(fs, "/new/replicas")
	must(t, err)
	if len(files) != 1 || files[0].Err != nil {
		t.Fatalf("found %+v", files)
	}
	if files[0].From != 5 || files[0].Last != 5 || files[0].Spec.Group != 5 {
		t.Fatalf("found %+v", files[0])
	}
}
