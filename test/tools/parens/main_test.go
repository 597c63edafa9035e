package main

import (
	"os"
	"path/filepath"
	"testing"

	"chronik/internal/base/testkit"
)

func TestConditions(t *testing.T) {
	for condition, want := range map[string]string{
		"a || b || c":                  "a || b || c",
		"(a || b) && c":                "(a || b) && c",
		"a || !(b && c)":               "a || !(b && c)",
		"a || b && c":                  "a || (b && c)",
		"a && b && c || d ||\ne && f":  "(a && b && c) || d ||\n(e && f)",
		"a && f(b || c && d) || e":     "(a && f(b || (c && d))) || e",
		"(a && b || c) && d || e == f": "(((a && b) || c) && d) || e == f",
	} {
		const header = "package p\nvar _ = "
		root := t.TempDir()
		path := filepath.Join(root, "below", "p.go")
		testkit.NoErr(t, os.Mkdir(filepath.Dir(path), 0o700))
		testkit.NoErr(t, os.WriteFile(path, []byte(header+condition), 0o600))

		if err := checkTree(root, false); (err == nil) != (condition == want) {
			t.Errorf("the check of %q returns %v", condition, err)
		}
		if got := string(testkit.Must(os.ReadFile(path))); got != header+condition {
			t.Errorf("the check of %q has changed the file to %q", condition, got)
		}

		testkit.NoErr(t, checkTree(root, true))
		if got := string(testkit.Must(os.ReadFile(path))); got != header+want {
			t.Errorf("%q becomes %q, want %q", condition, got[len(header):], want)
		}
	}
}

func TestUnreadableInputFails(t *testing.T) {
	root := t.TempDir()
	if checkTree(filepath.Join(root, "missing"), false) == nil {
		t.Error("a missing folder passes")
	}

	testkit.NoErr(t, os.WriteFile(filepath.Join(root, "p.go"), []byte("package p\nvar _ = a ||"), 0o600))
	if checkTree(root, false) == nil {
		t.Error("a file with a syntax error passes")
	}
}
