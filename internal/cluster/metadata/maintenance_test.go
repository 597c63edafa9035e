package metadata

import (
	"bytes"
	"fmt"
	"testing"

	"chronik/internal/base/testkit"
)

func TestMaintenanceLasts(t *testing.T) {
	m := cluster(t, 3)
	m.must(&SetMaintenance{Node: 2, Since: 5})
	m.must(&SetMaintenance{Node: 2, Since: 6})
	m.must(registration(2, 2, 2))
	m.must(registration(2, 9, 2))
	img := testkit.Must(ReadImage(bytes.NewReader(encoded(t, m.img()))))
	if b := img.Broker(2); b.MaintenanceSince != 5 || b.MayLead() {
		t.Errorf("after a restart and a new disk: %+v", b)
	}
	if img.Recovered(Recovery{ClusterID: "new", Node: 2, DirectoryID: dirID(7)}).hasMaintenance() {
		t.Error("the only node of a recovered cluster may not lead")
	}
	m.must(&SetMaintenance{Node: 2})
	if m.img().hasMaintenance() {
		t.Error("the maintenance has not ended")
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
