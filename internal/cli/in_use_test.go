//go:build integration

package cli

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestPendingDeadLettersAreNotDeleted(t *testing.T) {
	t.Parallel()
	o := withRejected(t)
	o.changesNothing("a refused deletion", func() {
		for _, line := range []string{
			"group delete jobs", "group delete jobs --dry-run", "group delete --match jo*",
			"group delete-offsets jobs --topic orders", "topic empty orders", "topic empty dlq.jobs",
			"topic delete-records orders --partition 0 --before 2", "topic delete orders", "topic delete dlq.jobs",
		} {
			o.refuses(line)
		}
		for _, path := range []string{"groups/delete?group=jobs", "topics/orders/empty", "topics/orders/delete"} {
			if status, text := o.postFor("/v1/"+path, ""); status != http.StatusConflict {
				t.Errorf("%s: %d %s", path, status, text)
			}
		}
	})

	o.shows("group dismiss jobs 0:0 0:1")
	o.shows("topic delete-records orders --partition 0 --before 2")
	o.shows("topic empty orders --force")
	o.mustPost("/v1/groups/delete?group=jobs&force=true", "")
	o.says("topic delete orders", "billing")
}

func TestTopicOfRunningConsumerIsNotDeleted(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create bills")
	member := o.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"))
	member.PollFetches(t.Context())

	o.refuses("topic delete bills orders", "billing")
	if status, text := o.postFor("/v1/topics/orders/delete", ""); status != http.StatusConflict {
		t.Errorf("the admin API: %d %s", status, text)
	}
	o.shows("topic delete bills")
	member.Close()
	o.shows("topic delete orders")
}

// A team may delete its topics, but not look at the groups of other teams.
func TestDeletionsRespectHiddenGroups(t *testing.T) {
	o := withDeadLetters(t)
	o.work(5, kgo.AckReject)
	o.await("all records are dead letters", func() bool { return o.waiting() == "0:0 0:1 0:2 0:3 0:4" })
	o.shows("topic create bills")
	allow := o.withACLs()
	for _, right := range []string{"Delete --topic *", "DescribeConfigs --topic *", "Read --topic orders"} {
		allow(right)
	}
	for _, line := range []string{"topic delete orders", "topic empty orders", "topic delete dlq.jobs"} {
		o.refuses(line)
	}

	// Without DescribeConfigs on the group, the user does not see its dead-letter topic.
	allow("Delete --group jobs")
	for _, line := range []string{"group delete jobs", "group delete-offsets jobs --topic orders"} {
		o.refuses(line, "5 pending")
	}
	o.shows("topic delete bills")
}

func TestRecordsOfAGroupThatCannotBeMovedStay(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create --to earliest")
	allow := o.withACLs()
	for _, operation := range []string{"Delete", "DescribeConfigs", "Read"} {
		allow(operation + " --topic orders")
	}
	const deletion = "topic delete-records orders --partition 0 --before 2"
	for _, line := range []string{deletion, "topic empty orders", "topic delete orders"} {
		o.refuses(line, "orders")
	}
	o.shows("topic delete-records orders --partition 1 --before latest")

	allow("Describe --group billing")
	o.refuses(deletion, "billing")
	o.refuses("topic empty orders", "billing")

	allow("Read --group billing")
	o.says(deletion, "billing")
}

// With its default auto.offset.reset, a group whose offset is deleted would start at the end.
func TestGroupsKeepTheRecordsThatStay(t *testing.T) {
	t.Parallel()
	o := withGroup(t)
	const deletion = "topic delete-records orders --partition 0 --before "
	o.says(deletion + "3")
	o.awaitState("group billing: orders-0 at 3")

	member := o.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	member.PollFetches(t.Context())
	o.changesNothing("a refused deletion", func() { o.refuses(deletion+"4", "billing") })
	o.says(deletion + "4 --force")
}

func TestStateOfRunningStreamsApplicationIsNotDeleted(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create stock --partitions 2")
	o.check("group describe app", 1, nil) // it creates the coordinators
	thread := o.thread("a")
	o.await("the changelog exists", func() bool {
		thread.beat()
		_, code := o.run("topic describe app-log", "")
		return code == 0
	})

	o.refuses("topic delete app-log")
	o.shows("topic delete app-log --force")
}

func TestPreviewMustBeTheBody(t *testing.T) {
	t.Parallel()
	o := withGroup(t)
	preview := o.mustPost("/v1/topics/orders/empty?dry_run=true", "")
	o.changesNothing("a refused request", func() {
		for _, c := range []struct{ path, body string }{
			{"topics/orders/empty?previewed=true", ""},
			{"topics/orders/empty?previewed=true", "null"},
			{"topics/orders/empty?previewed=true", preview[:20]},
			{"topics/orders/empty?previewed=1", preview},
			{"topics/orders/empty", preview},
			{"cluster/speed-up?previewed=true", preview},
		} {
			status, text := o.postFor("/v1/"+c.path, c.body)
			if status != http.StatusBadRequest {
				t.Errorf("%s with %q: %d", c.path, c.body, status)
			}
			o.golden(c.path, text)
		}
		o.wantOutdated("/v1/topics/orders/delete?previewed=true", `{"topic":"orders"}`)
	})
}
