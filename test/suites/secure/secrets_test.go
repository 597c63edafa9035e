//go:build long

package secure

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

// TestSecrets plants passwords and finds them in no log, error, metric, setting, answer or file of a node (rule A22).
func TestSecrets(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Secure: true, Set: []string{"log.level=debug"}})
	admin := c.ClientFile()
	f, err := clientconfig.Read(admin)
	if err != nil {
		t.Fatal(err)
	}
	const typed, wrong = "Kastanie-4711-typed", "Kastanie-4712-wrong"
	secrets := []string{f.Password, typed, wrong}
	must(t, c, admin, typed, "user", "create", "billing", "--password-file", "-")
	text, err := os.ReadFile(admin)
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string][]byte{}
	// it is refused
	out, _ := as(t, c, save(t, "wrong.properties", strings.Replace(string(text), f.Password, wrong, 1)), "", "status")
	seen["the error of a wrong password"] = []byte(out)
	must(t, c, admin, "", "snapshot", "create")
	for _, n := range c.Nodes() {
		seen[fmt.Sprintf("the command line of node %d", n.ID)] = []byte(strings.Join(n.Argv, " "))
		args := append([]string{"config", "print"}, n.Argv[2:]...)
		seen[fmt.Sprintf("'config print' of node %d", n.ID)] = []byte(must(t, c, "", "", args...))
		for _, path := range []string{"/metrics", "/v1/cluster", "/v1/state", "/v1/security"} {
			body, err := c.GetText(n.ID, path)
			if err != nil {
				t.Errorf("node %d: %v", n.ID, err)
			}
			seen[fmt.Sprintf("%s of node %d", path, n.ID)] = body
		}
		settings, err := kadm.NewClient(c.Client()).DescribeBrokerConfigs(t.Context(), int32(n.ID))
		b, err2 := json.Marshal(settings)
		if err != nil || err2 != nil {
			t.Error(err, err2)
		}
		seen[fmt.Sprintf("settings of node %d", n.ID)] = b
	}
	err = filepath.WalkDir(c.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil // a node may have removed it
		}
		if d.IsDir() && d.Name() == "secure" {
			return fs.SkipDir // the files for clients
		}
		if d.Type().IsRegular() {
			if b, err := os.ReadFile(path); err == nil {
				seen[path] = b
			}
		}
		return nil
	})
	if err != nil || len(seen) < 20 {
		t.Fatalf("%d places, %v", len(seen), err)
	}
	hasSecret := func(content []byte) bool {
		return slices.ContainsFunc(secrets, func(s string) bool { return bytes.Contains(content, []byte(s)) })
	}
	if !hasSecret(text) {
		t.Error("the search does not find the password in the client file")
	}
	for place, content := range seen {
		if hasSecret(content) {
			t.Errorf("%s has a password", place)
		}
	}
}
