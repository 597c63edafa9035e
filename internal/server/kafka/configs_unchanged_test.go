package kafka

import (
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/storage/partition"
)

// configured is a resource that DescribeConfigs describes.
type configured struct {
	typ  kmsg.ConfigResourceType
	name string
}

// describedTo returns the settings of a resource as the administrator reads them.
func (c configured) describedTo(t *testing.T, h *Handler) map[string]string {
	t.Helper()
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: c.typ, ResourceName: c.name}}
	r := as[*kmsg.DescribeConfigsResponse](t, h, adminClient, req).Resources[0]
	wantCode(t, fmt.Sprintf("describe %v", c), r.ErrorCode, nil)
	values := map[string]string{}
	for _, s := range r.Configs {
		values[s.Name] = *s.Value
	}
	return values
}

// replace sends AlterConfigs, incrementally sends IncrementalAlterConfigs.
func (c configured) replace(t *testing.T, h *Handler, values map[string]string) kmsg.AlterConfigsResponseResource {
	t.Helper()
	req := kmsg.NewPtrAlterConfigsRequest()
	r := kmsg.AlterConfigsRequestResource{ResourceType: c.typ, ResourceName: c.name}
	for name, value := range values {
		r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req.Resources = append(req.Resources, r)
	return as[*kmsg.AlterConfigsResponse](t, h, adminClient, req).Resources[0]
}

func (c configured) incrementally(
	t *testing.T, h *Handler, values map[string]string,
) kmsg.IncrementalAlterConfigsResponseResource {
	t.Helper()
	var ops []kmsg.IncrementalAlterConfigsRequestResourceConfig
	for name, value := range values {
		ops = append(ops, alterOp(name, kmsg.IncrementalAlterConfigOpSet, value))
	}
	req := incremental(c.name, ops...)
	req.Resources[0].ResourceType = c.typ
	return as[*kmsg.IncrementalAlterConfigsResponse](t, h, adminClient, req).Resources[0]
}

// TestDescribedSettingsCanBeSentBack: the tools of Kafka 3 send back all settings that they have read, with one
// changed.
func TestDescribedSettingsCanBeSentBack(t *testing.T) {
	resources := []configured{
		{kmsg.ConfigResourceTypeTopic, "orders"},
		{kmsg.ConfigResourceTypeBroker, ""},
		{kmsg.ConfigResourceTypeBroker, "1"},
		{kmsg.ConfigResourceTypeBroker, "2"},
		{kmsg.ConfigResourceTypeBrokerLogger, "1"},
		{kmsg.ConfigResourceTypeGroupConfig, "g"},
		{kmsg.ConfigResourceTypeClientMetrics, "m"},
	}
	for _, mode := range []metadata.ACLMode{metadata.ACLOff, metadata.ACLAudit, metadata.ACLOn} {
		h, f := newHandler(t)
		h.topics.config.Node, h.topics.config.LogLevel = map[string]string{"kafka.security": "sasl_ssl"}, "info"
		f.topic("orders", 1, map[string]string{"retention.ms": "5"})
		f.secure(mode)
		f.apply(&metadata.RevokeCertificates{Serials: []string{"ab", "cd"}})
		wantCode(t, "defaults", resources[1].incrementally(t, h, map[string]string{"log.retention.ms": "7"}).ErrorCode,
			nil)
		wantCode(t, "rates", resources[2].incrementally(t, h,
			map[string]string{topicconfig.SendRate: "1000"}).ErrorCode, nil)
		for _, c := range resources {
			before := c.describedTo(t, h)
			check := func(how string, code int16, text *string) {
				t.Helper()
				if code != 0 {
					t.Errorf("mode %s, %s of %+v: %v: %s", mode, how, c, kerr.ErrorForCode(code), *textOrNone(text))
				}
				if after := c.describedTo(t, h); !maps.Equal(after, before) {
					t.Errorf("mode %s, %s of %+v: %v became %v", mode, how, c, before, after)
				}
			}
			r := c.replace(t, h, before)
			check("AlterConfigs", r.ErrorCode, r.ErrorMessage)
			all := c.incrementally(t, h, before)
			check("IncrementalAlterConfigs", all.ErrorCode, all.ErrorMessage)
			for name, value := range before {
				one := c.incrementally(t, h, map[string]string{name: value})
				check("alone "+name, one.ErrorCode, one.ErrorMessage)
			}
		}
		if s := f.Image().Security(); s.Mode != mode || !s.Superuser("User:admin") {
			t.Errorf("mode %s became %s", mode, s.Mode)
		}
	}
}

func textOrNone(s *string) *string {
	if s == nil {
		return new(string)
	}
	return s
}

// TestFixedSettings: settings that cannot be altered are refused with the reason.
func TestFixedSettings(t *testing.T) {
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	for _, tc := range []struct {
		configured
		setting, value, section string
	}{
		{configured{kmsg.ConfigResourceTypeBrokerLogger, "1"}, "root", "TRACE", "logger"},
		{configured{kmsg.ConfigResourceTypeGroupConfig, "g"}, "share.speed", "1", "group"},
		{configured{kmsg.ConfigResourceTypeClientMetrics, "m"}, "interval.ms", "1000", "client metrics"},
		{configured{kmsg.ConfigResourceTypeBroker, ""}, settingACLMode, "off", "cluster"},
		{configured{kmsg.ConfigResourceTypeBroker, "1"}, "num.partitions", "77", "node"},
	} {
		r := tc.replace(t, h, map[string]string{tc.setting: tc.value})
		if r.ErrorCode == 0 {
			t.Errorf("%s is accepted", tc.setting)
		}
		testkit.Golden(t, tc.section, orEmpty(r.ErrorMessage))
	}
	if f.Image().Security().Mode != metadata.ACLOn {
		t.Error("the ACL mode changed")
	}
	for _, c := range []configured{
		{kmsg.ConfigResourceTypeBrokerLogger, "9"},
		{kmsg.ConfigResourceTypeGroupConfig, ""},
		{kmsg.ConfigResourceTypeClientMetrics, ""},
	} {
		wantCode(t, fmt.Sprintf("%+v", c), c.incrementally(t, h, nil).ErrorCode, kerr.InvalidRequest)
	}
}

// A node whose metadata is old must not take a change of the security for one that has happened already.
func TestSecuritySettingsOnANodeThatLags(t *testing.T) {
	cluster := configured{kmsg.ConfigResourceTypeBroker, ""}
	values := map[string]string{settingACLMode: "on", settingSuperusers: "User:admin"}
	h, f := newHandler(t)
	f.secure(metadata.ACLOn)
	catchUp := sync.OnceFunc(func() {
		f.apply(&metadata.SetACLMode{Mode: metadata.ACLAudit})
		f.apply(&metadata.AlterUsers{Users: []metadata.UserChange{{Name: "other", Superuser: ptr(true)}}})
	})
	f.onRead = catchUp
	wantCode(t, "alter", cluster.incrementally(t, h, values).ErrorCode, nil)
	catchUp()
	got := cluster.describedTo(t, h)
	for name, want := range values {
		if got[name] != want {
			t.Errorf("%s is %q, want %q", name, got[name], want)
		}
	}
}

// An operation that would have no effect on old metadata is not left out either.
func TestTopicSettingsOnANodeThatLags(t *testing.T) {
	const validation = "confluent.value.schema.validation"
	orders := configured{kmsg.ConfigResourceTypeTopic, "orders"}
	h, f := newHandler(t)
	f.topic("orders", 1, nil)
	catchUp := sync.OnceFunc(func() {
		f.apply(&metadata.AlterConfigs{Resources: []metadata.AlterResource{{
			Type: metadata.ResourceTopic, Name: "orders",
			Ops: []metadata.ConfigAlterOp{{Name: validation, Op: metadata.OpSet, Value: ptr("true")}},
		}}})
	})
	f.onRead = catchUp
	wantCode(t, "alter", orders.incrementally(t, h, map[string]string{validation: "false"}).ErrorCode, nil)
	catchUp()
	if orders.describedTo(t, h)[validation] == "true" {
		t.Error("the validation is still on")
	}
}

// A change of settings waits for an election of the metadata's leader, and fails if there is none.
func TestSettingsWithoutAMetadataLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := configured{kmsg.ConfigResourceTypeBroker, ""}
		h, f := newHandler(t)
		f.secure(metadata.ACLOn)
		f.readErr = partition.ErrNotLeader
		for _, values := range []map[string]string{{settingACLMode: "on"}, {settingACLMode: "audit"}} {
			wantCode(t, "incrementally", cluster.incrementally(t, h, values).ErrorCode, kerr.RequestTimedOut)
			wantCode(t, "replace", cluster.replace(t, h, values).ErrorCode, kerr.RequestTimedOut)
		}
		elected := time.Now().Add(3 * time.Second)
		f.onRead = func() {
			if time.Now().After(elected) {
				f.readErr = nil
			}
		}
		wantCode(t, "after an election",
			cluster.incrementally(t, h, map[string]string{"log.retention.ms": "7"}).ErrorCode, nil)
	})
}
