//go:build integration

package node

import (
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
)

// A first start must find the sizes of all later ones.
func TestDisksAreFoundBeforeTheDataDirectoryExists(t *testing.T) {
	cfg, parent := config.Default(), t.TempDir()
	cfg.Node.DataDir = filepath.Join(parent, "new", "data")
	if m, want := thisMachine(cfg), diskSize(parent); want == 0 || m.DataDisk != want || m.LogDisk != want {
		t.Errorf("%+v, want disks of %d bytes", m, want)
	}
}

func TestConfigPrintShowsTheSizesOfThisMachine(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	var out strings.Builder
	c := Config()
	c.SetOut(&out)
	c.SetArgs([]string{"print", "--set", "node.memory=16GiB"})
	testkit.NoErr(t, c.Execute())
	if !strings.Contains(out.String(), "\nmax_concurrent = 4 ") {
		t.Error(out.String())
	}
}
