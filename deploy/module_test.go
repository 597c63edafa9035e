//go:build integration

package deploy

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"

	"chronik/internal/base/testkit"
)

// TestFull_InstallByName gives a clone its public path, and installs it from a module proxy in a directory.
func TestFull_InstallByName(t *testing.T) {
	testkit.Full(t)
	clone, proxy, gopath := t.TempDir(), t.TempDir(), t.TempDir()
	release := module.Version{Path: publicNames["ADDRESS"], Version: "v0.1.0"}
	t.Setenv("ADDRESS", release.Path)
	t.Setenv("CHRONIK_FULL", "") // for the tests of the clone
	command(t, "git", "clone", "-q", "..", clone)
	t.Chdir(clone)
	command(t, "make", "module")
	command(t, "git", "diff", "--exit-code", "deploy/helm", "docs", "examples", "testkit")

	// The project's own checks go on working with the new path.
	command(t, "go", "test", "-vet=off", "./test/suites/repo", "./test/tools/mutation")
	command(t, "go", "list", "-tags", "integration,long,bench", "-test", "-deps", "./...")
	command(t, "go", "list", "-C", "test/tools/compare", "-test", "-deps", ".")

	dir := filepath.Join(proxy, testkit.Must(module.EscapePath(release.Path)), "@v")
	writeTree(t, dir, map[string]string{
		"list": "v0.1.0\n", "v0.1.0.info": `{"Version": "v0.1.0"}`, "v0.1.0.mod": string(testkit.Must(os.ReadFile("go.mod"))),
	})
	archive := testkit.Must(os.Create(filepath.Join(dir, "v0.1.0.zip")))
	testkit.NoErr(t, zip.CreateFromDir(archive, release, clone))
	testkit.NoErr(t, archive.Close())

	// The dependencies come from this machine's module cache, which has the layout of a proxy.
	cache := strings.TrimSpace(string(testkit.Must(exec.Command("go", "env", "GOMODCACHE").Output())))
	t.Chdir(gopath)
	for name, value := range map[string]string{
		"GOPROXY": "file://" + proxy + ",file://" + cache + "/cache/download", "GONOPROXY": "none", "GOSUMDB": "off",
		"GOMODCACHE": gopath + "/mod", "GOBIN": gopath,
	} {
		t.Setenv(name, value)
	}
	command(t, "go", "install", "-modcacherw", release.Path+"/cmd/chronik@v0.1.0")

	program := filepath.Join(gopath, "chronik")
	if got := testkit.Must(buildinfo.ReadFile(program)).Main; got.Path != release.Path || got.Version != release.Version {
		t.Errorf("the program is of the module %s %s", got.Path, got.Version)
	}
	command(t, program, "dev", "run", "--", program, "health", "--wait", "1m")
}
