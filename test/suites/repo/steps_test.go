//go:build integration

package repo

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestSteps runs a plan whose step b fails until the file "tmp/repaired" exists, which is no part of the sources.
func TestSteps(t *testing.T) {
	runner := testkit.Must(filepath.Abs(filepath.Join(root, "test/tools/steps.sh")))
	t.Chdir(t.TempDir())
	const plan = `. "$0" plan
		step a bash -c 'printf a >>ran'
		nothing() { :; }
		failing() { step b bash -c 'printf b >>ran && test -e tmp/repaired && test $(nice) = 19'; }
		side_by_side nothing failing
		step c bash -c 'printf c >>ran'
		report`

	change := func(script string) { testkit.NoErr(t, exec.CommandContext(t.Context(), "bash", "-ec", script).Run()) }
	const commit = "git add . && git -c user.name=test -c user.email=test@localhost commit -q --allow-empty -m test"
	change(`git init -q && printf 'ran\ntmp\n' >.gitignore && ` + commit)

	run := func(variable, wantRan string, wantCode int) (output string) {
		t.Helper()
		testkit.NoErr(t, os.WriteFile("ran", nil, 0o600))
		cmd := exec.CommandContext(t.Context(), "bash", "-c", plan, runner)
		cmd.Env = append(os.Environ(), "FAILED=", "ONLY=", variable)
		out, err := cmd.CombinedOutput()
		if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
			t.Fatal(err)
		}
		if ran, code := readFile(t, "ran"), cmd.ProcessState.ExitCode(); ran != wantRan || code != wantCode {
			t.Errorf("with %s, the steps %q ran and the exit code is %d, want %q and %d:\n%s", variable, ran, code,
				wantRan, wantCode, out)
		}
		return string(out)
	}

	run("ONLY=c", "c", 0)
	run("FAILED=1", "ab", 1) // steps that never ran have not passed
	run("FAILED=", "abc", 1)
	run("FAILED=1", "b", 1)
	run("ONLY=d", "", 2)

	testkit.NoErr(t, os.WriteFile("tmp/repaired", nil, 0o600))
	run("FAILED=1", "b", 0)
	if out := run("FAILED=1", "", 0); strings.Count(out, "FLAKY") != 1 || !strings.Contains(out, " in 2 earlier") {
		t.Errorf("the failures of b are not counted:\n%s", out)
	}
	run("FAILED=", "abc", 0)

	for _, script := range []string{"echo a >new", "echo b >new", commit, "echo c >new", commit, commit} {
		change(script)
		run("FAILED=1", "abc", 0)
		run("FAILED=1", "", 0)
	}
}
