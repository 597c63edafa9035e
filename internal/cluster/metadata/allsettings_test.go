package metadata

import (
	"errors"
	"maps"
	"testing"

	"chronik/internal/cluster/feature"
)

// TestDroppableSettingsNeedTheirVersion: below version 15, Apply gives the results of release 0.7, and no Image has a
// setting that this release would refuse.
func TestDroppableSettingsNeedTheirVersion(t *testing.T) {
	const droppable = "remote.copy.lag.ms"
	m := cluster(t, 1)
	m.topic("orders", 1, 1)
	alter := func(ops ...ConfigAlterOp) *AlterConfigs {
		return &AlterConfigs{Resources: []AlterResource{{Type: ResourceTopic, Name: "orders", Ops: ops}}}
	}
	set := alter(op(droppable, OpSet, "5"), op("retention.ms", OpSet, "7"))
	create := &CreateTopics{Topics: []NewTopic{{
		Name: "new", ID: NewTopicID(), Partitions: 1, ReplicationFactor: 1, Configs: map[string]string{droppable: "5"},
	}}}
	if FeatureOf(set) != feature.AllSettings || FeatureOf(create) != feature.AllSettings {
		t.Errorf("the commands need %s and %s", FeatureOf(set), FeatureOf(create))
	}
	for _, err := range []*Error{
		m.must(set).(*AlterConfigsResult).Resources[0].Err,
		m.must(alter(ConfigAlterOp{Name: droppable, Op: OpDelete})).(*AlterConfigsResult).Resources[0].Err,
		m.must(create).(*CreateTopicsResult).Topics[0].Err,
	} {
		if !errors.Is(asError(err), ErrInvalidConfig) {
			t.Errorf("an entry of an earlier release: %v", err)
		}
	}

	m.must(m.raise(true))
	m.must(set)
	m.must(create)
	raised := m.img()
	m.must(m.holdAt(feature.V07))
	if got := m.img().Topic("orders").Configs; !maps.Equal(got, map[string]string{"retention.ms": "7"}) {
		t.Errorf("at the lower version, the topic has %v", got)
	}
	if got := m.img().Topic("new").Configs; got != nil {
		t.Errorf("at the lower version, the new topic has %v", got)
	}
	if raised.Topic("orders").Configs[droppable] != "5" || raised.Topic("new").Configs[droppable] != "5" {
		t.Error("the Image of the higher version lacks the setting")
	}
}

// TestFoundTopicsKeepTheirSettings: a topic that is found in the object store loses only what the Image cannot have.
func TestFoundTopicsKeepTheirSettings(t *testing.T) {
	m := cluster(t, 1)
	described := map[string]string{"retention.ms": "7", "remote.copy.lag.ms": "5", "local.retention.ms": "3"}
	kept := func() map[string]string { return (&adding{work: &work{img: m.img()}}).settings(described) }
	if got := kept(); !maps.Equal(got, map[string]string{"retention.ms": "7"}) {
		t.Errorf("at the lower version: %v", got)
	}
	m.must(m.raise(true))
	if got := kept(); !maps.Equal(got, described) {
		t.Errorf("at the higher version: %v", got)
	}
}
