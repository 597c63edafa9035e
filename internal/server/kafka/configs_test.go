package kafka

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/record"
)

// TestMessageBytesAreClamped: a limit above the largest possible batch counts as the largest possible one. An
// inherited one is described so.
func TestMessageBytesAreClamped(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	set := incremental("orders", alterOp("max.message.bytes", kmsg.IncrementalAlterConfigOpSet, "104857600"))
	wantCode(t, "100 MiB", roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, set).Resources[0].ErrorCode, nil)
	if n := h.topics.settingsOf(f.Image().Topic("orders")).MaxMessageBytes; n != partition.MaxBatch {
		t.Errorf("a topic's: %d", n)
	}
	f.configure(map[string]string{"topic.max_message_bytes": "48MiB"})
	f.topic("heir", 1, nil)
	if v := describedValue(t, h, "heir", "max.message.bytes"); v != strconv.Itoa(partition.MaxBatch) {
		t.Errorf("described as %s", v)
	}
	if n := h.topics.settingsOf(&metadata.Topic{}).MaxMessageBytes; n != partition.MaxBatch {
		t.Errorf("the node's: %d", n)
	}
	d := topicconfig.Find("max.decompressed.message.bytes").Default
	if d != strconv.Itoa(record.DefaultMaxDecompressed) {
		t.Errorf("the limit of a decompressed batch is described as %s", d)
	}
}

func alterOp(
	name string, op kmsg.IncrementalAlterConfigOp, value string,
) kmsg.IncrementalAlterConfigsRequestResourceConfig {
	return kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: op, Value: &value}
}

func incremental(
	resource string, ops ...kmsg.IncrementalAlterConfigsRequestResourceConfig,
) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Version = 1
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: resource, Configs: ops},
	}
	return req
}

func TestIncrementalAlterConfigs(t *testing.T) {
	op := alterOp
	const (
		set = kmsg.IncrementalAlterConfigOpSet
		del = kmsg.IncrementalAlterConfigOpDelete
		add = kmsg.IncrementalAlterConfigOpAppend
		sub = kmsg.IncrementalAlterConfigOpSubtract
	)
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	for i, step := range []struct {
		op   kmsg.IncrementalAlterConfigsRequestResourceConfig
		want *kerr.Error
		name string
		is   string // "" = not set
	}{
		{op("cleanup.policy", add, "compact"), nil, "cleanup.policy", "delete,compact"},
		{op("cleanup.policy", sub, "delete"), nil, "cleanup.policy", "compact"},
		{op("cleanup.policy", sub, "compact"), nil, "cleanup.policy", ""},
		{op("cleanup.policy", add, " compact "), nil, "cleanup.policy", "compact"},
		{op("cleanup.policy", add, "shred"), kerr.InvalidConfig, "cleanup.policy", "compact"},
		{op("cleanup.policy", del, ""), nil, "cleanup.policy", ""},
		{op("retention.ms", set, "7"), nil, "retention.ms", "7"},
		{op("retention.ms", add, "8"), kerr.InvalidConfig, "retention.ms", "7"},
		{op("retention.ms", set, "x"), kerr.InvalidConfig, "retention.ms", "7"},
		{op("retention.ms", 9, "8"), kerr.InvalidRequest, "retention.ms", "7"},
		{op("retention.ms", set, " 7 "), nil, "retention.ms", "7"},
		{op("no.such", set, "8"), kerr.InvalidConfig, "no.such", ""},
		{op("no.such", add, "8"), kerr.InvalidConfig, "no.such", ""},
		{op("no.such", del, ""), nil, "no.such", ""},
		{op("remote.storage.enable", del, ""), nil, "remote.storage.enable", ""},
		{
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "retention.ms", Op: set},
			kerr.InvalidRequest,
			"retention.ms", "7",
		},
	} {
		req := incremental("orders", step.op)
		req.ValidateOnly = true
		before := f.Image().Topic("orders").Configs[step.name]
		wantCode(t, "validate", roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, req).Resources[0].ErrorCode,
			step.want)
		if now := f.Image().Topic("orders").Configs[step.name]; now != before {
			t.Errorf("step %d: validation set %s to %q", i, step.name, now)
		}
		req.ValidateOnly = false
		wantCode(t, "alter", roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, req).Resources[0].ErrorCode,
			step.want)
		if now := f.Image().Topic("orders").Configs[step.name]; now != step.is {
			t.Errorf("step %d: %s is %q, want %q", i, step.name, now, step.is)
		}
	}
	twice := incremental("orders", op("retention.ms", set, "1"), op("retention.ms", set, "2"))
	wantCode(t, "a setting twice", roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, twice).Resources[0].ErrorCode,
		kerr.InvalidRequest)
	mirrored := incremental("orders", op("no.such", del, ""), op("retention.ms", set, "8"))
	wantCode(t, "one of them unknown",
		roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, mirrored).Resources[0].ErrorCode, nil)
	if now := f.Image().Topic("orders").Configs["retention.ms"]; now != "8" {
		t.Errorf("beside the deletion of an unknown setting, retention.ms became %q", now)
	}
	again := incremental("orders", op("retention.ms", set, "1"))
	again.Resources = append(again.Resources, again.Resources[0])
	wantCode(t, "a resource twice",
		roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, again).Resources[1].ErrorCode, kerr.InvalidRequest)
}

