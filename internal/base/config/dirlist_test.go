package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestListOfDirectories(t *testing.T) {
	root := t.TempDir()
	for _, dir := range []string{"x,y", "used,/b/replicas", "emptied,/b"} {
		testkit.NoErr(t, os.MkdirAll(filepath.Join(root, dir), 0o700))
	}
	for dir, isList := range map[string]bool{
		"a,/b": true, "a, /b": true, "a,b": true, "a,": true, "emptied,/b": true,
		"used,/b": false, "x,y": false, "x,y/new": false,
	} {
		for _, name := range []string{"node.data_dir", "raftlog.dir"} {
			_, err := load(t, "", nil, map[string]string{name: root + "/" + dir})
			if (err != nil) != isList || (isList && !strings.Contains(err.Error(), "want one directory")) {
				t.Errorf("%s=%s: %v", name, dir, err)
			}
		}
	}
}
