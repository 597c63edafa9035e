//go:build integration

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestChangeOfAnOperationAddsOneZero(t *testing.T) {
	before, err := os.ReadFile(filepath.Join("../..", operationFile))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "cluster.go")
	if err := os.WriteFile(file, before, 0o600); err != nil {
		t.Fatal(err)
	}

	if err := changeOperation(file); err != nil {
		t.Fatal(err)
	}

	after, err := os.ReadFile(file)
	if err != nil || len(after) != len(before)+1 || !strings.Contains(string(after), `path:"node" min:"0`) {
		t.Errorf("the file has %d bytes after %d: %v", len(after), len(before), err)
	}
}
