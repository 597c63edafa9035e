//go:build integration

// Package reference writes the files that are made from the code: the references of settings and of the admin API in
// docs/reference, and the types of the web console. Each test fails if its file is out of date. With
// CHRONIK_TEST_UPDATE=1 it writes the file.
package reference

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// upToDate compares a file of the repository with the text that it must have.
func upToDate(t *testing.T, name, want string) {
	t.Helper()
	if t.Failed() {
		return // the text is not complete
	}
	file := filepath.Join("..", "..", "..", name)
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is out of date: run CHRONIK_TEST_UPDATE=1 go test -tags integration ./test/suites/reference", name)
	}
}

// markdown returns the text with backticks in the place of ´, because a raw string cannot have them.
func markdown(text string) string { return strings.ReplaceAll(text, "´", "`") }
