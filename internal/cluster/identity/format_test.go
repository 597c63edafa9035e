package identity

import (
	"strings"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
)

// wantRefused checks which directory node 1 refuses, after a power cut.
func wantRefused(t *testing.T, disk *vfs.MemFS, logDir, want string) {
	t.Helper()
	cfg := &config.Config{Node: config.Node{ID: 1, DataDir: "/data", EmptyDir: config.RequireFormat}}
	cfg.Raftlog.Dir = logDir
	refusal := CheckFormatted(disk.CrashClone(vfs.CrashCloneCfg{}), cfg)
	if (refusal == nil) != (want == "") || (refusal != nil && !strings.HasPrefix(refusal.Msg, want+" ")) {
		t.Fatalf("%v, want a refusal of %q", refusal, want)
	}
	cfg.Node.EmptyDir = config.AwaitInit
	if refusal := CheckFormatted(disk, cfg); refusal != nil {
		t.Fatal(refusal)
	}
}

func TestFormat(t *testing.T) {
	for _, logDir := range []string{"", "/log"} {
		for _, newCluster := range []bool{false, true} {
			disk := vfs.NewCrashableMem()
			testkit.NoErr(t, vfs.MkdirAllSync(disk, "/log"))
			wantRefused(t, disk, logDir, "/data")
			for _, want := range []string{"/data", ""} {
				if got := testkit.Must(Format(disk, "/data", logDir, 1, newCluster == (want != ""))); got != want {
					t.Fatalf("formatted %q, want %q", got, want)
				}
			}
			wantRefused(t, disk, logDir, "")

			s := testkit.Must(OpenDataDir(disk, "/data", logDir, 1))
			if !s.Blank() || s.JoinOnly() == newCluster || s.FormattedForNewCluster() != newCluster || s.Mismatch() != "" {
				t.Errorf("log in %q, new cluster %v: %+v, %s", logDir, newCluster, s.get(), s.Mismatch())
			}
			testkit.NoErr(t, s.Close())
		}
	}
}

// TestFormatOneOfTwoDisks: the member rejoins with a new identity, and founds no cluster.
func TestFormatOneOfTwoDisks(t *testing.T) {
	for _, lost := range []string{"/data", "/log"} {
		disk := vfs.NewCrashableMem()
		testkit.NoErr(t, vfs.MkdirAllSync(disk, "/log"))
		old := testkit.Must(OpenDataDir(disk, "/data", "/log", 1))
		testkit.NoErr(t, old.Join("cluster"))
		testkit.NoErr(t, old.Close())
		wantRefused(t, disk, "/log", "")

		testkit.NoErr(t, disk.RemoveAll(lost))
		testkit.NoErr(t, vfs.MkdirAllSync(disk, lost))
		_, err := Format(disk, "/data", "/log", 1, true)
		testkit.GoldenErr(t, lost, err)
		wantRefused(t, disk, "/log", lost)

		testkit.Must(Format(disk, "/data", "/log", 1, false))
		wantRefused(t, disk, "/log", "")
		s := testkit.Must(OpenDataDir(disk, "/data", "/log", 1))
		if !s.JoinOnly() || s.ID() == old.ID() {
			t.Errorf("without %s: %+v", lost, s.get())
		}
		testkit.NoErr(t, s.Close())
	}
}

// TestUnfinishedRestoreIsNotEmpty: a format would let a node start without the restored data.
func TestUnfinishedRestoreIsNotEmpty(t *testing.T) {
	disk := vfs.NewCrashableMem()
	testkit.NoErr(t, vfs.MkdirAllSync(disk, "/data/"+downloadsName))
	if got := testkit.Must(Format(disk, "/data", "", 1, true)); got != "" {
		t.Errorf("formatted %s", got)
	}
}
