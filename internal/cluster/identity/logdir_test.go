package identity

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"os"
	"path"
	"strings"
	"syscall"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// machine has the data directory /data, and a second disk that may be mounted at /mnt.
type machine struct {
	*vfs.MemFS
	t       *testing.T
	mounted bool
	// id and log are those of the first run.
	id  ident.DirectoryID
	log string
}

type onDevice struct {
	os.FileInfo
	stat syscall.Stat_t
}

func (i *onDevice) Sys() any { return &i.stat }

func (m *machine) Stat(name string) (os.FileInfo, error) {
	info, err := m.MemFS.Stat(name)
	on := &onDevice{FileInfo: info}
	if m.mounted && strings.HasPrefix(name, "/mnt") {
		on.stat.Dev = 1
	}
	return on, err
}

// newMachine returns a machine whose node 1 has joined a cluster and has stopped.
func newMachine(t *testing.T, logDir string) *machine {
	m := &machine{MemFS: vfs.NewCrashableMem(), t: t, mounted: true}
	testkit.Mkdirs(t, m, "/mnt/a", "/mnt/b")
	m.id, m.log = m.join("/data", logDir, 1, "cluster")
	return m
}

func (m *machine) join(dir, logDir string, node ident.NodeID, cluster string) (ident.DirectoryID, string) {
	s := testkit.Must(OpenDataDir(m, dir, logDir, node))
	testkit.Tree{"00000001.log": nil}.Write(m.t, m, s.LogDir())
	testkit.NoErr(m.t, s.Join(cluster))
	testkit.NoErr(m.t, s.Close())
	return s.ID(), s.LogDir()
}

// run starts and stops the node, which must keep its identity.
func (m *machine) run(logDir string) {
	m.t.Helper()
	s, err := OpenDataDir(m, "/data", logDir, 1)
	testkit.NoErr(m.t, err)
	if s.ID() != m.id || s.State() != Member || s.Mismatch() != "" {
		m.t.Fatalf("the node is %s as %s, and was %s: %s", s.State(), s.ID(), m.id, s.Mismatch())
	}
	testkit.NoErr(m.t, s.Close())
}

// golden compares a text about a start with the golden file.
func (m *machine) golden(logDir, text string) {
	m.t.Helper()
	testkit.GoldenStep(m.t, fmt.Sprintf("raftlog.dir=%q", logDir), text, testkit.MaskValue(m.id.String(), "<own id>"),
		testkit.MaskPattern(`\b[0-9a-f]{32}\b`, "<id>"))
}

// refused checks the error and the advice of a start, and that it changes nothing.
func (m *machine) refused(logDir string) {
	m.t.Helper()
	before := m.digest()
	_, err := OpenDataDir(m, "/data", logDir, 1)
	if err == nil {
		m.t.Fatalf("the node starts with the log in %q", logDir)
	}
	m.golden(logDir, err.Error()+"\n"+hint.Of(err))
	if m.digest() != before {
		m.t.Fatal("a refused start has changed files")
	}
}

// renewed checks that the node gets a new identity, which founds no cluster.
func (m *machine) renewed(logDir string) {
	m.t.Helper()
	s, err := OpenDataDir(m, "/data", logDir, 1)
	testkit.NoErr(m.t, err)
	if s.ID() == m.id || !s.Blank() || !s.JoinOnly() {
		m.t.Fatalf("%+v, %q", s.get(), s.Mismatch())
	}
	m.golden(logDir, s.Mismatch())
	testkit.NoErr(m.t, s.Close())
}

// digest leaves out the files of locks.
func (m *machine) digest() string {
	for _, dir := range []string{"/data", "/mnt/a", "/mnt/b"} {
		_ = m.Remove(path.Join(dir, lockName))
	}
	h := sha256.New()
	m.HashTo(h)
	return string(h.Sum(nil))
}

