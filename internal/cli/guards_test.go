//go:build integration

package cli

import (
	"net/http"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/security/quota"
)

// These tests send the same change as a command and to the admin API, which the console uses.

// warnsOverHTTP checks the number of warnings in the response to a change.
func (o *operator) warnsOverHTTP(path string, want int) {
	o.t.Helper()
	var got struct {
		Warnings []string
		Jobs     []string `json:"job_warnings"`
		Configs  []api.ConfigChange
	}
	status := o.post(path, &got)
	all := slices.Concat(got.Warnings, got.Jobs, operate.SettingWarnings(got.Configs))
	if status != http.StatusOK || len(all) != want {
		o.t.Errorf("%s: status %d with the warnings %q, want %d", path, status, all, want)
	}
}

func TestResetToTheFuture(t *testing.T) {
	o := newOperator(t)
	const reset, future = "group reset billing --topic orders --to ", "2099-01-01T00:00:00Z"
	o.shows(reset + "2 --partition 0 --create")

	o.refuses(reset + future)
	for _, path := range []string{"reset?topic=orders", "reset?topic=orders&dry_run=true", "reset-all?dry_run=false"} {
		if status := o.post("/v1/groups/"+path+"&group=billing&to="+future, new(any)); status != http.StatusBadRequest {
			t.Errorf("%s: status %d", path, status)
		}
	}
	o.shows(reset+"0s", "orders 0 2 5 5")

	// Now the group has nothing to skip.
	o.says(reset+future, "orders 0 5 5 5")
	o.warnsOverHTTP("/v1/groups/reset-all?group=billing&to="+future, 1)
	o.says("consume orders -e --from " + future)
}

// The time is -1 in milliseconds, which ListOffsets takes for the end.
func TestTimeBefore1970IsNotTheEnd(t *testing.T) {
	o := newOperator(t)
	const early = "1969-12-31T23:59:59.999Z"
	o.shows("group reset billing --topic orders --create --to "+early, "orders 0 - 0 5")
	o.shows("topic delete-records orders --json --before "+early, `"records": 0,`)
	o.consumes("orders -e --from "+early, "a b c d e")
}

func TestSearchWithAGroup(t *testing.T) {
	o := newOperator(t)
	const search = "consume orders --group billing --exit-at-end "
	o.says(search + "--max 1")
	o.answering("yes", search+"--key k", 2)
	o.misused(search + "--where c")
	o.shows("group describe billing", "orders 0 1 5 4")

	o.says(search + "--where b --max 1 --yes")
	o.says(search + "--where c --commit-skipped")
	o.shows("group describe billing", "orders 0 5 5 0")
}

func TestHiddenQuota(t *testing.T) {
	o := newOperator(t)
	shop := o.client(kgo.ClientID("shop"))
	testkit.NoErr(t, shop.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
	applies := func(want ...api.Quota) {
		t.Helper()
		got := testkit.Must(jsonOf[adminapi.ClientList](o, "clients --client-id shop")).Clients[0].Quotas
		if !reflect.DeepEqual(got, append([]api.Quota{}, want...)) {
			t.Errorf("the quotas are %#v, want %v", got, want)
		}
	}
	applies()

	o.says("quota set --user * --produce 50MB")
	o.says("quota set --client-id shop --produce 10KB --consume 20KB")
	o.warnsOverHTTP("/v1/quotas?client_id=shop&produce=10KB&dry_run=true", 1)
	consume := api.Quota{ClientID: "shop", Limits: map[string]float64{quota.ConsumerBytes: 20e3}}
	applies(api.Quota{User: "*", Limits: map[string]float64{quota.ProducerBytes: 50e6}}, consume)
	o.saysOf("clients --client-id shop --details", "quota: |--produce")

	o.shows("quota set --user * --client-id shop --produce 10KB")
	applies(api.Quota{User: "*", ClientID: "shop", Limits: map[string]float64{quota.ProducerBytes: 10e3}}, consume)
	o.says("quota delete --user * --client-id shop")
	o.fed("apply -f - --dry-run", "quotas: [{client_id: web, produce: 1MB}]", 0)
	o.fed("apply -f - --dry-run --prune=quotas", "quotas: [{client_id: web, produce: 1MB}]\n...\n", 0)
}

func TestSettingsThatCountAsLess(t *testing.T) {
	o := newOperator(t)
	const flags = " --config max.message.bytes=50MiB --config min.insync.replicas=2"
	const query = "dry_run=true&config=max.message.bytes=50MiB&config=min.insync.replicas=2"
	o.warnsOverHTTP("/v1/topics?topic=large&"+query, 2)
	o.warnsOverHTTP("/v1/topics/orders/settings?delete_config=retention&"+query, 3)
	o.says("topic create large" + flags)
	o.says("topic alter orders" + flags)
	o.fed("apply -f - --dry-run",
		"settings: {message.max.bytes: 50MiB}\ntopics: {a: {replicas: 1, settings: {min.insync.replicas: 2}}}", 0)

	o.says("topic alter large --config retention.bytes=1GB --config max.message.bytes=50331639")
	o.shows("topic describe large", "1000000000")
	o.refuses("topic alter large --config retention.ms=500us")
}

func TestKeywordsInAnyCase(t *testing.T) {
	o := newOperator(t)
	o.warnsOverHTTP("/v1/topics?topic=a&dry_run=true&config=cleanup.policy=DELETE", 0)
	o.warnsOverHTTP("/v1/topics/orders/settings?dry_run=true&config=cleanup.policy=DELETE", 0)
	o.says("topic create a --config cleanup.policy=COMPACT,Delete")
	o.shows("topic describe a", "compact,delete")
	o.says("topic alter a --config message.timestamp.type=logappendtime")
	o.shows("topic describe a", "LogAppendTime")
	o.refuses("topic alter a --config cleanup.policy=REMOVE")
	o.fed("apply -f - --dry-run", `
settings: {log.cleanup.policy: DELETE}
topics: {b: {settings: {cleanup.policy: DELETE, retention.bytes: 1GB}}}
groups: {g: {settings: {share.isolation.level: READ_COMMITTED, errors.deadletterqueue.topic.name: dlq.Orders}}}`, 0)
}

func TestRemovalsWarnEverywhere(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --create --to earliest")
	o.warnsOverHTTP("/v1/topics/orders/empty?dry_run=true", 1)

	o.shows("topic create dlq.orders --config errors.deadletterqueue.group.enable=true")
	o.shows("group alter workers --config errors.deadletterqueue.topic.name=dlq.orders")
	o.warnsOverHTTP("/v1/topics/dlq.orders/delete?dry_run=true", 1)
	o.fed("apply -f - --dry-run --prune=topics", "topics: {orders: {}}\n...\n", 0)
}

func TestProduceNamesTheTopicThatItCreates(t *testing.T) {
	o := newOperator(t)
	o.fed("produce vists", "a\n", 0)
	o.fed("produce vists", "a\n", 0)
}

func TestMirrorWarnsOfItsClientFile(t *testing.T) {
	source, o := newOperator(t), &operator{t: t}
	file := writeText(t, filepath.Join(t.TempDir(), "old.properties"), "spring.kafka.security.protocol=SASL_SSL")
	o.kafka, o.admin = startNodeWith(t, map[string]string{"mirror.clients": filepath.Dir(file)})
	o.shows("health --wait 30s")
	o.shows("mirror create old --open --dry-run --from "+source.kafka, "old.properties:1", "security.protocol")
}
