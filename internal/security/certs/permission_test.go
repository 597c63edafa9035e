package certs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
)

// The error of an unreadable key names the owner and the mode, and the hint has the command that helps.
func TestPermissionIsExplained(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.key")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	err := explainPermission(file, &fs.PathError{Op: "open", Path: file, Err: fs.ErrPermission})
	// The user may be root, and the hint says "as root:" to everybody.
	user := testkit.MaskPattern(`(\w{3}|to) `+regexp.QuoteMeta(UserName(os.Getuid()))+`\b`, "$1 <user>")
	testkit.GoldenErr(t, "error", err, user)
	testkit.Golden(t, "hint", hint.Of(err), user)

	t.Setenv("CHRONIK_NODE_CONTAINER", "true")
	err = explainPermission(file, &fs.PathError{Op: "open", Path: file, Err: fs.ErrPermission})
	testkit.Golden(t, "hint in a container", hint.Of(err), testkit.MaskPattern(`(--user|chown) \d+`, "$1 <id>"))

	if other := explainPermission(file, fs.ErrNotExist); !errors.Is(other, fs.ErrNotExist) || hint.Of(other) != "" {
		t.Errorf("another error was changed: %v", other)
	}
}