// files returns the files of a directory, without those of its subdirectories.
func (m *machine) files(dir string) testkit.Tree {
	tree := testkit.Tree{}
	for _, name := range testkit.Must(m.List(dir)) {
		if name := path.Join(dir, name); !testkit.Must(m.MemFS.Stat(name)).IsDir() {
			tree[path.Base(name)] = testkit.Must(vfs.ReadFile(m, name, maxFile))
		}
	}
	return tree
}

// move does what the advice of the node says, and tries to start between the steps.
func (m *machine) move(from, to string) {
	m.t.Helper()
	old, next := logPlace{Dir: from}.path("/data", m.id), logPlace{Dir: to}.path("/data", m.id)
	m.refused(to)
	testkit.Mkdirs(m.t, m, next)
	m.refused(to)
	m.files(old).Write(m.t, m, next)
	m.refused(to)
	testkit.NoErr(m.t, m.Rename(old, old+movedSuffix))
	testkit.NoErr(m.t, vfs.SyncDir(m, path.Dir(old)))
	m.refused(from)
}

// TestMoveTheLog holds rule L4. Only while the log is outside, store.id has a version that release 0.6 refuses.
func TestMoveTheLog(t *testing.T) {
	m, from := newMachine(t, ""), ""
	for _, to := range []string{"/mnt/a", "/mnt/b", ""} {
		m.move(from, to)
		m.run(to)
		m.run(to)
		text := string(m.files("/data")[fileName])
		outside := to != ""
		if strings.HasPrefix(text, "chronik-store 2 ") != outside || strings.Contains(text, "raftlog") != outside {
			t.Errorf("with %q: %s", to, text)
		}
		from = to
	}
}

// TestOperatorErrorsLoseNothing holds rules L1 and L3: after each error, the node starts as before.
func TestOperatorErrorsLoseNothing(t *testing.T) {
	for name, operatorError := range map[string]func(m *machine){
		"a typing error":         func(m *machine) { m.refused("/mnt/aa") },
		"the setting is missing": func(m *machine) { m.refused("") },
		"the data directory":     func(m *machine) { m.refused("/data") },
		"the disk of the log is not mounted": func(m *machine) {
			testkit.NoErr(m.t, m.Rename("/mnt/a", "/disk"))
			m.mounted = false
			m.refused("/mnt/a")
			m.refused("")
			testkit.Mkdirs(m.t, m, "/mnt/a")
			m.refused("/mnt/a")
			testkit.NoErr(m.t, m.Rename("/disk", "/mnt/a"))
			m.mounted = true
		},
		"the disk of the data is not mounted": func(m *machine) {
			testkit.NoErr(m.t, m.Rename("/data", "/disk"))
			m.renewed("/mnt/a") // rule L5
			testkit.NoErr(m.t, m.Rename("/disk", "/data"))
		},
		"an old copy in another place": func(m *machine) {
			m.files(m.log).Write(m.t, m, "/data/raftlog")
			m.run("/mnt/a")
			testkit.NoErr(m.t, m.Rename(m.log, "/disk"))
			m.refused("")
			testkit.NoErr(m.t, m.Rename("/disk", m.log))
		},
		"another process": func(m *machine) {
			lock := testkit.Must(m.Lock("/mnt/a/LOCK"))
			m.refused("/mnt/a")
			testkit.NoErr(m.t, lock.Close())
		},
		"the log of another node": func(m *machine) {
			_, other := m.join("/other", "/mnt/b", 2, "cluster")
			m.refused("/mnt/b")
			m.files(other).Write(m.t, m, "/data/raftlog")
			m.refused("")
			_, err := OpenDataDir(m, "/new", "/mnt/a", 3)
			if err == nil {
				m.t.Fatal("a new node starts with the log of node 1")
			}
			m.golden("/mnt/a", err.Error())
		},
		"the log of another cluster": func(m *machine) {
			m.join("/other", "/mnt/b", 1, "other")
			m.refused("/mnt/b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t, "/mnt/a")
			operatorError(m)
			m.run("/mnt/a")
		})
	}
}

