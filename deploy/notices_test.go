//go:build integration

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// writeTree writes executable files below dir.
func writeTree(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		file := filepath.Join(dir, name)
		testkit.NoErr(t, os.MkdirAll(filepath.Dir(file), 0o700))
		testkit.NoErr(t, os.WriteFile(file, []byte(content), 0o700))
	}
}

// TestNotices uses a fake go command, for which the name of a binary is the one module that it links.
func TestNotices(t *testing.T) {
	dir := t.TempDir()
	writeTree(t, dir, map[string]string{
		"go": `#!/bin/sh
case $1 in
  version) [ "$3" = nothing ] || echo "dep $3" ;;
  env) echo "${0%/*}/root" ;;
  list) echo "$5 v1 ${0%/*}/$5" ;;
esac`,
		"root/LICENSE": "<runtime>", "good/LICENSE.md": "<licence>", "good/NOTICE": "<notice>",
		"good/copied/LICENSE": "<copied>",
		"bare/NOTICE":         "text", "bare/license.go": "code", "bare/copied/LICENSE": "text", "empty/LICENSE": "",
	})
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))

	got := string(testkit.Must(exec.Command("package/notices.sh", "good v1").Output()))
	console := string(testkit.Must(os.ReadFile("../internal/server/console/dist/licenses.txt")))
	for _, want := range []string{"<runtime>", "<licence>", "<notice>", "<copied>", console} {
		if !strings.Contains(got, want) {
			t.Errorf("the notices lack %.40q", want)
		}
	}

	for _, binary := range []string{"bare v1", "empty v1", "good v2", "nothing"} {
		var message strings.Builder
		cmd := exec.Command("package/notices.sh", binary)
		cmd.Stderr = &message
		if cmd.Run() == nil {
			t.Errorf("%s is accepted", binary)
		}
		testkit.Golden(t, binary, message.String())
	}
}
