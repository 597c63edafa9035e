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
	const del, unread = "topic delete-records orders ", `consumer group "billing" has not consumed 2 of these records`
	o.check(del+"--before 1", 2, []string{"needs --partition or --all-partitions"})
	o.check(del+"--before 2099-01-01", 2, []string{"in the future"})
	o.check(del+"--partition 0", 2, []string{"want an offset"})
	o.refuses(del+"--before 3 --all-partitions", "nothing was deleted", "beyond the end of orders-1")
	o.refuses(del+"--before 1 --partition 2", "no partition 2")
	o.refuses("topic delete-records missing --before 1", "missing")
	o.shows(del+"--partition 0 --before 3 --dry-run", "would delete 3 records of orders", unread)
	o.answering("no", del+"--partition 0 --before 3", 1, "delete 3 records of orders")
	o.shows(del+"--before 1h", "nothing to delete")
	o.consumes("orders --from-beginning -e", "a b c d e x y")

	o.shows(del+"--partition 0 --before 3", "deleted 3 records of orders", "0 0 3 3", unread)
	o.consumes("orders --from-beginning -e", "d e x y")
	o.shows(del+"--partition 0 --before 2", "nothing to delete", "0 3 3 0")
	o.shows(del+"--all-partitions --before 1 --json", `"records": 1,`, `"dry_run": false`)
	o.shows("topic empty orders --dry-run", "would remove 3 records", "has not consumed 3 of")
	o.shows(del+"--before 0s", "deleted 3 records")
	o.shows("topic empty orders", "nothing to remove")

	o.shows("topic create table --partitions 1 --config cleanup.policy=compact")
	o.refuses("topic delete-records table --before 0", "compact,delete")
}

func TestCommandsWithoutEffectSaySo(t *testing.T) {
	o := newOperator(t)
	for _, line := range []string{
		"topic alter orders --config retention.ms=7d", "topic alter orders --delete-config retention.ms",
		"group alter g --config share.auto.offset.reset=earliest", "group alter g --delete-config share.auto.offset.reset",
	} {
		o.shows(line, "altered ")
		o.shows(line, "nothing to alter")
		o.shows(line+" --dry-run", "nothing to alter")
		o.shows(line+" --json", `"altered": false`)
	}
	o.shows("topic alter orders --delete-config retention", "topics have no such setting")
	o.shows("topic alter orders --replication-factor 1", "nothing to alter")
	o.shows("quota set --user anna --produce 1MB")
	o.shows("quota remove --user anna", "removed the quota")
	o.shows("quota remove --user anna", "nothing to remove")
	o.shows("cluster drain 1 --cancel", "nothing to cancel")
	o.shows("group delete --match x*", "nothing to delete")
}

func TestTopicIDsAreAccepted(t *testing.T) {
	o := newOperator(t)
	idOf := func() string { return regexp.MustCompile(`\S{22}==`).FindString(o.shows("topic list -o wide")) }
	id := idOf()
	o.shows("topic describe "+id, "[1] [1] 0 5")
	o.shows("topic alter "+id+" --config retention.ms=7d", "altered ")
	o.produces(id+" --partition 0", "f\n")
	o.consumes(id+" orders --from-beginning -e", "a b c d e f")

	for strings.HasPrefix(ident.TopicRef(id), "-") { // such a name looks like a flag
		o.shows("topic delete orders")
		o.shows("topic create orders")
		id = idOf()
	}
	name := ident.TopicRef(id)
	o.shows("topic create " + name)
	o.shows("topic delete "+name, "deleted "+name) // the name wins
	o.shows("topic delete "+name, "deleted orders")
	o.refuses("topic describe "+name, name)
}

func TestScriptsGetTheWarnings(t *testing.T) {
	o := newOperator(t)
	o.shows("topic alter orders --partitions 3 --dry-run", "keys map to other partitions")
	o.shows("topic alter orders --partitions 3", "keys map to other partitions")
	o.shows("group alter new --config share.auto.offset.reset=earliest --dry-run", "there is no group new yet")
	o.shows("topic create dlq.orders --config errors.deadletterqueue.group.enable=true")
	o.shows("group alter workers --config errors.deadletterqueue.topic.name=dlq.orders")
	o.lacks("topic delete orders --dry-run", "dead-letter")
	o.shows("topic delete dlq.orders --dry-run", `dlq.orders is the dead-letter topic of share group "workers"`)
}

func TestResetSpellings(t *testing.T) {
	o := newOperator(t)
	const reset = "group reset billing --topic orders "
	o.shows(reset+"--create --to end", "orders 0 - 5 5")
	o.shows(reset+"--to latest", "no offset changes")
	o.shows(reset+"--to-earliest", "would reset", "dry run without --execute")
	o.shows(reset+"--to-offset 2 --partition 0 --execute", "orders 0 5 2 5")
	o.shows(reset+"--to-datetime 2099-01-01T00:00:00.000 --execute", "2099-01-01T00:00:00Z", "orders 0 2 5 5")
	o.check(reset+"--to-latest --to 1", 2, []string{"excludes --to"})
	o.answering("no", reset, 1, "to earliest, because --to is missing")
	o.shows(reset, "orders 0 5 0 5", "warning: without --to")
	o.lacks(reset+"--to earliest", "warning")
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
		"snapshot forget --dry-run", "topic restore --dry-run",
	} {
		if out := o.shows(command + " " + topics[len(topics)-1].ID); !strings.Contains(out, "orders") {
			t.Errorf("%s: %s", command, out)
		}
	}
}
