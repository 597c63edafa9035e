package metadata

import (
	"bytes"
	"errors"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
)

func TestDecommissionedIDAndSchemaIDFloorAreStored(t *testing.T) {
	m := cluster(t, 5)
	m.must(&SetClusterVersion{ClusterVersion: ClusterVersion{Version: feature.V011}, Nodes: m.img().Nodes()})
	m.must(&RetireBroker{Node: 4, Forever: true})
	m.must(&RetireBroker{Node: 5, Forever: true})
	m.must(&RaiseSchemaIDFloor{ID: 9})
	m.must(&RaiseSchemaIDFloor{ID: 3})
	if r := m.do(registration(4, 44, 0)); !errors.Is(r.Err, ErrRemoved) {
		t.Errorf("an empty directory with the id registers: %v", r.Err)
	}

	m.must(&ReadmitBroker{Node: 4})
	if r := m.do(registration(4, 4, 0)); !errors.Is(r.Err, ErrRemoved) {
		t.Errorf("the old directory registers: %v", r.Err)
	}
	newSim(m.img().Meta).settle(m, all)
	m.must(registration(4, 44, 0))
	img := testkit.Must(ReadImage(bytes.NewReader(encoded(t, m.img()))))
	if img.CheckAdmitted(4) != nil || img.CheckAdmitted(5) == nil || img.SchemaIDFloor != 9 {
		t.Errorf("the checkpoint has the ids %v and the floor %d", img.Decommissioned, img.SchemaIDFloor)
	}

	// Release 0.10 can read neither line.
	held := HeldAt(&feature.Hold{Version: feature.V010, Since: time.Unix(1, 0)})
	m.must(&SetClusterVersion{ClusterVersion: held, Nodes: m.img().Nodes()})
	m.must(&RetireBroker{Node: 4, Forever: true})
	if img := m.img(); len(img.Decommissioned) > 0 || img.SchemaIDFloor != 0 {
		t.Errorf("the held cluster has the ids %v and the floor %d", img.Decommissioned, img.SchemaIDFloor)
	}
}
