//go:build integration

package repo

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"chronik/internal/base/testkit"
)

// TestSteps runs a plan whose step b fails until the file "repaired" exists.
func TestSteps(t *testing.T) {
	runner := testkit.Must(filepath.Abs(filepath.Join(root, "test/tools/steps.sh")))
	t.Chdir(t.TempDir())
	const plan = `. "$0" plan
		step a bash -c 'printf a >>ran'
		step b bash -c 'printf b >>ran && test -e repaired'
		step c bash -c 'printf c >>ran'
		report`

	run := func(variable, wantRan string, wantCode int) {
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
	}

	run("ONLY=c", "c", 0)
	run("FAILED=1", "ab", 1) // steps that never ran have not passed
	run("FAILED=", "abc", 1)
	run("FAILED=1", "b", 1)
	run("ONLY=d", "", 2)

	testkit.NoErr(t, os.WriteFile("repaired", nil, 0o600))
	run("FAILED=1", "b", 0)
	run("FAILED=1", "", 0)
	run("FAILED=", "abc", 0)
}
