//go:build long

package objstore

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// drillCommands returns the arguments of the drills in the manual.
func drillCommands(t *testing.T) (plain, keep []string) {
	t.Helper()
	page, err := os.ReadFile(filepath.Join("..", "..", "..", "..", "docs", "operate", "backups.md"))
	found := regexp.MustCompile("(?m)^```sh\nchronik (backup drill.*)\n```$").FindAllStringSubmatch(string(page), -1)
	if err != nil || len(found) != 2 {
		t.Fatalf("the manual has the drills %q, %v", found, err)
	}
	return strings.Fields(found[0][1]), strings.Fields(found[1][1])
}

// TestManualDrill follows the manual for a drill beside a secure cluster, to which a producer writes transactions.
func TestManualDrill(t *testing.T) {
	t.Parallel()
	plain, keep := drillCommands(t)
	store, tmp := filepath.Join(t.TempDir(), "store"), t.TempDir()
	c := harness.Start(t, harness.Options{
		Secure: true, Set: []string{"object_store.url=file://" + store, "object_store.upload_interval=1s"},
	})
	c.CreateTopic("orders", 2)
	c.CreateTopic("load", 3)
	out, err := c.CLIInput(records(1, 100), "produce", "orders")
	must(t, out, err)
	c.Must("consume", "orders", "--group", "billing", "--from-beginning", "--max", "40")
	defer writeTransactions(t, c, "load")()
	awaitRecoveryPoint(t, c)
	state := func() string {
		folders, err := os.ReadDir(store)
		folders = slices.DeleteFunc(folders, func(f os.DirEntry) bool { return f.Name() == ".tmp" })

		// A group with lag and without members counts as stuck after some time, with or without a drill. Its time
		// lag grows, too.
		changing := regexp.MustCompile(`(?m)^stuck: .*\n| +(\?|[0-9hm]+s) *$`)
		group := changing.ReplaceAllString(c.Must("group", "describe", "billing"), "")
		return fmt.Sprint(folders, err, c.Must("topic", "list"), c.Must("group", "list"), group,
			len(c.Must("consume", "orders", "--from-beginning", "--max", "100")))
	}
	before := state()
	command := func(args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), c.Exe, args...)
		cmd.Env = append(os.Environ(), "TMPDIR="+tmp, "CHRONIK_CLIENT="+c.ClientFile(),
			"CHRONIK_BOOTSTRAP="+c.Bootstrap()[0])
		return cmd
	}

	text, err := command(plain...).CombinedOutput()
	t.Logf("%s", text)
	want := regexp.MustCompile(`(?s)\nload +[1-9].*\norders +100 +100 +nothing\n.*of 1 group\nthe drill has passed\n$`)
	if err != nil || !want.Match(text) {
		t.Fatalf("%v, want %s", err, want)
	}
	for _, n := range c.Nodes() {
		metrics, err := c.GetText(n.ID, "/metrics")
		if err != nil || !strings.Contains(string(metrics), "\nchronik_archive_last_good_drill_timestamp_seconds 1") {
			t.Errorf("node %d has no good drill: %v", n.ID, err)
		}
	}

	kept := command(keep...)
	pipe, err := kept.StdoutPipe()
	if err := errors.Join(err, kept.Start()); err != nil {
		t.Fatal(err)
	}
	var advice string
	for lines := bufio.NewScanner(pipe); lines.Scan() && !strings.HasPrefix(lines.Text(), "Ctrl-C"); {
		if strings.Contains(lines.Text(), "chronik consume") {
			advice = strings.NewReplacer("chronik ", c.Exe+" ", "TOPIC", "orders").Replace(lines.Text())
		}
	}
	shell := exec.CommandContext(t.Context(), "sh", "-c", advice+" --max 100")
	shell.Env = kept.Env
	text, err = shell.Output()
	if err != nil || strings.Count(string(text), "\n") != 100 {
		t.Errorf("%s: %v: %s", advice, err, text)
	}
	if err := errors.Join(kept.Process.Signal(os.Interrupt), kept.Wait()); err != nil {
		t.Errorf("after Ctrl-C: %v", err)
	}

	if left, err := os.ReadDir(tmp); err != nil || len(left) > 0 {
		t.Errorf("the drills have left %v, %v", left, err)
	}
	if after := state(); after != before {
		t.Errorf("before the drills:\n%s\nafterwards:\n%s", before, after)
	}
	c.Must("backup", "verify")
}

// TestDrillOfUnreadableStore checks that the nodes learn of a drill that fails before it begins to restore.
func TestDrillOfUnreadableStore(t *testing.T) {
	t.Parallel()
	disk := filepath.Join(t.TempDir(), "disk")
	if err := os.Mkdir(disk, 0o700); err != nil {
		t.Fatal(err)
	}
	c := harness.Start(t, harness.Options{
		Set: []string{"object_store.url=file://" + disk + "/store", "object_store.upload_interval=1s"},
	})
	awaitRecoveryPoint(t, c)
	// A link to itself makes every path in the store an error, also for root.
	if err := errors.Join(os.Symlink(disk, disk+".link"), os.Rename(disk, disk+".old"),
		os.Rename(disk+".link", disk)); err != nil {
		t.Fatal(err)
	}
	if out, err := c.CLI("backup", "drill"); err == nil {
		t.Fatalf("the drill has passed:\n%s", out)
	}
	for _, n := range c.Nodes() {
		metrics, err := c.GetText(n.ID, "/metrics")
		if err != nil || !strings.Contains(string(metrics), "\nchronik_archive_last_failed_drill_timestamp_seconds 1") {
			t.Errorf("node %d has no failed drill: %v", n.ID, err)
		}
	}
}

// writeTransactions commits and aborts transactions in turn, from before its return until stop is called.
func writeTransactions(t *testing.T, c *harness.Cluster, topic string) (stop func()) {
	t.Helper()
	client := c.Client(kgo.TransactionalID("load"), kgo.DefaultProduceTopic(topic))
	ctx, cancel := context.WithCancel(t.Context())
	var writing sync.WaitGroup
	var ended atomic.Int64
	writing.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			err := client.BeginTransaction()
			for key := 0; err == nil && key < 5; key++ {
				err = client.ProduceSync(t.Context(), kgo.KeyStringRecord(fmt.Sprint(key), fmt.Sprint(n))).FirstErr()
			}
			if err := errors.Join(err, client.EndTransaction(t.Context(), n%3 != 2)); err != nil {
				t.Errorf("the producer: %v", err)
				return
			}
			ended.Add(1)
		}
	})
	c.Eventually(time.Minute, "the first transactions", func() error {
		if ended.Load() < 3 {
			return errors.New("too few")
		}
		return nil
	})
	return func() { cancel(); writing.Wait() }
}
