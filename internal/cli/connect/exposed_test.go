package connect

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

func TestWarningOfAReadablePassword(t *testing.T) {
	dir := testkit.Must(os.MkdirTemp("/tmp", "client")) //nolint:usetesting // others cannot enter t.TempDir
	t.Cleanup(func() { testkit.NoErr(t, os.RemoveAll(dir)) })
	path, link := filepath.Join(dir, "client"), filepath.Join(dir, "link")
	writeFiles(t, map[string]string{path: "security.protocol=SASL_PLAINTEXT\nsasl.username=ada\nsasl.password=secret"})
	testkit.NoErr(t, os.Symlink(path, link))
	_, screen := harness.Terminal(t)

	for name, c := range map[string]struct {
		path      string
		dir, file os.FileMode
		errs      io.Writer
		warns     bool
	}{
		"readable":            {path, 0o755, 0o644, screen, true},
		"a script":            {path, 0o755, 0o644, io.Discard, false},
		"for a group":         {path, 0o755, 0o640, screen, false},
		"a private directory": {path, 0o700, 0o644, screen, false},
		"of Docker":           {path, 0o755, 0o444, screen, false},
		"of Kubernetes":       {link, 0o755, 0o644, screen, false},
	} {
		testkit.NoErr(t, os.Chmod(dir, c.dir))
		testkit.NoErr(t, os.Chmod(path, c.file))
		command, target := &cobra.Command{}, &Target{file: testkit.Must(clientconfig.Read(c.path))}
		command.SetErr(c.errs)

		target.warnOfFile(command)
		if got := strings.Join(target.warnings, ""); strings.Contains(got, "chmod") != c.warns {
			t.Errorf("%s: the warning is %q", name, got)
		}
	}
}
