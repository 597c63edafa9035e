package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

var findOnce = sync.OnceValues(findTests)

// repository changes into the root of the repository, and returns its tests.
func repository(t *testing.T) []test {
	t.Helper()
	t.Chdir("../..")
	tests, err := findOnce()
	if err != nil || len(tests) < 3000 {
		t.Fatalf("found %d tests: %v", len(tests), err)
	}
	return tests
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// commandsOfAllSlices returns the commands of the numbered slices.
func commandsOfAllSlices(tests []test, steps ...string) []string {
	var commands []string
	for n := 1; n <= count; n++ {
		for _, step := range steps {
			commands = append(commands, slice{strconv.Itoa(n), n}.commands(step, tests)...)
		}
	}
	return commands
}

// runBy returns, for each "DIR NAME", the flags and variables of a command that runs this test.
func runBy(commands []string) map[string]string {
	run := map[string]string{}
	for _, command := range commands {
		flags, names, _ := strings.Cut(strings.TrimSuffix(command, ")$'"), " -run '^(")
		for _, dir := range strings.Split(flags, " ./")[1:] {
			for name := range strings.SplitSeq(names, "|") {
				run[dir+" "+name] = flags
			}
		}
	}
	return run
}

func TestEachTestHasATurnOrAReason(t *testing.T) {
	tests := repository(t)
	slow := runBy(commandsOfAllSlices(tests, "long", "processes", "nightly"))
	raced := runBy(commandsOfAllSlices(tests, "race"))
	for _, test := range slices.DeleteFunc(slices.Clone(tests), isException) {
		need := func(run map[string]string, flag string) {
			if !strings.Contains(run[test.String()], flag) {
				t.Errorf("no slice runs %s with %q: give the reason in exceptions.go", test, flag)
			}
		}
		if test.tag == "long" || test.tag == "other" {
			need(slow, "-tags "+test.tag)
		}
		switch {
		case strings.HasPrefix(test.name, "TestNightly"):
			need(slow, "CHRONIK_TEST_NIGHTLY=")
		case longName.MatchString(test.name):
			need(slow, "CHRONIK_TEST_LONG=")
		case test.tag == "race" || test.tag == "" && test.goroutines && strings.HasPrefix(test.dir, "internal/"):
			need(raced, "-race")
		}
	}
}

func TestEachSliceHasTheCoreAndAPartOfEachStep(t *testing.T) {
	tests := repository(t)
	for step := range goTest {
		all := slice{name: "all"}.pick(step, tests)
		for n := 1; n <= count; n++ {
			some := slice{number: n}.pick(step, tests)
			if len(some) == 0 || len(some) > len(all)/2 {
				t.Errorf("slice %d has %d of the %d tests of the step %s", n, len(some), len(all), step)
			}
			upgrades := slices.ContainsFunc(some, func(t test) bool { return t.name == "TestRollingUpgrade" })
			if step == "processes" && !upgrades {
				t.Errorf("slice %d has no rolling upgrade", n)
			}
		}
		whole := slices.Equal(slice{"long", 1}.pick(step, tests), all)
		if whole != (step == "long" || step == "processes") {
			t.Errorf("SLICE=long has the whole step %s: %v", step, whole)
		}
	}
}

func TestExceptionsAreUpToDate(t *testing.T) {
	tests := repository(t)
	makefile := read(t, "Makefile")
	ci := read(t, ".ci/run") + strings.Join(commandsOfAllSlices(tests, "commands"), "\n")
	for _, e := range exceptions {
		if !slices.ContainsFunc(tests, e.matches) {
			t.Errorf("%s has no test %s", e.dir, e.names)
		}
		target := strings.Fields(strings.Replace(e.command, " WHAT=", ".", 1))[1]
		if !strings.Contains(makefile, "\n"+target+":") && !strings.Contains(makefile, "\n"+target+" =") {
			t.Errorf("the Makefile does not have %q", e.command)
		}
		if e.reason == inCI && !strings.Contains(ci, e.command) {
			t.Errorf("CI does not run %q", e.command)
		}
	}
}

func TestCIRunsEachStepAndSeed(t *testing.T) {
	t.Chdir("../..")
	for _, step := range steps {
		if !regexp.MustCompile(`(?m)^(step|later) .* \./test/slice ` + step + `\b`).MatchString(read(t, ".ci/run")) {
			t.Errorf(".ci/run lacks the step %s", step)
		}
	}
	next := 1
	for _, command := range commandsOfAllSlices(nil, "sim")[:simTurns] {
		var n, from int
		if _, err := fmt.Sscanf(command, "make sim STEPS=150 N=%d ARGS='-from %d'", &n, &from); err != nil || from != next {
			t.Fatalf("%q does not begin with seed %d: %v", command, next, err)
		}
		next += n
	}
	if flags := fmt.Sprintf("-steps 150 -n %d ", next-1); !strings.Contains(read(t, "Makefile"), flags) {
		t.Errorf("the slices have %q, unlike 'make sim WHAT=ci'", flags)
	}
}

func TestOnlyGoFilesChooseTheSlice(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	t.Chdir(t.TempDir())
	after := func(command string) uint32 {
		t.Helper()
		var out strings.Builder
		if err := runAll(&out, []string{command}, false); err != nil {
			t.Fatal(err, &out)
		}
		hash, err := hashSources()
		if err != nil {
			t.Fatal(err)
		}
		return hash
	}
	first := after("git init && mkdir p && echo a >p/a.go && git add .")
	if after("echo a >README.md && git add . && echo b >stray.go") != first {
		t.Error("a document or a file that git does not know changes the hash")
	}
	if changed := after("echo b >p/a.go"); changed == first || after("git add p") != changed {
		t.Error("a changed Go file must change the hash, also before it is added")
	}
}

func TestWrongSliceIsRefused(t *testing.T) {
	for _, name := range []string{"0", "-1", strconv.Itoa(count + 1), "every"} {
		if s, err := choose(name); err == nil {
			t.Errorf("SLICE=%s chooses slice %s", name, s)
		}
	}
}

func TestFailureIsReportedAfterAllCommands(t *testing.T) {
	var out strings.Builder
	err := runAll(&out, []string{"exit 3", "echo second"}, false)
	if err == nil || !strings.HasSuffix(out.String(), "\nsecond\n") {
		t.Errorf("error %v after the output:\n%s", err, &out)
	}
}
