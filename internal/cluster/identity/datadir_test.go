package identity

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"chronik/internal/base/codec"
	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/invariant"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func mustOpen(t testing.TB, fs vfs.FS, node ident.NodeID) *DataDir {
	t.Helper()
	s, err := OpenDataDir(fs, "/data", "", node)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// genesisOf returns a valid genesis of data directories, nodes 1, 2, …
func genesisOf(round uint64, dirIDs ...ident.DirectoryID) *Genesis {
	g := &Genesis{ClusterID: NewClusterID(), Proposer: dirIDs[0], Round: round}
	for i, st := range dirIDs {
		g.Members = append(g.Members,
			GenesisMember{
				Node: ident.NodeID(i + 1), DirectoryID: st, MetaReplica: ident.ReplicaID(i + 1), RaftAddr: "h:1",
			})
	}
	return g
}

func TestOpenDataDir(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := mustOpen(t, fs, 3)
	blank := s.State() == Blank && s.Blank() && s.ClusterID() == "" && s.Genesis() == nil
	if !blank || s.JoinOnly() {
		t.Errorf("new store: %+v", s.get())
	}
	if s.Boot() != 1 || s.ID().IsZero() || s.Run() == 0 {
		t.Errorf("new store: %+v", s.get())
	}
	id, run := s.ID(), s.Run()
	if _, err := OpenDataDir(fs, "/data", "", 3); !errors.Is(err, ErrInUse) {
		t.Errorf("a second process: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenDataDir(fs, "/data", "", 4); !errors.Is(err, ErrWrongNode) ||
		!strings.Contains(err.Error(), "/data") {
		t.Errorf("another node: %v", err)
	}
	s = mustOpen(t, fs, 3)
	if s.Boot() != 2 || s.ID() != id || s.Run() == run {
		t.Errorf("opened again: boot %d, store %s, run %d", s.Boot(), s.ID(), s.Run())
	}
}

// TestUnwritableDirectory checks that a lock file that cannot be written does not look like another process.
func TestUnwritableDirectory(t *testing.T) {
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, lockName), 0o700); err != nil {
		t.Fatal(err)
	}
	_, err := OpenDataDir(vfs.Default, dir, "", 1)
	if _, holdErr := Hold(vfs.Default, dir); err == nil || holdErr == nil || errors.Is(err, ErrInUse) ||
		errors.Is(holdErr, ErrInUse) {
		t.Errorf("%v, %v", err, holdErr)
	}
}

// TestDataDirectoryIsPrivate checks that only the owner can open a new data directory. An existing one keeps its mode.
func TestDataDirectoryIsPrivate(t *testing.T) {
	// A volume that is meant for any user id keeps its mode, and so does what the node has not made.
	for mode, want := range map[os.FileMode]os.FileMode{0o755: 0o700, 0o777 | os.ModeSticky: 0o777} {
		dir := t.TempDir()
		for _, name := range []string{"replicas", "replicas/a", "tls"} {
			testkit.NoErr(t, errors.Join(os.Mkdir(dir+"/"+name, 0o700), os.Chmod(dir+"/"+name, 0o755)))
		}
		testkit.NoErr(t, os.Chmod(dir, mode))
		testkit.NoErr(t, testkit.Must(OpenDataDir(vfs.Default, dir, "", 1)).Close())

		for name, want := range map[string]os.FileMode{
			"": want, "replicas": 0o700, "replicas/a": 0o700, fileName: 0o600, "tls": 0o755,
		} {
			if got := testkit.Must(os.Stat(filepath.Join(dir, name))).Mode().Perm(); got != want {
				t.Errorf("in a directory of the mode %v, %q has %v, want %v", mode, name, got, want)
			}
		}
	}
}

