package kafka

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
)

const sessionSetting = "consumer.session.timeout.ms"

func alterGroupOf(
	id string, ops ...kmsg.IncrementalAlterConfigsRequestResourceConfig,
) *kmsg.IncrementalAlterConfigsRequest {
	req := incremental(id, ops...)
	req.Resources[0].ResourceType = kmsg.ConfigResourceTypeGroupConfig
	return req
}

func describeGroupOf(version int16, id string) *kmsg.DescribeConfigsRequest {
	return &kmsg.DescribeConfigsRequest{
		Version: version, IncludeSynonyms: true, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: id, ConfigNames: []string{sessionSetting}},
		},
	}
}

func init() {
	requirements = append(requirements, tested{
		name: "of a group", key: kmsg.DescribeConfigs, needs: []need{needOf(noGroup, acl.DescribeConfigs, acl.Group)},
		request: func(v int16) kmsg.Request { return describeGroupOf(v, "g") },
	}, tested{
		name: "of a group", key: kmsg.IncrementalAlterConfigs,
		needs: []need{needOf(noGroup, acl.AlterConfigs, acl.Group)},
		request: func(int16) kmsg.Request {
			return alterGroupOf("g", alterOp(sessionSetting, kmsg.IncrementalAlterConfigOpSet, "50000"))
		},
	})
}

func TestSettingsOfGroups(t *testing.T) {
	h, f := newHandler(t)
	alter := func(req *kmsg.IncrementalAlterConfigsRequest) {
		t.Helper()
		wantCode(t, "alter", roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, req).Resources[0].ErrorCode, nil)
	}
	want := func(value string, source kmsg.ConfigSource, synonyms int) {
		t.Helper()
		c := roundTrip[*kmsg.DescribeConfigsResponse](t, h, describeGroupOf(4, "g")).Resources[0].Configs[0]
		if *c.Value != value || c.Source != source || len(c.ConfigSynonyms) != synonyms {
			t.Errorf("%s, want %s: %+v", *c.Value, value, c)
		}
	}
	set := alterGroupOf("g", alterOp(sessionSetting, kmsg.IncrementalAlterConfigOpSet, " 50000"))
	set.ValidateOnly = true
	alter(set)
	want("45000", kmsg.ConfigSourceDefaultConfig, 1)
	set.ValidateOnly = false
	alter(set)
	want("50000", kmsg.ConfigSourceGroupConfig, 2)
	if got := f.Image().GroupSettings("g").ConsumerSession; got != 50*time.Second {
		t.Errorf("the session timeout is %v", got)
	}
	g := configured{kmsg.ConfigResourceTypeGroupConfig, "g"}
	wantCode(t, "replace", g.replace(t, h, map[string]string{"share.delivery.count.limit": "2"}).ErrorCode, nil)
	want("45000", kmsg.ConfigSourceDefaultConfig, 1)
	alter(alterGroupOf("g", alterOp("share.delivery.count.limit", kmsg.IncrementalAlterConfigOpDelete, ""),
		alterOp("unknown", kmsg.IncrementalAlterConfigOpDelete, "")))
	if got := f.Image().GroupConfigs("g"); got != nil {
		t.Errorf("these settings are left: %v", got)
	}
}

func TestRefusedSettingsOfGroups(t *testing.T) {
	h, f := newHandler(t)
	const set = kmsg.IncrementalAlterConfigOpSet
	good := alterOp("share.delivery.count.limit", set, "2")
	null := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: sessionSetting}
	for name, tc := range map[string]struct {
		id   string
		op   kmsg.IncrementalAlterConfigsRequestResourceConfig
		want *kerr.Error
	}{
		"unknown":   {"g", alterOp("retention.ms", set, "1"), kerr.InvalidConfig},
		"too low":   {"g", alterOp(sessionSetting, set, "44999"), kerr.InvalidConfig},
		"append":    {"g", alterOp(sessionSetting, kmsg.IncrementalAlterConfigOpAppend, "50000"), kerr.InvalidConfig},
		"operation": {"g", alterOp(sessionSetting, 9, "50000"), kerr.InvalidRequest},
		"null":      {"g", null, kerr.InvalidRequest},
		"twice":     {"g", good, kerr.InvalidRequest},
		"not UTF-8": {"\xff", alterOp(sessionSetting, set, "50000"), kerr.InvalidRequest},
	} {
		resp := roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, alterGroupOf(tc.id, good, tc.op))
		wantCode(t, name, resp.Resources[0].ErrorCode, tc.want)
	}
	if f.Image().GroupSettings("g") != groupconfig.Default() {
		t.Errorf("a refused request has set %v", f.Image().GroupConfigs("g"))
	}
}

