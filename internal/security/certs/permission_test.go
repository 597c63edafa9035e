package certs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/hint"
)

// The error of an unreadable key names the owner and the mode, and the hint has the command that helps.
func TestPermissionIsExplained(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.key")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	err := explainPermission(file, &fs.PathError{Op: "open", Path: file, Err: fs.ErrPermission})
	for _, want := range []string{"may not read " + file, "has the mode 0600 and belongs to " + UserName(os.Getuid())} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %s", err, want)
		}
	}
	if want := fmt.Sprintf("as root: chown %s %s", UserName(os.Getuid()), file); !strings.Contains(hint.Of(err), want) {
		t.Errorf("hint %q, want %q", hint.Of(err), want)
	}
	if other := explainPermission(file, fs.ErrNotExist); !errors.Is(other, fs.ErrNotExist) || hint.Of(other) != "" {
		t.Errorf("another error was changed: %v", other)
	}
}
