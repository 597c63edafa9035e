//go:build integration

package cli

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

func TestDeleteRecords(t *testing.T) {
	o := newOperator(t)
	o.produces("orders --partition 1", "x\ny\n")
	o.shows("group reset billing --topic orders --create --to 1")
	const del = "topic delete-records orders "
	o.misused(del + "--before 1")
	o.misused(del + "--before 2099-01-01")
	o.misused(del + "--partition 0")
	o.refuses(del + "--before 3 --all-partitions")
	o.refuses(del + "--before 1 --partition 2")
	o.refuses("topic delete-records missing --before 1")
	o.says(del + "--partition 0 --before 3 --dry-run")
	o.answering("no", del+"--partition 0 --before 3", 1)
	o.says(del + "--before 1h")
	o.consumes("orders --from-beginning -e", "a b c d e x y")

	o.says(del+"--partition 0 --before 3", "0 0 3 3")
	o.consumes("orders --from-beginning -e", "d e x y")
	o.says(del+"--partition 0 --before 2", "0 3 3 0")
	o.shows(del+"--all-partitions --before 1 --json", `"records": 1,`, `"dry_run": false`)
	o.says("topic empty orders --dry-run")
	o.says(del + "--before 0s")
	o.says("topic empty orders")

	o.shows("topic create table --partitions 1 --config cleanup.policy=compact")
	o.refuses("topic delete-records table --before 0")
}

func TestCommandsWithoutEffectSaySo(t *testing.T) {
	o := newOperator(t)
	for _, line := range []string{
		"topic alter orders --config retention.ms=7d", "topic alter orders --delete-config retention.ms",
		"group alter g --config share.auto.offset.reset=earliest", "group alter g --delete-config share.auto.offset.reset",
	} {
		o.says(line)
		o.says(line)
		o.says(line + " --dry-run")
		o.shows(line+" --json", `"altered": false`)
	}
	o.says("topic alter orders --delete-config retention")
	o.says("topic alter orders --replication-factor 1")
	o.shows("quota set --user anna --produce 1MB")
	o.says("quota remove --user anna")
	o.says("quota remove --user anna")
	o.says("cluster drain 1 --cancel")
	o.says("group delete --match x*")
}

func TestTopicIDsAreAccepted(t *testing.T) {
	o := newOperator(t)
	idOf := func() string { return regexp.MustCompile(`\S{22}==`).FindString(o.shows("topic list -o wide")) }
	id := idOf()
	o.shows("topic describe "+id, "[1] [1] 0 5")
	o.shows("topic alter "+id+" --config retention.ms=7d --json", `"altered": true`)
	o.produces(id+" --partition 0", "f\n")
	o.consumes(id+" orders --from-beginning -e", "a b c d e f")

	for strings.HasPrefix(ident.TopicRef(id), "-") { // such a name looks like a flag
		o.shows("topic delete orders")
		o.shows("topic create orders --partitions 2")
		id = idOf()
	}
	name := ident.TopicRef(id)
	o.transcript.Mask(name, "<id>")
	o.shows("topic create " + name)
	o.says("topic delete "+name, name) // the name wins
	o.says("topic delete "+name, "orders")
	o.refuses("topic describe "+name, name)
}

func TestScriptsGetTheWarnings(t *testing.T) {
	o := newOperator(t)
	o.says("topic alter orders --partitions 3 --dry-run")
	o.says("topic alter orders --partitions 3")
	o.says("group alter new --config share.auto.offset.reset=earliest --dry-run")
	o.shows("topic create dlq.orders --config errors.deadletterqueue.group.enable=true")
	o.shows("group alter workers --config errors.deadletterqueue.topic.name=dlq.orders")
	o.says("topic delete orders --dry-run")
	o.says("topic delete dlq.orders --dry-run")
}

func TestResetSpellings(t *testing.T) {
	o := newOperator(t)
	const reset = "group reset billing --topic orders "
	o.shows(reset+"--create --to end", "orders 0 - 5 5")
	o.says(reset + "--to latest")
	o.says(reset + "--to-earliest")
	o.shows(reset+"--to-offset 2 --partition 0 --execute", "orders 0 5 2 5")
	o.says(reset+"--to-datetime 2020-01-01T00:00:00.000 --execute", "2020-01-01T00:00:00Z", "orders 0 2 0 5")
	o.shows(reset + "--to latest")
	o.misused(reset + "--to-latest --to 1")
	o.misused(reset)
	o.says(reset+"--to earliest", "orders 0 5 0 5")
	o.says(reset + "--to earliest")
}

func TestBackupsAcceptTheListedID(t *testing.T) {
	t.Parallel()
	o := &operator{t: t}
	o.kafka, o.admin = startNodeWith(t, map[string]string{"object_store.url": "file://" + t.TempDir()})
	o.shows("health --wait 30s")
	o.produces("orders", "a\n")
	o.await("a backup", func() bool { _, code := o.run("backup now", ""); return code == 0 })
	var topics []struct{ Topic, ID string }
	testkit.NoErr(t, json.Unmarshal([]byte(o.shows("topic list --json")), &topics))
	o.shows("topic delete orders")
	for _, command := range []string{
		"backup list", "backup verify", "backup restore --dry-run", "backup forget --dry-run",
		"backup restore --tiered --dry-run",
	} {
		if out := o.shows(command + " " + topics[len(topics)-1].ID); !strings.Contains(out, "orders") {
			t.Errorf("%s: %s", command, out)
		}
	}
}

func TestTieredRestore(t *testing.T) {
	t.Parallel()
	o := &operator{t: t}
	o.kafka, o.admin = startNodeWith(t, map[string]string{"object_store.url": "file://" + t.TempDir()})
	o.shows("health --wait 30s")
	o.shows("topic create prices --config cleanup.policy=compact")
	o.shows("topic create orders --partitions 1 --config retention.ms=7d")
	o.produces("orders", "a\nb\n")
	o.shows("group reset billing --topic orders --to 1 --create")
	o.await("a backup", func() bool { _, code := o.run("backup now", ""); return code == 0 })
	o.shows("topic delete orders")

	o.shows("backup restore orders --tiered", "stay in the object store", "is complete",
		"chronik topic alter orders --delete-config retention.bytes --config retention.ms=604800000")
	o.shows("topic describe orders", "remote.storage.enable=true")
	o.shows("consume orders --group billing --max 1 --format %o=%v", "1=b")

	o.refuses("backup restore prices --tiered --as old-prices")
	if topics := o.shows("topic list"); strings.Contains(topics, "old-prices") {
		t.Errorf("the refused restore has created a topic:\n%s", topics)
	}
}