func TestGroupsWithSettingsAreListed(t *testing.T) {
	h, f := newHandler(t)
	for _, id := range []string{"a", "b"} {
		serve(t, h, alterGroupOf(id, alterOp(sessionSetting, kmsg.IncrementalAlterConfigOpSet, "50000")))
	}
	f.secure(metadata.ACLOn)
	f.allow(right{acl.DescribeConfigs, acl.Cluster})
	describe := right{acl.Describe, acl.Group}.acl()
	describe.Name = "b"
	f.apply(&metadata.AlterACLs{Create: []acl.ACL{describe}})
	check := func(want ...string) {
		t.Helper()
		var got []string
		resp := as[*kmsg.ListConfigResourcesResponse](t, h, userClient, &kmsg.ListConfigResourcesRequest{Version: 1})
		for _, r := range resp.ConfigResources {
			if r.Type == int8(kmsg.ConfigResourceTypeGroupConfig) {
				got = append(got, r.Name)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
	check("b")
	f.allow(right{acl.Describe, acl.Cluster})
	check("a", "b")
}

func TestNodeShowsItsRackAndTheDefaultsOfGroups(t *testing.T) {
	h, _ := newHandler(t)
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "2"},
	}
	got := map[string]string{}
	for _, c := range roundTrip[*kmsg.DescribeConfigsResponse](t, h, req).Resources[0].Configs {
		got[c.Name] = *c.Value
	}
	if got["broker.rack"] != "rack-2" || got["group.share.record.lock.duration.ms"] != "30000" {
		t.Error(got)
	}
}

func TestNodeBoundsTheSettingsOfGroups(t *testing.T) {
	const lock, set = "share.record.lock.duration.ms", kmsg.IncrementalAlterConfigOpSet
	const tags = "streams.rack.aware.assignment.tags"
	f := newFakeCluster(t)
	f.configure(map[string]string{
		"group.share.max.record.lock.duration.ms": "600000", "group." + tags: "zone",
		"group.consumer.min.session.timeout.ms": "1000", "group.consumer.session.timeout.ms": "10000",
	})
	h := handlerOver(f, Options{})
	tries := "25" // as if a node with wider bounds had accepted it
	f.apply(&metadata.AlterGroupConfigs{Resources: []metadata.AlterResource{{
		Type: metadata.ResourceGroup, Name: "g",
		Ops: []metadata.ConfigAlterOp{{Name: "share.delivery.count.limit", Op: metadata.OpSet, Value: &tries}},
	}}})
	for name, op := range map[string]kmsg.IncrementalAlterConfigsRequestResourceConfig{
		"long lock":      alterOp(lock, set, "600001"),
		"short session":  alterOp(sessionSetting, set, "5000"),
		"internal topic": alterOp(groupconfig.DeadLetterTopic, set, "__dead"),
		"invalid topic":  alterOp(groupconfig.DeadLetterTopic, set, "dlq.a b"),
		"duplicate tag":  alterOp(tags, set, "a,a"),
	} {
		r := roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, alterGroupOf("g", op)).Resources[0]
		wantCode(t, name, r.ErrorCode, kerr.InvalidConfig)
		testkit.Golden(t, name, orEmpty(r.ErrorMessage))
	}
	req := alterGroupOf("g", alterOp(lock, set, "600000"), alterOp(tags, kmsg.IncrementalAlterConfigOpAppend, "rack"))
	wantCode(t, "alter", roundTrip[*kmsg.IncrementalAlterConfigsResponse](t, h, req).Resources[0].ErrorCode, nil)
	describe := describeGroupOf(4, "g")
	describe.Resources[0].ConfigNames = nil
	describe.Resources = append(describe.Resources,
		kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: "1"})
	got := map[string]string{}
	for _, r := range roundTrip[*kmsg.DescribeConfigsResponse](t, h, describe).Resources {
		for _, c := range r.Configs {
			got[c.Name] = *c.Value
			for _, s := range c.ConfigSynonyms {
				got[c.Name] += fmt.Sprintf(" %d:%s", s.Source, *s.Value)
			}
		}
	}
	for name, want := range map[string]string{ // the sources are 8 for the group, 4 for the node, 5 for the default
		lock: "600000 8:600000 5:30000", "share.delivery.count.limit": "10 8:25 5:5",
		sessionSetting: "10000 4:10000 5:45000", tags: "zone,rack 8:zone,rack 4:zone 5:",
		"group.share.max.record.lock.duration.ms": "600000 4:600000 5:60000", "share.assignor.offload.enable": "",
	} {
		if got[name] != want {
			t.Errorf("%s is shown as %q, want %q", name, got[name], want)
		}
	}
}

// TestOnlyDeadLetterTopicsStoreTheirSetting: a tool that sends all defaults keeps a downgrade to release 0.6 possible.
func TestOnlyDeadLetterTopicsStoreTheirSetting(t *testing.T) {
	h, f := newHandler(t)
	serve(t, h, &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "t", NumPartitions: 1, ReplicationFactor: 1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: topicconfig.DeadLetters, Value: new("false")}},
	}}})
	for _, step := range [][2]string{{"false", ""}, {"true", "true"}, {"false", "false"}} {
		serve(t, h, incremental("t", alterOp(topicconfig.DeadLetters, kmsg.IncrementalAlterConfigOpSet, step[0])))
		if got := f.Image().Topic("t").Configs[topicconfig.DeadLetters]; got != step[1] {
			t.Errorf("after %s, %q is stored", step[0], got)
		}
	}
}

func TestDeadLetterTopicNeedsWrite(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	mayWrite := right{acl.Write, acl.Topic}.acl()
	mayWrite.Name = "dlq.own"
	f.apply(&metadata.AlterACLs{Create: []acl.ACL{mayWrite, right{acl.AlterConfigs, acl.Group}.acl()}})

	for _, c := range []struct {
		client *acl.Client
		topic  string
		want   *kerr.Error
	}{
		{userClient, "dlq.other", noTopic},
		{userClient, " dlq.other ", noTopic},
		{userClient, "dlq.own", nil},
		{adminClient, "dlq.other", nil},
		{userClient, "dlq.other", nil}, // it stays the same
		{userClient, "", nil},
		{userClient, "dlq.other", noTopic},
	} {
		req := alterGroupOf("g", alterOp(groupconfig.DeadLetterTopic, kmsg.IncrementalAlterConfigOpSet, c.topic))
		replace := &kmsg.AlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "g",
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: groupconfig.DeadLetterTopic, Value: &c.topic}},
		}}}
		wantCode(t, c.topic, as[*kmsg.AlterConfigsResponse](t, h, c.client, replace).Resources[0].ErrorCode, c.want)
		wantCode(t, c.topic, as[*kmsg.IncrementalAlterConfigsResponse](t, h, c.client, req).Resources[0].ErrorCode, c.want)
	}
}
