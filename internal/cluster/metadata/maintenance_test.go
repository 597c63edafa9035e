package metadata

import (
	"bytes"
	"fmt"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/topicconfig"
)

func TestMaintenanceLasts(t *testing.T) {
	m := cluster(t, 3)
	m.must(&SetMaintenance{Node: 2, Since: 5})
	m.must(&SetMaintenance{Node: 2, Since: 6})
	m.must(registration(2, 2, 2))
	m.must(registration(2, 9, 2))
	img := testkit.Must(ReadImage(bytes.NewReader(encoded(t, m.img()))))
	if b := img.Broker(2); b.MaintenanceSince != 5 || b.MayLead() || img.version() != 11 {
		t.Errorf("after a restart and a new disk: %+v in version %d", b, img.version())
	}
	if img.Recovered(Recovery{ClusterID: "new", Node: 2, DirectoryID: dirID(7)}).hasMaintenance() {
		t.Error("the only node of a recovered cluster may not lead")
	}
	m.must(&SetMaintenance{Node: 2})
	if v := m.img().version(); v != plainVersion {
		t.Errorf("version %d after the maintenance", v)
	}
}

func TestOneNodeMayLead(t *testing.T) {
	m := cluster(t, 3)
	m.must(&SetMaintenance{Node: 1, Since: 5})
	m.must(&DrainBroker{Node: 2, Draining: true})
	drain := &DrainBroker{Node: 3, Draining: true}
	for _, c := range []Command{&SetMaintenance{Node: 3, Since: 5}, drain, &RetireBroker{Node: 3}} {
		if err := m.do(c).Err; err == nil {
			t.Errorf("%s is accepted", c.Kind())
		} else {
			testkit.GoldenErr(t, fmt.Sprint(c.Kind()), err)
		}
	}
	m.must(&DrainBroker{Node: 1, Draining: true})
	m.must(&SetMaintenance{Node: 1})
	m.must(drain) // as in earlier releases
}

// TestLeaderRacksAreNew: older nodes refuse the setting, also with an empty value.
func TestLeaderRacksAreNew(t *testing.T) {
	m := cluster(t, 1)
	m.topic("t", 1, 1)
	for _, r := range []AlterResource{{Type: ResourceTopic, Name: "t"}, {Type: ResourceBroker}} {
		for i, change := range []ConfigOp{OpSet, OpDelete} {
			r.Ops = []ConfigAlterOp{{Name: topicconfig.LeaderRacks, Op: change, Value: new("")}}
			c := &AlterConfigs{Resources: []AlterResource{r}}
			m.must(c)
			if v := m.img().version(); FeatureOf(c).Since() != 14 || v != []int{11, plainVersion}[i] {
				t.Errorf("%+v: feature %s, version %d", r, FeatureOf(c), v)
			}
		}
	}
	create := &CreateTopics{Topics: []NewTopic{{Configs: map[string]string{topicconfig.LeaderRacks: ""}}}}
	if got := FeatureOf(create); got.Since() != 14 {
		t.Errorf("a new topic needs %s", got)
	}
}