func TestCorruptOwnerOfTheLog(t *testing.T) {
	m := newMachine(t, "/mnt/a")
	spoil := func(name string) { testkit.Tree{name: make([]byte, 512)}.Write(t, m, m.log) }
	spoil(ownerName)
	m.run("/mnt/a")

	s := testkit.Must(OpenDataDir(m, "/data", "/mnt/a", 1))
	spoil(ownerName)
	spoil(ownerName + copySuffix)
	found, err := s.Scrub()
	testkit.NoErr(t, err)
	testkit.WantErr(t, found, ErrCorrupt)
	testkit.Must(readOne(m, path.Join(m.log, ownerName)))
	testkit.NoErr(t, s.Close())
}

// TestOneDiskIsLostOrOld holds rule L2.
func TestOneDiskIsLostOrOld(t *testing.T) {
	t.Run("the log is lost", func(t *testing.T) {
		m := newMachine(t, "/mnt/a")
		testkit.NoErr(t, m.RemoveAll(m.log))
		m.renewed("/mnt/a")
	})
	t.Run("the log is lost, and gets another place", func(t *testing.T) {
		m := newMachine(t, "/mnt/a")
		testkit.NoErr(t, m.RemoveAll("/mnt"))
		m.refused("")
		testkit.Mkdirs(t, m, "/data/raftlog")
		m.renewed("")
	})
	for _, oldLog := range []bool{true, false} {
		for _, running := range []bool{true, false} {
			t.Run(fmt.Sprintf("old log %v, copied in the last run %v", oldLog, running), func(t *testing.T) {
				m := newMachine(t, "/mnt/a")
				dir := "/data"
				if oldLog {
					dir = m.log
				}
				old := m.files(dir)
				s := testkit.Must(OpenDataDir(m, "/data", "/mnt/a", 1))
				if running {
					old = m.files(dir)
					testkit.NoErr(t, s.Close())
				} else {
					m.MemFS = m.CrashClone(vfs.CrashCloneCfg{})
				}
				old.Write(t, m, dir)
				m.renewed("/mnt/a")
				if !hasLog(m, m.log) {
					t.Error("the old log is gone")
				}
			})
		}
	}
}

// TestLogDirPowerCut cuts the power before each operation of a run. No cut looks like a lost or an old disk.
func TestLogDirPowerCut(t *testing.T) {
	cuts := func(m *machine, logDir string, work func(s *DataDir)) (left []*machine) {
		rng := rand.New(rand.NewPCG(1, 2))
		cut := func(testkit.Op) error {
			for _, percent := range []int{0, 50, 100} {
				next := *m
				next.MemFS = m.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng})
				left = append(left, &next)
			}
			return nil
		}
		s := testkit.Must(OpenDataDir(testkit.Watch(m, cut), "/data", logDir, 1))
		work(s)
		testkit.NoErr(t, s.Close())
		_ = cut(testkit.Op{})
		return left
	}
	for _, c := range [][2]string{{"/mnt/a", "/mnt/a"}, {"", "/mnt/a"}, {"/mnt/a", "/mnt/b"}, {"/mnt/a", ""}} {
		m := newMachine(t, c[0])
		if c[0] != c[1] {
			m.move(c[0], c[1])
		}
		for _, left := range cuts(m, c[1], func(*DataDir) {}) {
			left.run(c[1])
		}
	}
	// The first start, and a new identity after it.
	m := &machine{MemFS: vfs.NewCrashableMem(), t: t, mounted: true}
	testkit.Mkdirs(t, m, "/mnt/a")
	join := func(s *DataDir) {
		testkit.Tree{"00000001.log": nil}.Write(t, m, s.LogDir())
		testkit.NoErr(t, s.Join("cluster"))
	}
	for _, left := range cuts(m, "/mnt/a", func(s *DataDir) {
		join(s)
		testkit.NoErr(t, s.Renew())
		join(s)
	}) {
		s, err := OpenDataDir(left, "/data", "/mnt/a", 1)
		if err != nil || s.Mismatch() != "" {
			t.Fatalf("%v, %+v", err, s)
		}
	}
}
