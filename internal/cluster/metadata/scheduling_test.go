package metadata

import (
	"bytes"
	"errors"
	"maps"
	"testing"

	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/topicconfig"
)

func alterScheduling(value string) *AlterConfigs {
	ops := []ConfigAlterOp{op(topicconfig.ClientScheduling, OpSet, value), op("log.retention.ms", OpSet, "7")}
	return &AlterConfigs{Resources: []AlterResource{{Type: ResourceBroker, Ops: ops}}}
}

func TestSchedulesClients(t *testing.T) {
	if !NewCache().Image().SchedulesClients() {
		t.Error("scheduling is off by default")
	}

	m := cluster(t, 1)
	m.must(m.raise(true))
	for _, step := range []struct {
		value string
		want  bool
	}{{"false", false}, {"invalid", false}, {"true", true}} {
		m.must(alterScheduling(step.value))
		img, err := ReadImage(bytes.NewReader(encoded(t, m.img())))
		if err != nil || img.SchedulesClients() != step.want {
			t.Fatalf("after %s, the cluster has %v: %v", step.value, m.img().TopicDefaults(), err)
		}
	}
}

func TestTheSchedulingSettingNeedsItsVersion(t *testing.T) {
	mixed := alterScheduling("false")
	mixed.Resources = append(mixed.Resources,
		AlterResource{Type: ResourceTopic, Name: "t", Ops: []ConfigAlterOp{op("remote.copy.lag.ms", OpSet, "5")}})
	if got := FeatureOf(mixed); got.Since() != 16 {
		t.Errorf("beside an older feature, the command needs %s", got)
	}

	m := cluster(t, 1)
	m.must(m.holdAt(feature.V08))
	err := m.must(alterScheduling("false")).(*AlterConfigsResult).Resources[0].Err
	if !errors.Is(asError(err), ErrInvalidConfig) || m.img().TopicDefaults() != nil {
		t.Errorf("release 0.8 refuses the entry, and here its result is %v", err)
	}
}

func TestALowerVersionDropsTheSchedulingSetting(t *testing.T) {
	m := cluster(t, 1)
	m.must(m.holdAt(feature.V09))
	m.must(alterScheduling("false"))
	before := m.img()

	m.must(m.holdAt(feature.V08))
	if got := m.img().TopicDefaults(); !maps.Equal(got, map[string]string{"log.retention.ms": "7"}) {
		t.Errorf("at the lower version, the cluster has %v", got)
	}
	if before.SchedulesClients() {
		t.Error("the Image of the higher version lacks the setting")
	}
}
