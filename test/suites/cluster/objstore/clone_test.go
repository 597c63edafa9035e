//go:build long

package objstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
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

// decode is prints for a command that changes nothing. It also runs it with --json, and decodes that output.
func (o operator) decode(command string, into any, texts ...string) {
	o.t.Helper()
	o.prints(command, texts...)
	o.MustJSON(into, strings.Fields(command)...)
}

// says runs a command that must succeed, and compares its output with the golden file.
func (o operator) says(command string, masks ...testkit.Mask) {
	o.t.Helper()
	o.golden(command, o.prints(command), masks)
}

// fails runs a command that must fail, and compares its exit status and its message with the golden file.
func (o operator) fails(command string, masks ...testkit.Mask) {
	o.t.Helper()
	out, err := o.CLI(strings.Fields(command)...)
	if err == nil {
		o.t.Fatalf("%s has not failed:\n%s", command, out)
	}
	o.golden(command+" fails", out+strings.TrimPrefix(err.Error(), "chronik "+command+": "), masks)
}

func (o operator) golden(command, text string, masks []testkit.Mask) {
	o.t.Helper()
	masks = slices.Concat(masks, varying)
	for _, mask := range masks {
		command = mask(command)
	}
	testkit.Golden(o.t, command, text, masks...)
}

// varying removes what differs between the runs of all tests.
var varying = []testkit.Mask{
	testkit.MaskPattern(`(as of|--at) (yesterday )?\d\d:\d\d:\d\d`, "${1} <time>"),
	testkit.MaskTimes, testkit.MaskPorts, testkit.MaskPadding,

	// These depend on the batches of the producer, on the end of its transactions, and on the speed of the copy.
	testkit.MaskPattern(`\b\d+ B\b`, "<bytes>"),
	testkit.MaskPattern(`(?m)^.*(was compacted or had transactions|may lack records after).*\n`, ""),
	testkit.MaskPattern(`(?m)^(created topic orders)\b.*`, "${1}"),
}

func (o operator) produce(args, lines string) {
	o.t.Helper()
	if out, err := o.CLIInput(lines, strings.Fields("produce "+args)...); err != nil {
		o.t.Fatalf("%v\n%s", err, out)
	}
}

// recoveryPoint waits until the object store has a recovery point from after the call, and returns it.
func (o operator) recoveryPoint() string {
	o.t.Helper()
	began, at := time.Now(), ""
	o.Eventually(time.Minute, "a recovery point", func() error {
		last := time.Now().Truncate(time.Second).Add(-time.Second)
		at = last.UTC().Format(time.RFC3339)
		if last.Before(began) {
			return errors.New("the last whole second is too early")
		}
		for _, topic := range []string{"orders", "prices"} {
			if out, err := o.CLI("backup", "restore", topic, "--at", at, "--as", "x", "--dry-run"); err != nil {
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
	at := o.recoveryPoint()
	o.produce("prices --key-separator =", "c=3\n")

	o.says("topic clone orders test --dry-run")
	o.says("topic clone orders test --wait")
	testkit.NoErr(t, o.CheckRecords("test", 0, 4, value))
	o.prints("consume test --group billing --max 1 --format %o", "3")
	o.fails("topic clone orders test")
	o.says("topic clone prices prices-now")
	o.says("backup restore prices --as prices-then --at " + at)
	o.prints("topic describe prices-then", "config cleanup.policy=compact")

	o.fails("backup restore orders --tiered --at " + at)
	o.fails("backup restore orders --at yesterday")
	o.fails("backup restore orders --at last --from file:///elsewhere")
	o.prints("topic delete orders")
	o.says("backup restore orders --as anew") // they are remote
	testkit.NoErr(t, o.CheckRecords("anew", 0, 4, value))
	var got api.Cloned
	testkit.NoErr(t, json.Unmarshal([]byte(o.prints("backup restore orders --tiered -o json")), &got))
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
	o.fails("backup restore orders --dry-run")
	o.fails("backup restore orders --as orders")
	o.prints("topic delete orders")
	for _, dry := range []string{" --dry-run", ""} {
		o.fails("backup restore orders --as a.b" + dry)
		o.fails("backup restore orders --as a_b" + dry)
		o.fails("topic clone prices a_b" + dry)
		o.says("backup restore orders --as anew" + dry)
		o.says("backup restore orders --tiered" + dry)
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
