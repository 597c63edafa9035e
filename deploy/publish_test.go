//go:build integration

package deploy

import (
	"bytes"
	"debug/elf"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// taggedRelease makes a repository with a tag, its origin, and a small release. Its wheels and tarballs come from the
// release's own tools.
const taggedRelease = `
git init -q --bare ../origin
git init -q
git remote add origin ../origin
git add .
git -c user.name=test -c user.email=test@localhost commit -q -m release
git tag v1.2.3
. deploy/package/common.sh
mkdir dist
inputs >dist/.inputs
dist=$PWD/dist work=$HOME/work
for arch in amd64 arm64; do
  (cd "$CHECKOUT" && "$TOOLS/wheel" -binary "$work/$arch" -notices LICENSE -name "$PYPI_NAME" -version 1.2.3 -out "$dist")
  tar -cf "dist/chronik-1.2.3-image-$arch.tar" -C "$work" "$arch"
done
pack chronik chronik-1.2.3.tgz
pack chroniktest chronik-1.2.3-go.tar.gz
pack package chronik-1.2.3-node.tgz
cp "$work/pom.xml" dist/chronik-junit-1.2.3.pom
for jar in "" -sources -javadoc; do zip -q "dist/chronik-junit-1.2.3$jar.jar" CHANGELOG.md; done
(cd dist && "${sum[@]}" * >SHA256SUMS)
`

// seal makes a changed file a part of the release.
const seal = "; (cd dist && rm SHA256SUMS && \"${sum[@]}\" * >../../sums && mv ../../sums SHA256SUMS)"

const publicPOM = `<project><groupId>test.team</groupId><artifactId>chronik-junit</artifactId><version>1.2.3</version>
<name>a</name><description>a</description><url>a</url><licenses><license><name>a</name></license></licenses>
<developers><developer><name>a</name></developer></developers>
<scm><url>a</url></scm>
</project>`

var publishAccounts = map[string]string{
	"MAVEN_URL": "https://127.0.0.5", "MAVEN_TOKEN": "maven-token", "SIGNING_KEY": "key", "PYPI_TOKEN": "pypi-token",
	"IMAGE_USER": "user", "IMAGE_TOKEN": "image-token", "CHART_PATH": "team/charts", "GH_TOKEN": "github-token",
}

// publisher is a home directory with a repository that is ready to be published, and with testdata/clients.sh in the
// place of each program that would upload or sign.
type publisher struct {
	t           *testing.T
	home, tools string
}

// staticProgram returns the header of a program for Linux.
func staticProgram(t *testing.T, machine elf.Machine) string {
	var b bytes.Buffer
	testkit.NoErr(t, binary.Write(&b, binary.LittleEndian, elf.Header64{
		Ident: [16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, Machine: uint16(machine), Version: 1,
	}))
	return b.String()
}

func newPublisher(t *testing.T) publisher {
	t.Helper()
	p := publisher{t, testkit.Must(filepath.EvalSymlinks(t.TempDir())), t.TempDir()}
	command(t, "go", "build", "-o", p.tools, "./wheel", "./validate")
	tools := map[string]string{"go": "#!/bin/sh\nshift 2\nexec \"$TOOLS/validate\" \"$@\""}
	for _, name := range []string{"curl", "docker", "gh", "gpg", "helm", "npm", "pipx"} {
		tools[name] = string(testkit.Must(os.ReadFile("testdata/clients.sh")))
	}
	writeTree(t, p.tools, tools)

	files := map[string]string{
		"calls": "", "changes": "", "has/.keep": "", "tmp/.keep": "",
		"work/amd64": staticProgram(t, elf.EM_X86_64), "work/arm64": staticProgram(t, elf.EM_AARCH64),
		"work/chronik/Chart.yaml": "", "work/chroniktest/go.mod": "", "work/pom.xml": publicPOM,

		"work/package/lib/index.js":    "",
		"work/package/package.json":    `{"name": "@team/chronik", "version": "1.2.3", "repository": {"url": "a"}}`,
		"repo/.gitignore":              "dist\n",
		"repo/CHANGELOG.md":            "## 1.2.3 (2027-01-01)\nnew\n## 1.2.2 (2026-01-01)\nold\n",
		"repo/go.mod":                  "module " + publicNames["ADDRESS"] + "\n",
		"repo/internal/cli/version.go": "const version = \"1.2.3\"\n",
	}
	for _, name := range []string{"publish.sh", "package/common.sh"} {
		files["repo/deploy/"+name] = string(testkit.Must(os.ReadFile(name)))
	}
	writeTree(t, p.home, files)
	p.must(taggedRelease)
	writeTree(t, p.home, map[string]string{"origin/hooks/post-receive": "#!/bin/sh\necho 'final: go' >>\"$HOME/changes\""})
	return p
}

// fresh returns a copy with its own registries.
func (p publisher) fresh() publisher {
	home := testkit.Must(filepath.EvalSymlinks(p.t.TempDir()))
	command(p.t, "cp", "-R", p.home+"/.", home)
	return publisher{p.t, home, p.tools}
}

func (p publisher) try(script string) (string, error) {
	cmd := exec.Command("bash", "-ec", script)
	cmd.Dir = p.home + "/repo"
	cmd.Env = []string{
		"HOME=" + p.home, "TMPDIR=" + p.home + "/tmp", "PATH=" + p.tools + ":" + os.Getenv("PATH"), "TOOLS=" + p.tools,
		"CHECKOUT=" + testkit.Must(filepath.Abs("..")), "ACTIONS_ID_TOKEN_REQUEST_TOKEN=workflow",
	}
	for _, settings := range []map[string]string{publicNames, publishAccounts} {
		for name, value := range settings {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (p publisher) must(script string) string {
	p.t.Helper()
	out, err := p.try(script)
	if err != nil {
		p.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return out
}

func (p publisher) read(name string) string {
	return string(testkit.Must(os.ReadFile(filepath.Join(p.home, name))))
}

// changes returns the lines about the registries that begin with a prefix.
func (p publisher) changes(prefix string) []string {
	return slices.DeleteFunc(slices.Collect(strings.Lines(p.read("changes"))), func(line string) bool {
		return !strings.HasPrefix(line, prefix)
	})
}

func TestPublish(t *testing.T) {
	p := newPublisher(t)
	testkit.Golden(t, "output", p.must(`deploy/publish.sh
git status --porcelain
git -C ../origin ls-tree -r --name-only go/chroniktest/v1.2.3`))
	testkit.Golden(t, "calls", p.read("calls"))
	testkit.Golden(t, "changes", p.read("changes"))

	// The commit of the Go module does not depend on who publishes when.
	testkit.Golden(t, "again", p.must("GIT_COMMITTER_DATE='2001-01-01 00:00' deploy/publish.sh maven go npm github"))

	for step, change := range map[string]string{
		"github": "echo >dist/more",
		"npm":    "echo a >../work/package/a; dist=$PWD/dist work=../work pack package chronik-1.2.3-node.tgz",
		"go":     "echo a >../work/chroniktest/a; dist=$PWD/dist work=../work pack chroniktest chronik-1.2.3-go.tar.gz",
	} {
		other := p.fresh()
		out, err := other.try(". deploy/package/common.sh; " + change + seal + "; deploy/publish.sh image " + step)
		isNamed := strings.Contains(out, " other ") || strings.Contains(out, "(already exists)")
		if err == nil || !isNamed || other.read("changes") != p.read("changes") {
			t.Errorf("other bytes for %s under the same version: %v: %s", step, err, out)
		}
	}
}

// TestPublishResumes lets a run fail at each change that cannot simply be repeated. The next one must finish the release.
func TestPublishResumes(t *testing.T) {
	ready := newPublisher(t)
	whole := ready.fresh()
	whole.must("deploy/publish.sh")

	for i, change := range whole.changes("") {
		// A tag can be pushed again, and Git is no fake.
		if slices.Contains([]string{"image", "chart", "go"}, strings.Fields(change)[1]) {
			continue
		}
		p := ready.fresh()
		if out, err := p.try(fmt.Sprintf("DIE_AT=%d deploy/publish.sh", i+1)); err == nil {
			t.Fatalf("it goes on after a failure at %s%s", change, out)
		}
		p.must("deploy/publish.sh")
		if !slices.Equal(p.changes("final"), whole.changes("final")) || p.read("has/draft") != "false\n" {
			t.Errorf("after a failure at %sthe changes are:\n%s", change, p.read("changes"))
		}
	}
}

// TestPublishFailsEarly: what only a registry can refuse comes before all that cannot be undone.
func TestPublishFailsEarly(t *testing.T) {
	ready := newPublisher(t)
	for _, fault := range []string{"UNKNOWN_KEY=1", "PYPI_TOKEN=wrong"} {
		p := ready.fresh()
		out, err := p.try(fault + " deploy/publish.sh")
		if err == nil || len(p.changes("final")) > 0 || len(p.changes("dropped: maven")) != 1 {
			t.Errorf("%s: %v: %s%s", fault, err, out, p.read("changes"))
		}
	}
}

// TestPublishRefuses has the faults with which nothing is uploaded.
func TestPublishRefuses(t *testing.T) {
	faults := []string{
		"git tag -d v1.2.3 >/dev/null", "touch new", "NPM_NAME=other", "ARCHS=amd64 inputs >dist/.inputs",
		"rm -r dist", "echo >dist/chronik-1.2.3.tgz", "echo '## 1.2.3 (unreleased)' >CHANGELOG.md",
		"set -- maven rust", "CHART_PATH=team", "CHART_PATH=/team", "export NPM_DOWN=1",
		"unset ACTIONS_ID_TOKEN_REQUEST_TOKEN", "IMAGE_TOKEN=wrong", "GH_TOKEN=wrong", "MAVEN_TOKEN=wrong",
		"SIGNING_KEY=wrong", "echo module chronik >go.mod",
		"for w in dist/*aarch64.whl; do echo >>$w; done" + seal,
		"tar -czf dist/chronik-1.2.3-node.tgz -C ../work package" + seal,
		"edit dist/chronik-junit-1.2.3.pom /scm/d" + seal,
	}
	workflow := string(testkit.Must(os.ReadFile("../.github/workflows/release.yml")))
	for _, name := range append(slices.Sorted(maps.Keys(publicNames)), slices.Sorted(maps.Keys(publishAccounts))...) {
		faults = append(faults, name+"=")
		if !strings.Contains(workflow, " "+name+": ${{") {
			t.Errorf("the workflow does not set %s", name)
		}
	}
	if !strings.Contains(workflow, " id-token: write") {
		t.Error("the workflow cannot prove its identity to npm")
	}

	ready := newPublisher(t)
	for _, fault := range faults {
		p := ready.fresh()
		out, err := p.try(". deploy/package/common.sh\n" + fault + "\ndeploy/publish.sh \"$@\"")
		if err == nil || p.read("changes") != "" {
			t.Errorf("%s: %v after the changes\n%s", fault, err, p.read("changes"))
		}
		testkit.Golden(t, strings.TrimSuffix(fault, seal), out)
	}
}