func TestAlterConfigsReplaces(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, map[string]string{"retention.ms": "5", "segment.ms": "6"})
	req := kmsg.NewPtrAlterConfigsRequest()
	req.Resources = []kmsg.AlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders",
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "segment.ms", Value: ptr("7")}},
	}}
	wantCode(t, "replace", roundTrip[*kmsg.AlterConfigsResponse](t, h, req).Resources[0].ErrorCode, nil)
	if c := f.Image().Topic("orders").Configs; len(c) != 1 || c["segment.ms"] != "7" {
		t.Errorf("%v", c)
	}
}

func TestDescribeConfigsChooses(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	for _, tc := range []struct {
		names []string
		want  int
	}{{nil, len(topicconfig.Table)}, {[]string{}, len(topicconfig.Table)}, {[]string{"retention.ms", "none"}, 1}} {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Resources = []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders", ConfigNames: tc.names,
		}}
		if got := roundTrip[*kmsg.DescribeConfigsResponse](t, h, req).Resources[0].Configs; len(got) != tc.want {
			t.Errorf("%v: %d settings, want %d", tc.names, len(got), tc.want)
		}
	}
}

func TestDescribeConfigsSources(t *testing.T) {
	h, f := newHandler(t)
	h.topics.config.Node = map[string]string{"raft.election_timeout": "1s"}
	f.topic("orders", 1, map[string]string{"retention.ms": "5", "min.insync.replicas": "3"})
	describe := func(typ kmsg.ConfigResourceType, name string) kmsg.DescribeConfigsResponseResource {
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Version, req.IncludeSynonyms = 4, true
		req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: typ, ResourceName: name}}
		return roundTrip[*kmsg.DescribeConfigsResponse](t, h, req).Resources[0]
	}
	byName := map[string]kmsg.DescribeConfigsResponseResourceConfig{}
	for _, c := range describe(kmsg.ConfigResourceTypeTopic, "orders").Configs {
		byName[c.Name] = c
	}
	if len(byName) != len(topicconfig.Table) {
		t.Errorf("%d settings", len(byName))
	}
	isr := byName["min.insync.replicas"]
	var sources []kmsg.ConfigSource
	for _, s := range isr.ConfigSynonyms {
		sources = append(sources, s.Source)
	}
	if *isr.Value != "3" || !slices.Equal(sources, []kmsg.ConfigSource{
		kmsg.ConfigSourceDynamicTopicConfig, kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigSourceDefaultConfig,
	}) {
		t.Errorf("%+v", isr)
	}
	if c := byName["retention.ms"]; *c.Value != "5" || c.Source != kmsg.ConfigSourceDynamicTopicConfig {
		t.Errorf("%+v", c)
	}
	if c := byName["segment.bytes"]; c.Source != kmsg.ConfigSourceDefaultConfig ||
		c.ConfigSynonyms[0].Name != "log.segment.bytes" {
		t.Errorf("%+v", c)
	}
	if c := byName["segment.ms"]; c.ConfigSynonyms[0].Name != "log.roll.ms" {
		t.Errorf("%+v", c)
	}
	node := describe(kmsg.ConfigResourceTypeBroker, "2")
	wantCode(t, "node 2", node.ErrorCode, nil)
	if !slices.IsSortedFunc(node.Configs, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int {
		return strings.Compare(a.Name, b.Name)
	}) {
		t.Error("settings of a node are not in order, or twice")
	}
	shown := map[string]string{}
	for _, c := range node.Configs {
		shown[c.Name] = *c.Value
	}
	if shown["broker.id"] != "2" || shown["raft.election_timeout"] != "1s" || shown["log.dirs"] != "" ||
		shown["log.segment.bytes"] == "" {
		t.Errorf("%v", shown)
	}
	wantCode(t, "no such node", describe(kmsg.ConfigResourceTypeBroker, "9").ErrorCode, kerr.InvalidRequest)
	wantCode(t, "no node", describe(kmsg.ConfigResourceTypeBroker, "x").ErrorCode, kerr.InvalidRequest)
	wantCode(t, "all nodes", describe(kmsg.ConfigResourceTypeBroker, "").ErrorCode, nil)
	wantCode(t, "loggers", describe(kmsg.ConfigResourceTypeBrokerLogger, "1").ErrorCode, nil)
	wantCode(t, "loggers of no node", describe(kmsg.ConfigResourceTypeBrokerLogger, "9").ErrorCode, kerr.InvalidRequest)
	wantCode(t, "an unknown type", describe(3, "1").ErrorCode, kerr.InvalidRequest)
	wantCode(t, "bad topic", describe(kmsg.ConfigResourceTypeTopic, "a b").ErrorCode, kerr.InvalidTopicException)
}

