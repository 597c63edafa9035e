//go:build long

package objstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/objstore/layout"
	"chronik/test/harness"
)

// manualCommands returns the commands of the pages about backups and emergencies. Those for transactions run in the
// test of docs/operating.md.
func manualCommands(t *testing.T) (lines []string) {
	t.Helper()
	for _, name := range []string{"backups.md", "emergencies.md"} {
		page, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", name))
		if err != nil {
			t.Fatal(err)
		}
		for _, block := range regexp.MustCompile("(?ms)^ *```sh\n(.*?)\n *```$").FindAllSubmatch(page, -1) {
			for line := range strings.SplitSeq(string(block[1]), "\n") {
				lines = append(lines, strings.TrimPrefix(strings.TrimSpace(line), "chronik "))
			}
		}
	}
	return slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, "txn ") })
}

// awaitRestorePoint returns a complete restore point that is later than the call.
func awaitRestorePoint(t *testing.T, c *harness.Cluster) (at time.Time) {
	t.Helper()
	after := time.Now()
	c.Eventually(time.Minute, "a complete restore point", func() error {
		var ms api.RestorePoints
		out, err := c.CLI("snapshot", "list", "--moments", "--json")
		if err := errors.Join(err, json.Unmarshal([]byte(out), &ms)); err != nil {
			return err
		}
		for _, r := range ms.RestorePoints {
			if r.MissingRaftGroups == 0 && r.To.After(after) {
				at = r.To
				return nil
			}
		}
		return errors.New(out)
	})
	return at
}

// startNode runs a node beside the cluster until the test ends, and waits until it is ready.
func startNode(t *testing.T, c *harness.Cluster, args []string, adminPort int) {
	t.Helper()
	harness.Exec(t, harness.Node{Argv: append([]string{c.Exe}, args...)})
	c.Eventually(30*time.Second, "the restored node is ready", func() error {
		resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/readyz", adminPort))
		if err != nil {
			return err
		}
		if resp.StatusCode != http.StatusOK {
			err = errors.New(resp.Status)
		}
		return errors.Join(err, resp.Body.Close())
	})
}

// TestManual runs the commands of the manual for backups, tiers, clones, restores and a recovery.
func TestManual(t *testing.T) {
	t.Parallel()
	url := "file://" + filepath.Join(t.TempDir(), "store")
	c := harness.Start(t, harness.Options{Set: []string{"object_store.url=" + url, "object_store.upload_interval=1s"}})
	c.CreateTopic("orders", 2)
	out, err := c.CLIInput(records(1, 100), "produce", "orders")
	must(t, out, err)
	base := harness.FreeBase(t, 1)
	drillAdmin := fmt.Sprint("127.0.0.1:", base+200)
	actual := strings.NewReplacer("'2026-12-26 19:45'", layout.RestorePointText(awaitRestorePoint(t, c)),
		"file:///mnt/backups/chronik", url, "clicks", "orders", "kafka-1.example.com:9292", drillAdmin,
		"/var/lib/chronik", filepath.Join(t.TempDir(), "restored"), "drill-1", filepath.Join(t.TempDir(), "drill"),
		"19092", fmt.Sprint(base), "19192", fmt.Sprint(base+100), "19292", fmt.Sprint(base+200))
	left := manualCommands(t)
	// take returns the shortest command that contains part.
	slices.SortStableFunc(left, func(a, b string) int { return len(a) - len(b) })
	take := func(part string) []string {
		t.Helper()
		k := slices.IndexFunc(left, func(line string) bool { return strings.Contains(line, part) })
		if k < 0 {
			t.Fatalf("the manual has no command %q among %q", part, left)
		}
		args := strings.Fields(actual.Replace(left[k]))
		left = slices.Delete(left, k, k+1)
		return args
	}
	run := func(part, want string, more ...string) {
		t.Helper()
		args := append(take(part), more...)
		out, err := c.CLI(args...)
		t.Logf("chronik %s\n%s", strings.Join(args, " "), out)
		if !strings.Contains(must(t, out, err), want) {
			t.Errorf("want %q", want)
		}
	}
	run("snapshot create", "orders-1")
	run("snapshot verify", "good")
	run("snapshot list", "MISSING GROUPS")
	run("--data-dir drill-1", "retention is paused for 1 topic")
	startNode(t, c, take("start"), base+200)
	drill := fmt.Sprint("--bootstrap=127.0.0.1:", base)
	run("status", "not-joined")
	run("topic describe orders --bootstrap", "100")
	run("cluster release --dry-run", "would remove 0 of 100 records", drill)
	run("cluster release orders", "released 1 topic", drill)
	run("cluster release", "nothing to release", drill)
	run("topic alter", "")
	run("topic describe", "remote.storage.enable=true")
	run("topic clone", "100 records", "--wait")
	run("topic restore", "orders")
	run("topic restore orders --at", "100 records", "--wait")
	run("/var/lib/chronik --at", "orders-1")
	run("--node-id 1 --data-dir /var/lib/chronik --dry-run", "nothing was changed")
	run("--node-id 1 --data-dir /var/lib/chronik", "is now node 1")
	run("cluster recover --data-dir /var/lib/chronik --dry-run", "nothing was changed")
	run("cluster recover", "is now node 1")
	run("snapshot forget", "removed the past")
	awaitRestorePoint(t, c)
	out, err = c.CLI("topic", "delete", "orders")
	must(t, out, err)
	run("topic restore orders", "100 records")
	if len(left) > 0 {
		t.Errorf("no test runs these commands of the manual: %q", left)
	}
}
