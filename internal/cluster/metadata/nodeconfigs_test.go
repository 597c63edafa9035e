package metadata

import (
	"bytes"
	"errors"
	"maps"
	"testing"

	"chronik/internal/cluster/topicconfig"
)

// TestAlterNodeConfigs: a node's settings are part of the Image until the node leaves the cluster. AlterConfigs does
// not accept them, because nodes of older releases refuse them there.
func TestAlterNodeConfigs(t *testing.T) {
	t.Parallel()
	m := cluster(t, 3)
	alterNode := func(name string, ops ...ConfigAlterOp) *Error {
		t.Helper()
		return m.must(&AlterNodeConfigs{Resources: []AlterResource{{
			Type: ResourceBroker, Name: name,
			Ops: ops,
		}}}).(*AlterConfigsResult).Resources[0].Err
	}
	want := map[string]string{topicconfig.SendRate: "5"}
	if err := alterNode("3", op(topicconfig.SendRate, OpSet, "5")); err != nil {
		t.Fatal(err)
	}
	for name, err := range map[string]*Error{
		"unknown node":      alterNode("9", op(topicconfig.SendRate, OpSet, "5")),
		"the whole cluster": alterNode("0", op(topicconfig.SendRate, OpSet, "5")),
		"no node":           alterNode("", op(topicconfig.SendRate, OpSet, "5")),
		"bad value":         alterNode("3", op(topicconfig.SendRate, OpSet, "0")),
		"another setting":   alterNode("3", op("log.retention.ms", OpSet, "5")),
	} {
		if err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	if err := alter(m, ResourceBroker, "3", false, op(topicconfig.SendRate, OpSet, "7")); !errors.Is(err,
		ErrInvalidRequest) {
		t.Errorf("AlterConfigs: %v", err)
	}
	read, err := ReadImage(bytes.NewReader(encoded(t, m.img())))
	if err != nil {
		t.Fatal(err)
	}
	for _, img := range []*Image{m.img(), read} {
		if got := img.NodeConfigs(3); !maps.Equal(got, want) || img.NodeConfigs(1) != nil ||
			img.TopicDefaults() != nil {
			t.Errorf("node 3 has %v, node 1 %v, the cluster %v", got, img.NodeConfigs(1), img.TopicDefaults())
		}
	}
	m.must(&RetireBroker{Node: 3})
	if got := m.img().NodeConfigs(3); got != nil {
		t.Errorf("after its removal the node has %v", got)
	}
}
