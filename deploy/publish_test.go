//go:build integration

package deploy

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// fakeClient replaces each program that would upload or sign. It writes its arguments and its input to a file.
const fakeClient = `#!/usr/bin/env bash
echo "${0##*/} $*" | sed -E "s#$TMPDIR/[^/ ]*#WORK#g; s#$PWD/##g" >>"$HOME/calls"
cat >>"$HOME/calls"
case $* in
  *--detach-sign*) touch "${!#}.asc" ;;
  *publisher/upload*) unzip -Z1 "$TMPDIR"/*/bundle.zip | sort >>"$HOME/calls" && echo 7 ;;
  *publisher/status*) echo "{\"deploymentState\":\"${STATE:-PUBLISHING}\"}" ;;
  'config get'*) echo https://127.0.0.4/ ;;
  publish*) cat "$3" >>"$HOME/calls" ;;
esac`

// taggedRelease makes a repository with a tag, its origin, and a release of empty files.
const taggedRelease = `
mkdir ../tmp ../chroniktest dist
git init -q --bare ../origin
git init -q
git remote add origin ../origin
git add .
git -c user.name=test -c user.email=test@localhost commit -q -m release
git tag v1.2.3
. deploy/package/common.sh
inputs >dist/.inputs
touch ../chroniktest/go.mod dist/{a.whl,chronik-junit-1.2.3{.pom,.jar,-sources.jar,-javadoc.jar}}
tar -czf dist/chronik-1.2.3-go.tar.gz -C .. chroniktest
(cd dist && "${sum[@]}" * >SHA256SUMS)
`

var publishAccounts = map[string]string{
	"MAVEN_URL": "https://127.0.0.5", "MAVEN_TOKEN": "maven-token", "SIGNING_KEY": "key", "PYPI_TOKEN": "pypi-token",
	"NPM_TOKEN": "npm-token", "IMAGE_USER": "user", "IMAGE_TOKEN": "image-token", "GH_TOKEN": "github-token",
}

// inRelease runs a script in a new repository that is ready to be published. It also returns the calls of the clients.
func inRelease(t *testing.T, script string) (output, calls string, err error) {
	t.Helper()
	home := testkit.Must(filepath.EvalSymlinks(t.TempDir()))
	files := map[string]string{
		"calls":                        "",
		"repo/.gitignore":              "dist\n",
		"repo/CHANGELOG.md":            "## 1.2.3 (2027-01-01)\nnew\n## 1.2.2 (2026-01-01)\nold\n",
		"repo/internal/cli/version.go": "const version = \"1.2.3\"\n",
	}
	for _, name := range []string{"publish.sh", "package/common.sh"} {
		files["repo/deploy/"+name] = string(testkit.Must(os.ReadFile(name)))
	}
	for _, name := range []string{"curl", "docker", "gh", "gpg", "npm", "pipx"} {
		files["bin/"+name] = fakeClient
	}
	writeTree(t, home, files)

	cmd := exec.Command("bash", "-ec", taggedRelease+script)
	cmd.Dir = home + "/repo"
	cmd.Env = []string{"HOME=" + home, "TMPDIR=" + home + "/tmp", "PATH=" + home + "/bin:" + os.Getenv("PATH")}
	for _, settings := range []map[string]string{publicNames, publishAccounts} {
		for name, value := range settings {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	out, err := cmd.CombinedOutput()
	return string(out), string(testkit.Must(os.ReadFile(home + "/calls"))), err
}

func TestPublish(t *testing.T) {
	out, calls, err := inRelease(t, `deploy/publish.sh
git status --porcelain
git -C ../origin ls-tree -r --name-only go/chroniktest/v1.2.3`)
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	testkit.Golden(t, "output", out)
	testkit.Golden(t, "calls", calls)

	if _, calls, err = inRelease(t, "STATE=FAILED deploy/publish.sh"); err == nil || strings.Contains(calls, "pipx") {
		t.Errorf("it goes on after a failed validation: %v\n%s", err, calls)
	}
}

func TestPublishRefuses(t *testing.T) {
	faults := []string{
		"git tag -d v1.2.3 >/dev/null", "touch new", "NPM_NAME=other", "ARCHS=amd64 inputs >dist/.inputs",
		"rm -r dist", "echo >dist/a.whl", "echo '## 1.2.3 (unreleased)' >CHANGELOG.md",
	}
	workflow := string(testkit.Must(os.ReadFile("../.github/workflows/release.yml")))
	for _, name := range append(slices.Sorted(maps.Keys(publicNames)), slices.Sorted(maps.Keys(publishAccounts))...) {
		faults = append(faults, name+"=")
		if !strings.Contains(workflow, " "+name+": ${{") {
			t.Errorf("the workflow does not set %s", name)
		}
	}

	for _, fault := range faults {
		out, calls, err := inRelease(t, fault+"\ndeploy/publish.sh")
		if err == nil || calls != "" {
			t.Errorf("%s: %v after the calls\n%s", fault, err, calls)
		}
		testkit.Golden(t, fault, out)
	}
}
