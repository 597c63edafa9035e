package user

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
)

func loginOf(brokers string) *clientconfig.File {
	return &clientconfig.File{Bootstrap: brokers, Mechanism: clientconfig.ScramSHA512, User: "ada", Password: "second"}
}

func TestPasswordThatMayBeValidIsKept(t *testing.T) {
	for name, c := range map[string]struct {
		change error
		kept   bool
	}{
		"refused":     {kerr.ClusterAuthorizationFailed, false},
		"no majority": {kerr.RequestTimedOut, true},
		"interrupted": {context.Canceled, true},
		"no rename":   {nil, true},
	} {
		o := &outFile{path: filepath.Join(t.TempDir(), "client")}
		testkit.NoErr(t, o.prepare(loginOf("127.0.0.1:1"), ""))
		if c.change == nil {
			testkit.NoErr(t, os.Mkdir(o.path, 0o700))
		}

		err := o.finish(c.change)
		text, _ := os.ReadFile(o.temp)
		if err == nil || strings.Contains(string(text), "second") != c.kept ||
			strings.Contains(hint.Of(err), o.temp) != c.kept {
			t.Errorf("%s: %v; %s; the temporary file has %q", name, err, hint.Of(err), text)
		}
		if _, err := os.ReadFile(o.path); err == nil {
			t.Errorf("%s: the file was written", name)
		}
	}
}

func TestFileOfAnotherClusterStays(t *testing.T) {
	o := &outFile{path: filepath.Join(t.TempDir(), "client")}
	testkit.NoErr(t, o.prepare(loginOf("127.0.0.1:1"), ""))
	testkit.NoErr(t, o.finish(nil))

	if _, err := o.content(loginOf("127.0.0.1:2"), ""); err == nil {
		t.Error("the file of another cluster would be replaced")
	}
	testkit.Must(o.content(loginOf("127.0.0.1:2,127.0.0.1:1"), "")) // the cluster has grown
}
