//go:build long

package objstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// operator runs commands on a cluster of real processes.
type operator struct {
	*harness.Cluster
	t *testing.T
}

// prints runs a command that must succeed and print these texts.
func (o operator) prints(command string, texts ...string) string {
	o.t.Helper()
	out, err := o.CLI(strings.Fields(command)...)
	if err != nil {
		o.t.Fatalf("%s: %v\n%s", command, err, out)
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			o.t.Fatalf("%s does not say %q:\n%s", command, text, out)
		}
	}
	return out
}

func (o operator) refuses(command, text string) {
	o.t.Helper()
	if out, err := o.CLI(strings.Fields(command)...); err == nil || !strings.Contains(out+err.Error(), text) {
		o.t.Fatalf("%s does not fail with %q: %v\n%s", command, text, err, out)
	}
}

func (o operator) produce(args, lines string) {
	o.t.Helper()
	if out, err := o.CLIInput(lines, strings.Fields("produce "+args)...); err != nil {
		o.t.Fatalf("%v\n%s", err, out)
	}
}

// restorePoint waits until the object store has a restore point from after the call, and returns it.
func (o operator) restorePoint() string {
	o.t.Helper()
	began, at := time.Now(), ""
	o.Eventually(time.Minute, "a restore point", func() error {
		last := time.Now().Truncate(time.Second).Add(-time.Second)
		at = last.UTC().Format(time.RFC3339)
		if last.Before(began) {
			return errors.New("the last whole second is too early")
		}
		for _, topic := range []string{"orders", "prices"} {
			if out, err := o.CLI("topic", "restore", topic, "--at", at, "--as", "x", "--dry-run"); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
		}
		return nil
	})
	return at
}

// TestCloneCommands clones and restores a tiered and a compacted topic.
func TestCloneCommands(t *testing.T) {
	o := operator{harness.Start(t, harness.Options{Nodes: 1, Set: []string{
		"object_store.url=file://" + filepath.Join(t.TempDir(), "store"), "object_store.upload_interval=1s",
		"group.partitions=2",
	}}), t}
	o.CreateTopic("orders", 1, "remote.storage.enable=true", "local.retention.bytes=1", "segment.bytes=1048576")
	o.CreateTopic("prices", 2, "cleanup.policy=compact")
	client := o.Client(kgo.DefaultProduceTopic("orders"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	value := func(n int) string { return strings.Repeat(fmt.Sprint(n), 530_000) }
	for n := range 4 {
		testkit.NoErr(t, client.ProduceSync(t.Context(), kgo.StringRecord(value(n))).FirstErr())
	}
	o.Eventually(time.Minute, "remote segments", func() error {
		local, err := kadm.NewClient(client).ListLocalLogStartOffsets(t.Context(), "orders")
		if got := local["orders"][0].Offset; err == nil && got != 3 {
			err = fmt.Errorf("the local records begin at %d, not at 3", got)
		}
		return err
	})
	o.produce("prices --key-separator =", "a=1\nb=2\n")
	o.prints("group reset billing --topic orders --to 3 --create")
	at := o.restorePoint()
	o.produce("prices --key-separator =", "c=3\n")

	o.prints("topic clone orders test --dry-run", "PARTITION", "dry run: topic test is not created")
	o.prints("topic clone orders test --wait", "1 partition as of ", ", 4 records; groups: billing\n",
		"copied its 2.1 MB",
		"chronik topic alter test --delete-config retention.bytes")
	testkit.NoErr(t, o.CheckRecords("test", 0, 4, value))
	o.prints("consume test --group billing --max 1 --format %o", "3")
	o.refuses("topic clone orders test", "topic test already exists")
	o.prints("topic clone prices prices-now", "is compacted", "cloned prices as prices-now: 2 partitions, 3 records")
	o.prints("topic restore prices --as prices-then --at "+at,
		"restored prices as prices-then: 2 partitions, 2 records")
	o.prints("topic describe prices-then", "config cleanup.policy=compact")

	o.refuses("topic restore orders --at "+at, "delete it and then restore it")
	o.refuses("topic restore orders --at yesterday", "want a time")
	o.refuses("topic restore orders --at last --from file:///elsewhere", "excludes --at")
	o.prints("topic delete orders")
	o.prints("topic restore orders --as anew", "restored orders as anew: 1 partition, 4 records") // they are remote
	testkit.NoErr(t, o.CheckRecords("anew", 0, 4, value))
	var got api.Cloned
	testkit.NoErr(t, json.Unmarshal([]byte(o.prints("topic restore orders -o json")), &got))
	if got.Topic != "orders" || got.Records != 4 || len(got.Groups) != 1 {
		t.Errorf("%+v", got)
	}
	testkit.NoErr(t, o.CheckRecords("orders", 0, 4, value))
}

// TestDryRuns: a dry run has the verdict of the real run, and both name the differences of the copy.
func TestDryRuns(t *testing.T) {
	o := operator{harness.Start(t, harness.Options{Set: []string{
		"object_store.url=file://" + filepath.Join(t.TempDir(), "store"), "group.partitions=1",
	}}), t}
	o.prints("topic create orders --partitions 1 --replication-factor 2")
	o.CreateTopic("prices", 1, "cleanup.policy=compact")
	o.CreateTopic("a.b", 2)
	o.produce("orders", "a\nb\n")
	o.prints("group reset billing --topic orders --to 1 --create")
	o.prints("snapshot create orders --upload")
	o.refuses("topic restore orders --dry-run", "topic orders already exists")
	o.prints("topic restore orders --as orders", "nothing to restore", "has the 2 records of its backup")
	o.prints("topic delete orders")
	for _, dry := range []string{" --dry-run", ""} {
		o.refuses("topic restore orders --as a.b"+dry, "has 2 partitions")
		o.refuses("topic restore orders --as a_b"+dry, "collides")
		o.refuses("topic clone prices a_b"+dry, "collides")
		o.prints("topic restore orders --as anew"+dry, "restored orders as anew: 1 partition, 2 records",
			"the offsets of group billing are left out", "from offset 0", "'--at last --as NEW' keeps both")
		o.prints("topic restore orders"+dry, "2 records; groups: billing", "orders is tiered", "keeps all records")
	}
	if out := o.prints("topic list"); !regexp.MustCompile(`anew +1 +2\n`).MatchString(out) {
		t.Errorf("the copy has another replication factor:\n%s", out)
	}
	// All records of the restored topic are remote.
	out, err := exec.Command(o.Exe, "topic", "delete", "orders", "--bootstrap", o.Bootstrap()[0]).CombinedOutput()
	if !regexp.MustCompile(`orders +1 +2 +[1-9]`).Match(out) {
		t.Errorf("%v\n%s", err, out)
	}
}
