//go:build integration

package main

import (
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// extend adds a pause, and then n commits with a gap between them. Their hashes are their indexes.
func extend(history []commit, pause time.Duration, n int, gap time.Duration) []commit {
	at := time.Unix(0, 0)
	if len(history) > 0 {
		at = history[len(history)-1].time
	}
	for i := range n {
		history = append(history, commit{strconv.Itoa(len(history)), at.Add(pause + time.Duration(i)*gap)})
	}
	return history
}

func minutes(t *rapid.T, least, most int) time.Duration {
	return time.Duration(rapid.IntRange(least, most).Draw(t, "minutes")) * time.Minute
}

func anyHistory(t *rapid.T) (history []commit) {
	for range rapid.IntRange(1, 40).Draw(t, "series") {
		history = extend(history, minutes(t, 0, 600), rapid.IntRange(1, 12).Draw(t, "commits"), minutes(t, 0, 30))
	}
	return history
}

func TestChangeHasAllRecentCommitsAndIsBounded(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		history := anyHistory(t)
		base, last := slices.Index(history, inferBase(history)), len(history)-1
		if age := history[last].time.Sub(history[base].time); base > 0 && age < changeSpan {
			t.Fatalf("the base is only %v old", age)
		}
		if end := last - anchorStride; end > base && history[end].time.Sub(history[base+1].time) >= changeSpan {
			t.Fatalf("the change has the commits %d to %d", base+1, last)
		}
	})
}

func TestRepairsKeepTheBase(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		history := anyHistory(t)
		landed := len(history) - 1
		history = extend(history, minutes(t, 0, 600), 60, minutes(t, 0, 3))
		base := inferBase(history)
		if slices.Index(history, base) > landed {
			t.Fatalf("the base %s is after the last landing %d", base.hash, landed)
		}

		for range 3 {
			history = extend(history, minutes(t, 11, 3000), rapid.IntRange(1, 5).Draw(t, "commits"), minutes(t, 0, 60))
			if got := inferBase(history); got != base {
				t.Fatalf("a repair moves the base from %s to %s", base.hash, got.hash)
			}
		}
	})
}

func TestChangeComesFromGit(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	t.Chdir(t.TempDir())
	for _, who := range []string{"AUTHOR", "COMMITTER"} {
		t.Setenv("GIT_"+who+"_NAME", "test")
		t.Setenv("GIT_"+who+"_EMAIL", "test@localhost")
	}
	t.Setenv("GIT_CONFIG_GLOBAL", "/dev/null")
	shell := func(command string) {
		t.Helper()
		var out strings.Builder
		if err := runAll(&out, []string{command}, false); err != nil {
			t.Fatal(err, &out)
		}
	}
	commitAt := func(hour int, edit, message string) {
		t.Helper()
		t.Setenv("GIT_COMMITTER_DATE", fmt.Sprintf("2030-01-01T%02d:00:00Z", hour))
		shell(fmt.Sprintf("%s && git add -A && git commit -m subject -m '%s'", edit, message))
	}
	expect := func(base, want string) change {
		t.Helper()
		c, err := findChange(base)
		if got := fmt.Sprint(c.commits, c.files, c.retests); err != nil || got != want {
			t.Fatalf("got %s, want %s: %v", got, want, err)
		}
		return c
	}

	commitAt(0, "git init && echo a >first.go", "")
	commitAt(1, "echo b >landed.go", "CI-Retest: TestOld")
	for i := range repairCommits + 1 {
		commitAt(8, fmt.Sprintf("echo %d >work.go", i), "")
	}
	failed := expect("", "6 [work.go] []")

	commitAt(20, "mv first.go moved.go", "CI-Retest: TestFailed\nCI-Retest: make examples")
	repaired := expect("", "7 [first.go moved.go work.go] [TestFailed make examples]")
	if repaired.base != failed.base {
		t.Error("the repair has another base, and so another lot")
	}

	commitAt(21, "echo c >last.go", "CI-Base: HEAD~1")
	expect("", "1 [last.go] []")

	shell("echo d >landed.go && echo e >new.go && echo f >notes.txt")
	expect("HEAD", "0 [landed.go new.go] []")
	_, err := findChange("nowhere")
	if err == nil || !strings.Contains(err.Error(), `"nowhere", from BASE, is no commit`) {
		t.Errorf("got %v for an unknown base", err)
	}
}
