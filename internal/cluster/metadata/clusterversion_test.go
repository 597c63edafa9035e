package metadata

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

func (m *meta) raise(automatic bool) *SetClusterVersion {
	return &SetClusterVersion{ClusterVersion{Version: feature.Latest}, m.img().Nodes(), automatic}
}

func (m *meta) holdAt(v feature.Version) *SetClusterVersion {
	return &SetClusterVersion{HeldAt(&feature.Hold{Version: v, Since: time.Unix(1000, 0)}), m.img().Nodes(), false}
}

func TestOnlyAnOperatorEndsAHold(t *testing.T) {
	for held := feature.V061; held <= feature.Latest; held++ {
		m := cluster(t, 3)
		features := NewFeatures(1, m.img, nil)
		m.must(m.holdAt(held))
		m.must(m.raise(true))
		if hold := m.img().UpgradeHold(); hold == nil || hold.Version != held ||
			features.Version() != max(held, feature.V07) {
			t.Errorf("held at %d: the hold is %+v, and the version %d", held, hold, features.Version())
		}

		m.must(m.raise(false))
		if m.img().UpgradeHold() != nil || features.Version() != feature.Latest || len(m.img().Security().Quotas) > 0 {
			t.Errorf("finalized after %d: the version is %+v", held, m.img().ClusterVersion)
		}
	}
}

func TestARaiseNeedsEachNode(t *testing.T) {
	m := cluster(t, 3)
	early := m.raise(true)
	m.must(registration(4, 4, 0))
	if r := m.do(early); r.Err == nil || m.img().ClusterVersion.Version != 0 {
		t.Errorf("a node has joined, and the version is %d: %v", m.img().ClusterVersion.Version, r.Err)
	}

	m = newMeta(t)
	members := founders(map[ident.NodeID]ident.DirectoryID{1: dirID(1), 2: dirID(2)})
	m.must(&Genesis{ClusterID: "c", Members: members, Coordinators: 1})
	m.must(registration(1, 1, 0))
	if r := m.do(&SetClusterVersion{ClusterVersion{Version: feature.Latest}, []ident.NodeID{1}, true}); r.Err == nil {
		t.Error("a founder that has not registered does not count")
	}
}

func TestALoweredVersionLeavesAnImageOfThatRelease(t *testing.T) {
	m := cluster(t, 3)
	m.must(m.raise(true))
	img, err := ReadImage(bytes.NewReader(encoded(t, m.img())))
	if err != nil || img.ClusterVersion.Version != feature.Latest {
		t.Fatalf("read again: %+v, %v", img, err)
	}

	if r := m.do(&SetClusterVersion{ClusterVersion: ClusterVersion{Version: feature.V07}}); r.Err == nil {
		t.Error("the version is lowered without a hold, so it would rise again at once")
	}
	for held, want := range map[feature.Version]int{feature.V07: 14, feature.V010: 14, feature.V011: 15} {
		m.must(m.holdAt(held))
		if got := m.img().version(); got != want {
			t.Errorf("held at %d, the Image has the format %d", held, got)
		}
	}
}

func TestFeaturesWaitUntilAVersionIsStored(t *testing.T) {
	m := cluster(t, 3)
	features := NewFeatures(1, m.img, nil)
	features.SetPeer(9, 0) // it is no member
	features.SetPeer(2, feature.Latest)
	features.SetPeer(3, feature.V09)
	if !features.Supports(feature.Base) || features.Supports(feature.Backfill) {
		t.Errorf("without a stored version, it is %d", features.Version())
	}
	err := features.Require(feature.Fencing)
	if !errors.Is(err, ErrNotUpgraded) || !strings.Contains(err.Error(), "nodes [3] ") {
		t.Errorf("beside a refused node: %v", err)
	}

	m.must(m.raise(false))
	if got := features.Version(); got != feature.Latest {
		t.Errorf("the stored version does not count: %d", got)
	}
}

func TestAStartingNodeAssumesAHold(t *testing.T) {
	m, current := cluster(t, 1), make(chan struct{})
	m.must(m.raise(true))
	features := NewFeatures(1, m.img, current)
	if got := features.Version(); got != feature.Base.Since() {
		t.Errorf("a node with old metadata obeys the version %d", got)
	}

	close(current)
	if got := features.Version(); got != feature.Latest {
		t.Errorf("without a hold, the version is %d", got)
	}
}

func TestFoundingVersion(t *testing.T) {
	features := NewFeatures(1, NewCache().Image, nil)
	members := []GenesisMember{{Node: 1}, {Node: 2}}
	if got := features.FoundingVersion(members); got != feature.OldestPeer {
		t.Errorf("with an unheard founder, it is %d", got)
	}
	for peer, want := range map[feature.Version]feature.Version{
		feature.V010: feature.V010, feature.Latest + 1: feature.Latest,
	} {
		features.SetPeer(2, peer)
		if got := features.FoundingVersion(members); got != want {
			t.Errorf("with a founder of version %d, it is %d", peer, got)
		}
	}
}
