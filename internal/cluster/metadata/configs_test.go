package metadata

import (
	"bytes"
	"maps"
	"testing"
)

func alter(m *meta, typ ResourceType, name string, replace bool, ops ...ConfigAlterOp) error {
	m.t.Helper()
	res := m.must(&AlterConfigs{Resources: []AlterResource{{Type: typ, Name: name, Replace: replace, Ops: ops}}})
	if err := res.(*AlterConfigsResult).Resources[0].Err; err != nil {
		return err
	}
	return nil
}

func op(name string, o ConfigOp, value string) ConfigAlterOp {
	return ConfigAlterOp{Name: name, Op: o, Value: &value}
}

func TestAlterConfigs(t *testing.T) {
	m := cluster(t, 2)
	m.topic("a", 1, 1)
	get := func() string { return m.img().Topic("a").Configs["cleanup.policy"] }
	for _, tc := range []struct {
		o    ConfigOp
		v    string
		want string
	}{
		{OpAppend, "compact", "delete,compact"}, // appended to the default
		{OpAppend, "compact", "delete,compact"},
		{OpSubtract, "delete", "compact"},
		{OpSet, "delete", "delete"},
		{OpDelete, "", ""},
	} {
		if err := alter(m, ResourceTopic, "a", false, op("cleanup.policy", tc.o, tc.v)); err != nil ||
			get() != tc.want {
			t.Fatalf("%v %s: %q %v", tc.o, tc.v, get(), err)
		}
	}
	if err := alter(m, ResourceTopic, "a", false, op("retention.ms", OpSet, "5"),
		op("segment.ms", OpSet, "6")); err != nil {
		t.Fatal(err)
	}
	if err := alter(m, ResourceTopic, "a", true, op("segment.ms", OpSet, "7")); err != nil {
		t.Fatal(err)
	}
	if c := m.img().Topic("a").Configs; len(c) != 1 || c["segment.ms"] != "7" {
		t.Fatalf("replaced: %v", c)
	}
	for name, err := range map[string]error{
		"list only": alter(m, ResourceTopic, "a", false, op("retention.ms", OpAppend, "1")),
		"twice": alter(m, ResourceTopic, "a", false, op("retention.ms", OpSet, "1"),
			op("retention.ms", OpSet, "2")),
		"no value":    alter(m, ResourceTopic, "a", false, ConfigAlterOp{Name: "retention.ms"}),
		"no topic":    alter(m, ResourceTopic, "b", false),
		"no broker":   alter(m, ResourceBroker, "3", false),
		"no resource": alter(m, 8, "a", false),
		"operation":   alter(m, ResourceTopic, "a", false, op("cleanup.policy", 9, "x")),
		"second bad": alter(m, ResourceTopic, "a", false, op("retention.ms", OpSet, "1"),
			op("segment.ms", OpSet, "x")),
	} {
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if c := m.img().Topic("a").Configs; len(c) != 1 {
		t.Fatalf("a refused change left %v", c)
	}
}

// TestAlterTopicDefaults: the settings for the whole cluster are part of the Image, under Kafka's names for brokers.
func TestAlterTopicDefaults(t *testing.T) {
	m := cluster(t, 2)
	for i, step := range []struct {
		replace bool
		ops     []ConfigAlterOp
		refused bool
		want    map[string]string
	}{
		{
			false, []ConfigAlterOp{
				op("log.retention.ms", OpSet, "5"),
				op("log.cleanup.policy", OpAppend, "compact"),
			}, false, map[string]string{
				"log.retention.ms": "5", "log.cleanup.policy": "delete,compact",
			},
		},
		{
			false,
			[]ConfigAlterOp{op("log.retention.ms", OpSet, "x")},
			true,
			map[string]string{"log.retention.ms": "5", "log.cleanup.policy": "delete,compact"},
		},
		{
			false,
			[]ConfigAlterOp{op("retention.ms", OpSet, "6")},
			true,
			map[string]string{"log.retention.ms": "5", "log.cleanup.policy": "delete,compact"},
		},
		{
			true,
			[]ConfigAlterOp{op("message.max.bytes", OpSet, "7")},
			false,
			map[string]string{"message.max.bytes": "7"},
		},
		{false, []ConfigAlterOp{op("message.max.bytes", OpDelete, "")}, false, nil},
	} {
		if err := alter(m, ResourceBroker, "", step.replace, step.ops...); (err != nil) != step.refused {
			t.Errorf("step %d: %v", i, err)
		}
		if got := m.img().TopicDefaults(); !maps.Equal(got, step.want) {
			t.Errorf("step %d: %v, want %v", i, got, step.want)
		}
		var b bytes.Buffer
		if _, err := m.img().WriteTo(&b); err != nil {
			t.Fatal(err)
		}
		if read, err := ReadImage(&b); err != nil || !maps.Equal(read.TopicDefaults(), step.want) {
			t.Errorf("step %d: read %v, %v", i, read.TopicDefaults(), err)
		}
	}
}
