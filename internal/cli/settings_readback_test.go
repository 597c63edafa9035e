//go:build integration

package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/test/lib/harness/settingstest"
	"chronik/test/lib/harness/testnode"
)

// configured is a topic, a group, a node or the cluster, with the settings that it shall have.
type configured struct {
	*operator
	client *kgo.Client
	typ    kmsg.ConfigResourceType
	// source is the one that Kafka gives to the resource's own values.
	source kmsg.ConfigSource
	name   string
	values map[string]string
}

func (o *operator) topicWith(name string, values map[string]string) configured {
	client := testkit.Must(kgo.NewClient(kgo.SeedBrokers(o.kafka)))
	o.t.Cleanup(client.Close)
	return configured{o, client, kmsg.ConfigResourceTypeTopic, kmsg.ConfigSourceDynamicTopicConfig, name, values}
}

// readsBack checks that DescribeConfigs returns exactly these values as the resource's own.
func (c configured) readsBack(when string) {
	c.t.Helper()
	req := &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: c.typ, ResourceName: c.name}},
	}
	own := map[string]string{}
	for _, one := range testkit.Must(req.RequestWith(c.t.Context(), c.client)).Resources[0].Configs {
		if one.Source == c.source && one.Name != "acl.mode" && one.Name != "super.users" {
			own[one.Name] = *one.Value
		}
	}
	for name, want := range c.values {
		if got, ok := own[name]; !ok || got != want {
			c.t.Errorf("%s, %v %q: %s=%s is read back as %q (its own: %v)", when, c.typ, c.name, name, want, got, ok)
		}
		delete(own, name)
	}
	if len(own) > 0 {
		c.t.Errorf("%s, %v %q also has %v", when, c.typ, c.name, own)
	}
}

func (c configured) createTopics() {
	values := map[string]*string{}
	for name, value := range c.values {
		values[name] = &value
	}
	created, err := kadm.NewClient(c.client).CreateTopic(c.t.Context(), 1, 1, values, c.name)
	testkit.NoErr(c.t, err)
	for name, want := range c.values {
		if got := created.Configs[name]; got.MaybeValue() != want || got.Source != c.source {
			c.t.Errorf("CreateTopics answers %s=%s with %q from %v", name, want, got.MaybeValue(), got.Source)
		}
	}
}

func (c configured) alterConfigs() {
	r := kmsg.AlterConfigsRequestResource{ResourceType: c.typ, ResourceName: c.name}
	for name, value := range c.values {
		r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{r}}
	if got := testkit.Must(req.RequestWith(c.t.Context(), c.client)).Resources[0]; got.ErrorCode != 0 {
		c.t.Fatal(*got.ErrorMessage)
	}
}

func (c configured) alterIncrementally(op kmsg.IncrementalAlterConfigOp) {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: c.typ, ResourceName: c.name}
	for name, value := range c.values {
		one := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: op, Value: &value}
		r.Configs = append(r.Configs, one)
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}}
	if got := testkit.Must(req.RequestWith(c.t.Context(), c.client)).Resources[0]; got.ErrorCode != 0 {
		c.t.Fatal(*got.ErrorMessage)
	}
}

// command runs a command with the name and the settings.
func (c configured) command(words string) {
	line := words + " " + c.name
	for name, value := range c.values {
		line += " --config " + name + "=" + value
	}
	c.shows(line)
}

// apply applies a file with the settings. A second run must find nothing to do.
func (c configured) apply() {
	var file any = map[string]any{"settings": c.values}
	if c.typ != kmsg.ConfigResourceTypeBroker {
		key := map[bool]string{true: "topics", false: "groups"}[c.typ == kmsg.ConfigResourceTypeTopic]
		file = map[string]any{key: map[string]any{c.name: file}}
	}
	path := filepath.Join(c.t.TempDir(), "cluster.yaml")
	testkit.NoErr(c.t, os.WriteFile(path, testkit.Must(json.Marshal(file)), 0o600))
	c.shows("apply --yes -f " + path)
	c.shows("apply --check -f " + path)
}

// TestAcceptedSettingsAreReadBack sets all settings in each way. If one came back in another form or from another
// source, tools such as Terraform would never settle.
func TestAcceptedSettingsAreReadBack(t *testing.T) {
	type ways map[string]func(configured)
	o := newOperator(t)
	ofNodes := ways{
		"AlterConfigs":            configured.alterConfigs,
		"IncrementalAlterConfigs": func(c configured) { c.alterIncrementally(kmsg.IncrementalAlterConfigOpSet) },
	}
	with := func(to ways, name string, way func(configured)) ways {
		to = maps.Clone(to)
		to[name] = way
		return to
	}
	ofCluster := with(ofNodes, "apply", configured.apply)
	ofGroups := with(ofCluster, "group alter", func(c configured) { c.command("group alter --yes") })
	ofTopics := with(ofCluster, "topic alter", func(c configured) { c.command("topic alter --yes") })
	creating := ways{
		"CreateTopics": configured.createTopics, "apply": configured.apply,
		"topic create": func(c configured) { c.command("topic create") },
	}

	const topic, group = kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeGroupConfig
	const broker, ofTopic = kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicTopicConfig
	c, created := o.topicWith("", nil), 0
	for _, tc := range []struct {
		typ    kmsg.ConfigResourceType
		source kmsg.ConfigSource
		name   string
		values map[string]string
		ways   ways
	}{
		{topic, ofTopic, "new", settingstest.Topic(), creating},
		{topic, ofTopic, "new", settingstest.TopicDefaults(), creating},
		{topic, ofTopic, "orders", settingstest.Topic(), ofTopics},
		{topic, ofTopic, "orders", settingstest.TopicDefaults(), ofTopics},
		{group, kmsg.ConfigSourceGroupConfig, "jobs", settingstest.Group(), ofGroups},
		{group, kmsg.ConfigSourceGroupConfig, "jobs", settingstest.GroupDefaults(), ofGroups},
		{broker, kmsg.ConfigSourceDynamicDefaultBrokerConfig, "", settingstest.Cluster(), ofCluster},
		{broker, kmsg.ConfigSourceDynamicBrokerConfig, "1", settingstest.Node(), ofNodes},
	} {
		for how, set := range tc.ways {
			c.typ, c.source, c.name, c.values = tc.typ, tc.source, tc.name, tc.values
			if c.name == "new" {
				created++
				c.name = fmt.Sprint("new-", created)
			}
			set(c)
			c.readsBack("after " + how)

			c.alterIncrementally(kmsg.IncrementalAlterConfigOpDelete)
			c.values = nil
			c.readsBack("after the deletion")
		}
	}
}