// described returns a topic's settings as DescribeConfigs shows them.
func describedSettings(t *testing.T, h *Handler, topic string) []kmsg.DescribeConfigsResponseResourceConfig {
	t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version = 4
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic},
	}
	res := roundTrip[*kmsg.DescribeConfigsResponse](t, h, req).Resources[0]
	wantCode(t, "describe "+topic, res.ErrorCode, nil)
	return res.Configs
}

func describedValue(t *testing.T, h *Handler, topic, name string) string {
	t.Helper()
	for _, c := range describedSettings(t, h, topic) {
		if c.Name == name {
			return *c.Value
		}
	}
	t.Fatalf("%s has no setting %s", topic, name)
	return ""
}

// TestMinInsyncIsPossible: a topic with one replica is not described as one that needs two, which would look unhealthy
// for ever. Only its own value is described as it was given.
func TestMinInsyncIsPossible(t *testing.T) {
	h, f := newHandler(t)
	for i, tc := range []struct {
		replicas int16
		set      map[string]string
		want     string
	}{
		{1, nil, "1"},
		{1, map[string]string{"min.insync.replicas": "3"}, "3"},
		{2, map[string]string{"min.insync.replicas": "3"}, "3"},
		{3, nil, "2"},
	} {
		name := "t" + strconv.Itoa(i)
		rt := newTopicRequest(name, 1, tc.replicas)
		for k, v := range tc.set {
			rt.Configs = append(rt.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: k, Value: &v})
		}
		created := roundTrip[*kmsg.CreateTopicsResponse](t, h, createOf(rt)).Topics[0]
		wantCode(t, name, created.ErrorCode, nil)
		for _, c := range created.Configs {
			if c.Name == "min.insync.replicas" && *c.Value != tc.want {
				t.Errorf("%d replicas, %v: created with %s, want %s", tc.replicas, tc.set, *c.Value, tc.want)
			}
		}
		if got := describedValue(t, h, name, "min.insync.replicas"); got != tc.want {
			t.Errorf("%d replicas, %v: described as %s, want %s", tc.replicas, tc.set, got, tc.want)
		}
		if want := tc.set["min.insync.replicas"]; f.Image().Topic(name).Configs["min.insync.replicas"] != want {
			t.Errorf("%d replicas: %q is not stored", tc.replicas, want)
		}
	}
}