// Two processes on one real directory.
func TestOpenDataDirLocksRealDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "data")
	s, err := OpenDataDir(vfs.Default, dir, "", 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := OpenDataDir(vfs.Default, dir, "", 1); !errors.Is(err, ErrInUse) {
		t.Errorf("a second open: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if s, err = OpenDataDir(vfs.Default, dir, "", 1); err != nil || s.Boot() != 2 {
		t.Fatalf("after Close: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	spoil := func(name string) {
		testkit.NoErr(t, os.WriteFile(filepath.Join(dir, name), []byte("garbage\n"), 0o600))
	}
	spoil(fileName)
	restored := testkit.Must(OpenDataDir(vfs.Default, dir, "", 1))
	if restored.ID() != s.ID() || restored.Boot() != 3 || !errors.Is(restored.Corruption(), ErrCorrupt) {
		t.Errorf("from the copy: %+v, %v", restored.get(), restored.Corruption())
	}
	testkit.NoErr(t, restored.Close())

	spoil(fileName)
	spoil(fileName + copySuffix)
	if _, err := OpenDataDir(vfs.Default, dir, "", 1); !errors.Is(err, ErrCorrupt) ||
		!strings.Contains(err.Error(), fileName) {
		t.Errorf("a corrupt store.id: %v", err)
	}
}

// After a power loss, reported changes are there. An unreported change is there or not.
func TestChangesAreDurable(t *testing.T) {
	steps := []struct {
		name string
		do   func(*DataDir, *Genesis) error
		want State
	}{
		{"prepare", func(s *DataDir, g *Genesis) error { return s.Prepare(g) }, Prepared},
		{"unprepare", func(s *DataDir, _ *Genesis) error { return s.Unprepare() }, Blank},
		{"prepare again", func(s *DataDir, g *Genesis) error { return s.Prepare(g) }, Prepared},
		{"commit", func(s *DataDir, g *Genesis) error { return s.CommitTo(g.ClusterID) }, Member},
		{"founded", func(s *DataDir, _ *Genesis) error { return s.SetFounded() }, Member},
		{"renew", func(s *DataDir, _ *Genesis) error { return s.Renew() }, Blank},
		{"join", func(s *DataDir, g *Genesis) error { return s.Join(g.ClusterID) }, Member},
	}
	fs := vfs.NewCrashableMem()
	s := mustOpen(t, fs, 1)
	g := genesisOf(1, s.ID(), ident.DirectoryID{2})
	defer invariant.SetPointHook(nil)
	for _, step := range steps {
		before, during := s.get(), []*vfs.MemFS{}
		invariant.SetPointHook(func(string) { during = append(during, fs.CrashClone(vfs.CrashCloneCfg{})) })
		if err := step.do(s, g); err != nil {
			t.Fatalf("%s: %v", step.name, err)
		}
		invariant.SetPointHook(nil)
		if s.State() != step.want || len(during) != 2 {
			t.Fatalf("%s: state %s after %d points", step.name, s.State(), len(during))
		}
		for i, disk := range append(during, fs.CrashClone(vfs.CrashCloneCfg{})) {
			c, err := read(disk, "/data/"+fileName)
			if err != nil {
				t.Fatalf("%s: crash %d: %v", step.name, i, err)
			}
			want := s.get()
			if i == 0 {
				want = before
			}
			hasGenesis := c.Genesis != nil
			if hasGenesis != (want.Genesis != nil) {
				t.Errorf("%s: crash %d: a genesis on disk: %v", step.name, i, hasGenesis)
			}
			c.Genesis, want.Genesis = nil, nil
			if *c != want {
				t.Errorf("%s: crash %d: %+v on disk, want %+v", step.name, i, c, want)
			}
		}
	}
}

// No boot counter that a Hello contained is used a second time, whenever the power fails.
func TestBootIsDurable(t *testing.T) {
	fs := vfs.NewCrashableMem()
	for boot := uint64(1); boot < 5; boot++ {
		s := mustOpen(t, fs, 1)
		if s.Boot() != boot {
			t.Fatalf("boot %d, want %d", s.Boot(), boot)
		}
		fs = fs.CrashClone(vfs.CrashCloneCfg{})
	}
}

func TestPrepare(t *testing.T) {
	s := mustOpen(t, vfs.NewCrashableMem(), 2)
	s1, s2, other := ident.DirectoryID{1}, s.ID(), ident.DirectoryID{9}
	first := genesisOf(5, s1, s2)
	if err := s.Prepare(genesisOf(1, s1, other)); !errors.Is(err, ErrRefused) {
		t.Errorf("a genesis without this store: %v", err)
	}
	if err := s.Commit(); !errors.Is(err, ErrRefused) {
		t.Errorf("commit of nothing: %v", err)
	}
	for range 2 {
		if err := s.Prepare(first); err != nil || s.State() != Prepared {
			t.Fatalf("prepare: %v", err)
		}
	}
	if err := s.Prepare(genesisOf(9, other, s2)); !errors.Is(err, ErrRefused) {
		t.Errorf("a second proposer: %v", err)
	}
	if err := s.Prepare(genesisOf(5, s1, s2)); !errors.Is(err, ErrRefused) {
		t.Errorf("another genesis of the same round: %v", err)
	}
	if err := s.Join(NewClusterID()); !errors.Is(err, ErrRefused) {
		t.Errorf("a prepared store joins elsewhere: %v", err)
	}
	later := genesisOf(6, s1, s2, ident.DirectoryID{3})
	if err := s.Prepare(later); err != nil || !s.Genesis().Equal(later) {
		t.Errorf("a later round: %v", err)
	}
	if err := s.Prepare(first); !errors.Is(err, ErrRefused) {
		t.Errorf("the delayed first round: %v", err)
	}
	if err := s.CommitTo(first.ClusterID); !errors.Is(err, ErrRefused) {
		t.Errorf("commit of what is no longer held: %v", err)
	}
	if err := s.SetFounded(); !errors.Is(err, ErrRefused) {
		t.Errorf("founded before it was a member: %v", err)
	}
	for range 2 {
		if err := s.CommitTo(later.ClusterID); err != nil || s.State() != Member || s.ClusterID() != later.ClusterID {
			t.Fatalf("commit: %v", err)
		}
	}
	for name, err := range map[string]error{
		"prepare": s.Prepare(genesisOf(7, s1, s2)), "commit elsewhere": s.CommitTo(first.ClusterID),
		"join elsewhere": s.Join(NewClusterID()),
	} {
		if !errors.Is(err, ErrRefused) {
			t.Errorf("a member: %s: %v", name, err)
		}
	}
	if s.Unprepare() != nil || s.State() != Member || s.Join(later.ClusterID) != nil {
		t.Errorf("member afterwards: %+v", s.get())
	}
	if s.Founded() || s.SetFounded() != nil || !s.Founded() {
		t.Errorf("member afterwards: %+v", s.get())
	}
}

func TestRenew(t *testing.T) {
	fs := vfs.NewCrashableMem()
	s := mustOpen(t, fs, 1)
	g := genesisOf(1, s.ID())
	if err := errors.Join(s.Prepare(g), s.Commit(), s.SetFounded()); err != nil {
		t.Fatal(err)
	}
	old, run := s.ID(), s.Run()
	if err := s.Renew(); err != nil {
		t.Fatal(err)
	}
	if s.ID() == old || s.Run() == run || s.Boot() != 1 || s.ClusterID() != g.ClusterID {
		t.Errorf("renewed: %+v", s.get())
	}
	if s.State() != Blank || !s.JoinOnly() || s.Genesis() != nil || s.Founded() {
		t.Errorf("renewed: %+v", s.get())
	}
	if err := s.Prepare(genesisOf(9, s.ID())); !errors.Is(err, ErrRefused) {
		t.Errorf("a renewed store founds: %v", err)
	}
	if err := s.Join(NewClusterID()); !errors.Is(err, ErrRefused) {
		t.Errorf("a renewed store joins another cluster: %v", err)
	}
	if err := s.Join(g.ClusterID); err != nil {
		t.Error(err)
	}
}

// Peers' calls and the node's own steps change a data directory at the same time.
func TestConcurrentChanges(t *testing.T) {
	s := mustOpen(t, vfs.NewCrashableMem(), 2)
	s1 := ident.DirectoryID{1}
	var wg sync.WaitGroup
	for round := range uint64(20) {
		wg.Go(func() { _ = s.Prepare(genesisOf(round, s1, s.ID())) })
		wg.Go(func() { _ = s.Unprepare() })
		wg.Go(func() { s.Run(); s.State() })
	}
	last := genesisOf(100, s1, s.ID())
	wg.Go(func() {
		for s.State() != Member {
			if err := s.Prepare(last); err != nil {
				t.Error(err)
				return
			}
			_ = s.CommitTo(last.ClusterID) // another goroutine may have unprepared it
		}
	})
	wg.Wait()
	c, err := read(s.fs, "/data/"+fileName)
	if err != nil || c.State != Member || c.Cluster != last.ClusterID {
		t.Errorf("on disk %+v, %v", c, err)
	}
}

func TestDecodeDataDirRefuses(t *testing.T) {
	good, err := encode(content{Node: 1, DirectoryID: ident.DirectoryID{1}, Boot: 3, State: Blank})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := decode(good); err != nil {
		t.Fatal(err)
	}
	for i := range good {
		bad := append([]byte(nil), good...)
		bad[i] ^= 1
		if c, err := decode(bad); err == nil && i < len(good)-1 {
			t.Errorf("a flipped bit in byte %d decodes to %+v", i, c)
		}
	}
	for n := range len(good) - 1 {
		if _, err := decode(good[:n]); err == nil {
			t.Errorf("the first %d bytes decode", n)
		}
	}
	for name, c := range map[string]content{
		"no node":                  {DirectoryID: ident.DirectoryID{1}, State: Blank},
		"no store":                 {Node: 1, State: Blank},
		"no state":                 {Node: 1, DirectoryID: ident.DirectoryID{1}},
		"prepared without genesis": {Node: 1, DirectoryID: ident.DirectoryID{1}, State: Prepared},
		"member of nothing":        {Node: 1, DirectoryID: ident.DirectoryID{1}, State: Member},
		"genesis of others": {
			Node: 1, DirectoryID: ident.DirectoryID{1}, State: Prepared, Genesis: genesisOf(1, ident.DirectoryID{2}),
		},
	} {
		b, err := encode(c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decode(b); err == nil {
			t.Errorf("%s: decodes", name)
		}
	}
	_, newer := decode([]byte(strings.Replace(string(good), "chronik-store 1", "chronik-store 3", 1)))
	testkit.GoldenErr(t, "a newer format", newer)
}

func TestGenesisCheck(t *testing.T) {
	a, b := ident.DirectoryID{1}, ident.DirectoryID{2}
	for name, spoil := range map[string]func(*Genesis){
		"cluster id":    func(g *Genesis) { g.ClusterID = "short" },
		"no members":    func(g *Genesis) { g.Members = nil },
		"proposer":      func(g *Genesis) { g.Proposer = b },
		"order":         func(g *Genesis) { g.Members[1].Node = 1 },
		"store twice":   func(g *Genesis) { g.Members[1].DirectoryID = a },
		"zero store":    func(g *Genesis) { g.Members[1].DirectoryID = ident.DirectoryID{} },
		"replica":       func(g *Genesis) { g.Members[1].MetaReplica = 7 },
		"no voter":      func(g *Genesis) { g.Members[0].Learner = true },
		"another node":  func(g *Genesis) { g.Members[1].Node = 5 },
		"another store": func(g *Genesis) { g.Members[1].DirectoryID = ident.DirectoryID{5} },
	} {
		g := genesisOf(1, a, b)
		if err := g.check(2, b); err != nil {
			t.Fatal(err)
		}
		spoil(g)
		if err := g.check(2, b); err == nil {
			t.Errorf("%s: passes", name)
		}
	}
}

func FuzzDecodeDataDir(f *testing.F) {
	testkit.AddCorpus(f)
	for _, c := range []content{
		{Node: 1, DirectoryID: ident.DirectoryID{1}, Boot: 3, State: Blank},
		{Node: 1, DirectoryID: ident.DirectoryID{1}, Boot: 3, State: Prepared, Genesis: genesisOf(1,
			ident.DirectoryID{1})},
	} {
		b, err := encode(c)
		if err != nil {
			f.Fatal(err)
		}
		_, body, _ := bytes.Cut(b, []byte("\n"))
		f.Add(b, false)
		f.Add(body, true)
	}
	f.Fuzz(func(t *testing.T, b []byte, honest bool) {
		defer testkit.Bound(t, len(b))()
		if honest { // the checksum would hide all other errors
			body := bytes.TrimSuffix(b, []byte("\n"))
			b = fmt.Appendf(nil, "chronik-store 1 %08x\n%s\n", crc.Sum(body), body)
		}
		c, err := decode(b)
		if err != nil {
			return
		}
		again, err := encode(*c)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := decode(again); err != nil {
			t.Fatalf("%s does not decode again: %v", again, err)
		}
	})
}

func FuzzDecodeGenesis(f *testing.F) {
	testkit.AddCorpus(f)
	for _, g := range []*Genesis{
		genesisOf(1, ident.DirectoryID{1}), genesisOf(1, ident.DirectoryID{1}, ident.DirectoryID{2},
			ident.DirectoryID{3}), {},
	} {
		b, err := json.Marshal(g)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		var g, same Genesis
		if codec.UnmarshalJSON(b, &g) != nil || g.check(1, ident.DirectoryID{1}) != nil {
			return
		}
		again, err := json.Marshal(g)
		if err != nil {
			t.Fatal(err)
		}
		if err := codec.UnmarshalJSON(again, &same); err != nil || !same.Equal(&g) {
			t.Fatalf("%s becomes %+v, %v", again, same, err)
		}
	})
}
