package kafka

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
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