// TestCopiedSettingsAreReadBack: a mirror and an export have the settings of their source.
func TestCopiedSettingsAreReadBack(t *testing.T) {
	source, o := newOperator(t), &operator{t: t}
	o.kafka, o.admin = startNode(t)
	o.shows("health --wait 30s")
	without := func(names []string) map[string]string {
		all := settingstest.Topic()
		maps.DeleteFunc(all, func(name, _ string) bool { return slices.Contains(names, name) })
		return all
	}
	source.topicWith("all", settingstest.Topic()).createTopics()
	o.shows("mirror create m --topics all --from " + source.kafka)
	o.awaitText("topic describe all", "message.format.version")
	o.topicWith("all", without(metadata.OwnSettings)).readsBack("in a mirror")

	var exported bytes.Buffer
	if code := Run(t.Context(), source.args("export --only topics"), nil, &exported, t.Output()); code != 0 {
		t.Fatalf("export: exit code %d", code)
	}
	path := filepath.Join(t.TempDir(), "cluster.yaml")
	testkit.NoErr(t, os.WriteFile(path, exported.Bytes(), 0o600))
	source.shows("topic delete all --yes")
	source.shows("apply --yes -f " + path)
	source.topicWith("all", without(topicconfig.Throttles)).readsBack("after export and apply")
}

// newOperatorOfOldHolds also returns a function that holds the cluster at a version, as an earlier release does.
func newOperatorOfOldHolds(t *testing.T) (*operator, func(feature.Version)) {
	t.Parallel()
	c := startSingle(t, map[string]string{})
	o := &operator{t: t, kafka: c.Addr(1), admin: c.AdminAddr(1)}
	o.shows("health --wait 30s")
	return o, func(v feature.Version) {
		testkit.NoErr(t, testnode.HoldAt(c, v, 1))
		o.shows("cluster upgrade status") // it waits for the current metadata
	}
}

// TestSettingsDuringAHold: each topic setting is still accepted, and none is stored that release 0.7 would refuse.
func TestSettingsDuringAHold(t *testing.T) {
	const ignored, warmUp = "remote.log.copy.disable", "group alter g --config streams.num.warmup.replicas=1"
	o, holdAt := newOperatorOfOldHolds(t)
	o.says("topic create warned --config " + ignored + "=true")
	o.says(warmUp)
	o.says("topic alter warned --config " + ignored + "=false")
	before := o.topicWith("before", settingstest.Topic())
	before.createTopics()

	holdAt(feature.V07)
	o.check(warmUp, 1, []string{"UNSUPPORTED_VERSION"})
	before.command("topic alter --yes")
	before.apply()
	maps.DeleteFunc(before.values, func(name, _ string) bool { return topicconfig.IsDroppable(name) })
	before.readsBack("after the version was lowered")

	during := o.topicWith("during", settingstest.TopicDefaults())
	during.command("topic create")
	during.apply()
	o.lacks("topic alter during --json --config "+ignored+"=true", `"after": "true"`)

	o.shows("cluster upgrade finalize")
	during.apply()
	during.readsBack("after the upgrade")
}

func TestSchedulingSetting(t *testing.T) {
	const name = topicconfig.ClientScheduling
	o, holdAt := newOperatorOfOldHolds(t)
	c := o.topicWith("", map[string]string{name: "false"})
	c.typ, c.source = kmsg.ConfigResourceTypeBroker, kmsg.ConfigSourceDynamicDefaultBrokerConfig
	adm := kadm.NewClient(c.client)
	nodeShows := func(want string) {
		t.Helper()
		all := testkit.Must(adm.DescribeBrokerConfigs(t.Context(), 1))[0].Configs
		if !slices.ContainsFunc(all, func(c kadm.Config) bool { return c.Key == name && c.MaybeValue() == want }) {
			t.Errorf("the node does not show %s=%s", name, want)
		}
	}
	nodeShows("true")
	c.apply()
	nodeShows("false")
	o.shows("export --only settings", name+": false")

	holdAt(feature.V08)
	nodeShows("true")
	got := testkit.Must(adm.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: new("false")}}))[0]
	if !errors.Is(got.Err, kerr.UnsupportedVersion) {
		t.Errorf("during the hold: %v", got.Err)
	}
	testkit.Golden(t, "during the hold", got.ErrMessage)
	c.alterIncrementally(kmsg.IncrementalAlterConfigOpDelete) // it changes nothing, so it needs no feature

	o.shows("cluster upgrade finalize")
	c.alterIncrementally(kmsg.IncrementalAlterConfigOpSet)
	nodeShows("false")
}