// TestDefaultReplicationIsPossible: tools read default.replication.factor and create topics with it.
func TestDefaultReplicationIsPossible(t *testing.T) {
	h, f := newHandler(t)
	for draining := range 3 {
		if draining > 0 {
			f.apply(&metadata.DrainBroker{Node: ident.NodeID(draining), Draining: true})
		}
		var said string
		for _, c := range h.configs.shownNode(f.Image(), 1) {
			if c.name == "default.replication.factor" {
				said = c.value
			}
		}
		got := roundTrip[*kmsg.CreateTopicsResponse](t, h,
			createOf(newTopicRequest("t"+strconv.Itoa(draining), 1, -1))).Topics[0]
		if strconv.Itoa(int(got.ReplicationFactor)) != said {
			t.Errorf("%d nodes drain: a topic gets %d replicas, described are %s", draining, got.ReplicationFactor,
				said)
		}
	}
}

// TestClusterDefaults alters topic settings for the whole cluster, as kafka-configs --entity-default does.
func TestClusterDefaults(t *testing.T) {
	const set, del = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	f.topic("own", 1, map[string]string{"retention.ms": "7"})
	alter := func(node string, ops ...kmsg.IncrementalAlterConfigsRequestResourceConfig) int16 {
		req := incremental(node, ops...)
		req.Resources[0].ResourceType = kmsg.ConfigResourceTypeBroker
		return roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, req).Resources[0].ErrorCode
	}
	wantCode(t, "all nodes", alter("", alterOp("log.retention.ms", set, " 5 "),
		alterOp("min.insync.replicas", set, "1")), nil)
	wantCode(t, "one node", alter("1", alterOp("log.retention.ms", set, "6")), kerr.InvalidRequest)
	wantCode(t, "a topic's name", alter("", alterOp("retention.ms", set, "5")), kerr.InvalidConfig)
	wantCode(t, "read only", alter("", alterOp("num.partitions", set, "5")), kerr.InvalidConfig)
	wantCode(t, "a bad value", alter("", alterOp("log.retention.ms", set, "x")), kerr.InvalidConfig)

	if v := describedValue(t, h, "orders", "retention.ms"); v != "5" ||
		h.topics.settingsOf(f.Image().Topic("orders")).RetentionMs != 5 {
		t.Errorf("a topic without settings has %s", v)
	}
	if v := describedValue(t, h, "own", "retention.ms"); v != "7" ||
		h.topics.settingsOf(f.Image().Topic("own")).RetentionMs != 7 {
		t.Errorf("a topic with its own value has %s", v)
	}
	if h.topics.settingsOf(f.Image().Topic("orders")).MinInsyncReplicas != 1 {
		t.Error("the node's value has precedence over the cluster's")
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Version = 4
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker}}
	shown := roundTrip[*kmsg.DescribeConfigsResponse](t, h, req).Resources[0].Configs
	if len(shown) != 2 || shown[0].Name != "log.retention.ms" || *shown[0].Value != "5" {
		t.Errorf("%+v", shown)
	}
	if shown[0].ReadOnly || shown[0].Source != kmsg.ConfigSourceDynamicDefaultBrokerConfig {
		t.Errorf("%+v", shown)
	}
	wantCode(t, "reset", alter("", alterOp("log.retention.ms", del, ""), alterOp("min.insync.replicas", del, "")), nil)
	if d := f.Image().TopicDefaults(); d != nil {
		t.Errorf("%v is left", d)
	}
}

