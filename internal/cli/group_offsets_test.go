//go:build integration

package cli

import (
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
)

func TestDeleteOffsets(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create old")
	o.shows("group reset billing --topic old --create --to earliest")
	o.shows("group reset billing --topic orders --to earliest")
	member := o.client(kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	member.PollFetches(t.Context())
	o.saysOf("group describe billing", "delete-offsets")
	o.awaitProblem("", finding.UnsubscribedTopic.Name)

	o.misused("group delete-offsets billing")
	o.misused("group delete-offsets billing --topic old --topic orders")
	o.refuses("group delete-offsets billing --topic orders --dry-run", "GROUP_SUBSCRIBED_TO_TOPIC")
	o.refuses("group delete-offsets billing --topic absent", "UNKNOWN_TOPIC_OR_PARTITION")
	o.refuses("group delete-offsets absent --topic old", "GROUP_ID_NOT_FOUND")
	o.says("group delete-offsets billing --topic old --dry-run")
	o.says("group delete-offsets billing --topic old")
	o.lacks("group describe billing --json", `"old"`)
	for topic, want := range map[string]int{"old": http.StatusNotFound, "orders": http.StatusConflict} {
		if got := o.post("/v1/groups/delete-offsets?group=billing&topic="+topic, new(any)); got != want {
			t.Errorf("%s: status %d, want %d", topic, got, want)
		}
	}
	member.Close()

	o.shows("group reset jobs --topic old --create --share --to earliest")
	o.shows("group reset jobs --topic orders --to earliest")
	o.says("group delete-offsets jobs --topic old")
	o.lacks("group describe jobs --json", `"old"`)

	allow := o.withACLs()
	allow("describe --topic orders")
	o.refuses("group delete-offsets jobs --topic orders --dry-run", "GROUP_AUTHORIZATION_FAILED")
	allow("delete --group jobs")
	o.refuses("group delete-offsets jobs --topic orders", "TOPIC_AUTHORIZATION_FAILED")
}

func TestOffsetBeyondTheEnd(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create --to earliest")
	offsets := kadm.OffsetsList{{Topic: "orders", At: 5000, LeaderEpoch: -1}}.Offsets()
	testkit.NoErr(t, kadm.NewClient(o.client()).CommitAllOffsets(t.Context(), "billing", offsets))
	o.saysOf("group describe billing", "orders")
	o.shows("group list --topic orders --json", `"beyond_end": 1`)
	o.lacks("group list --topic orders --json", `"lag`)

	o.shows("group reset billing --topic orders --to earliest")
	o.lacks("group describe billing --json", api.LagBeyondEnd)
}