// TestThrottlesOfNodes: kafka-reassign-partitions and Cruise Control set the rates of single nodes, read them and
// delete them. A rate that is not set is not described, not even with a default.
func TestThrottlesOfNodes(t *testing.T) {
	h, f := newHandler(t)
	const set, del = kmsg.IncrementalAlterConfigOpSet, kmsg.IncrementalAlterConfigOpDelete
	alter := func(node string, dry bool,
		ops ...kmsg.IncrementalAlterConfigsRequestResourceConfig,
	) kmsg.IncrementalAlterConfigsResponseResource {
		t.Helper()
		req := incremental(node, ops...)
		req.Resources[0].ResourceType, req.ValidateOnly = kmsg.ConfigResourceTypeBroker, dry
		return roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, req).Resources[0]
	}
	described := func(node string) map[string]string {
		t.Helper()
		req := kmsg.NewPtrDescribeConfigsRequest()
		req.Version = 4
		req.Resources = []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: node},
		}
		rates := map[string]string{}
		for _, c := range roundTrip[*kmsg.DescribeConfigsResponse](t, h, req).Resources[0].Configs {
			if c.Source == kmsg.ConfigSourceDynamicBrokerConfig && !c.ReadOnly {
				rates[c.Name] = *c.Value
			} else if strings.Contains(c.Name, "throttled") {
				t.Errorf("node %s has %s from %v", node, c.Name, c.Source)
			}
		}
		return rates
	}
	both := []kmsg.IncrementalAlterConfigsRequestResourceConfig{
		alterOp(topicconfig.SendRate, set, " 1000 "), alterOp(topicconfig.ReceiveRate, set, "2000"),
	}
	wantCode(t, "validate", alter("2", true, both...).ErrorCode, nil)
	if got := described("2"); len(got) != 0 {
		t.Errorf("after validation: %v", got)
	}
	wantCode(t, "set", alter("2", false, both...).ErrorCode, nil)
	if got, want := described("2"),
		map[string]string{topicconfig.SendRate: "1000", topicconfig.ReceiveRate: "2000"}; !maps.Equal(got, want) {
		t.Errorf("described %v", got)
	}
	if got := described("1"); len(got) != 0 || f.Image().TopicDefaults() != nil {
		t.Errorf("another node has %v, the cluster %v", got, f.Image().TopicDefaults())
	}
	for _, tc := range []struct {
		name, value string
		want        *kerr.Error
	}{
		{topicconfig.SendRate, "0", kerr.InvalidConfig},
		{topicconfig.SendRate, "fast", kerr.InvalidConfig},
		{logDirsRate, "1000", kerr.InvalidConfig},
		{"log.retention.ms", "1000", kerr.InvalidRequest},
	} {
		got := alter("2", false, alterOp(tc.name, set, tc.value))
		wantCode(t, tc.name, got.ErrorCode, tc.want)
		testkit.Golden(t, tc.name+"="+tc.value, answerOf(got.ErrorCode, got.ErrorMessage))
	}
	wantCode(t, "unknown node", alter("9", false, both...).ErrorCode, kerr.InvalidRequest)
	wantCode(t, "delete", alter("2", false, alterOp(topicconfig.SendRate, del, ""),
		alterOp(topicconfig.ReceiveRate, del, ""), alterOp(logDirsRate, del, "")).ErrorCode, nil)
	if got := described("2"); len(got) != 0 || f.Image().NodeConfigs(2) != nil {
		t.Errorf("after the end: %v", got)
	}
}

// TestDescribedSettingsCanBeWritten: a tool that copies a topic creates it with the described values.
func TestDescribedSettingsCanBeWritten(t *testing.T) {
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	described := describedSettings(t, h, "orders")
	for i, c := range described {
		create := kmsg.NewCreateTopicsRequestTopic()
		create.Topic, create.NumPartitions, create.ReplicationFactor = "copy-"+strconv.Itoa(i), 1, 1
		create.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: c.Name, Value: c.Value}}
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.Topics = 7, []kmsg.CreateTopicsRequestTopic{create}
		res := roundTrip[*kmsg.CreateTopicsResponse](t, h, req).Topics[0]
		wantCode(t, "create with "+c.Name+"="+*c.Value, res.ErrorCode, nil)

		set := incremental("orders", kmsg.IncrementalAlterConfigsRequestResourceConfig{
			Name: c.Name, Op: kmsg.IncrementalAlterConfigOpSet, Value: c.Value,
		})
		wantCode(t, "set "+c.Name+"="+*c.Value,
			roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, set).Resources[0].ErrorCode, nil)
		reset := incremental("orders",
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: c.Name, Op: kmsg.IncrementalAlterConfigOpDelete})
		wantCode(t, "reset "+c.Name,
			roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, reset).Resources[0].ErrorCode, nil)
	}

	replace := kmsg.NewPtrAlterConfigsRequest()
	replace.Resources = []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "orders"},
	}
	for _, c := range described {
		replace.Resources[0].Configs = append(replace.Resources[0].Configs,
			kmsg.AlterConfigsRequestResourceConfig{Name: c.Name, Value: c.Value})
	}
	wantCode(t, "replace all", roundTrip[*kmsg.AlterConfigsResponse](t, h, replace).Resources[0].ErrorCode, nil)
	for i, c := range describedSettings(t, h, "orders") {
		if c.Name != described[i].Name || *c.Value != *described[i].Value {
			t.Errorf("%s was %s and is %s after it was written back", c.Name, *described[i].Value, *c.Value)
		}
	}
}
