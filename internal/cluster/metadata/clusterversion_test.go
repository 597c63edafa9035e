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
	for held := feature.OldestHold; held <= feature.Latest; held++ {
		m := cluster(t, 3)
		features := NewFeatures(1, m.img, nil)
		m.must(m.holdAt(held))
		m.must(m.raise(true))
		if hold := m.img().UpgradeHold(); hold == nil || hold.Version != held || features.Version() != held {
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
	m.must(m.holdAt(feature.V07))
	if got := m.img().version(); got != securityVersion {
		t.Errorf("the Image has the format %d", got)
	}
}

func TestTheOldestNodeCountsUntilAVersionIsStored(t *testing.T) {
	m := cluster(t, 3)
	features := NewFeatures(1, m.img, nil)
	want := func(v feature.Version, when string) {
		t.Helper()
		if got := features.Version(); got != v {
			t.Errorf("%s, the version is %d, want %d", when, got, v)
		}
	}
	features.SetPeer(9, 0) // it is no member
	features.SetPeer(2, feature.Latest)
	want(feature.V061, "while a node is unheard")
	if features.PeerSupports(3, feature.LateGossip) {
		t.Error("an unheard node counts as upgraded")
	}
	features.SetPeer(3, feature.V07)
	want(feature.V07, "with all nodes")

	features.SetPeer(3, 0)
	want(feature.V061, "beside a refused node")
	err := features.Require(feature.Maintenance)
	if err == nil || !errors.Is(err, ErrNotUpgraded) || !strings.Contains(err.Error(), "nodes [3] ") {
		t.Errorf("beside a refused node: %v", err)
	}

	features = NewFeatures(1, m.img, nil)
	want(feature.V061, "after a restart")
	m.must(&CreateTopics{Topics: []NewTopic{{
		Name: "t", ID: TopicID{1}, Partitions: 1, ReplicationFactor: 1, Configs: map[string]string{"leader.racks": "a"},
	}}})
	want(feature.V07, "with metadata that only 0.7 reads")

	m.must(m.raise(false))
	if got := features.Version(); got != feature.Latest {
		t.Errorf("the stored version does not count: %d", got)
	}
}

func TestAStartingNodeAssumesAHold(t *testing.T) {
	m, current := cluster(t, 1), make(chan struct{})
	m.must(m.raise(true))
	features := NewFeatures(1, m.img, current)
	if got := features.Version(); got != feature.OldestHold {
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
	if got := features.FoundingVersion(members); got != 0 {
		t.Errorf("with an unheard founder, it is %d", got)
	}
	for peer, want := range map[feature.Version]feature.Version{
		feature.V07: 0, feature.V08: feature.V08, feature.Latest + 1: feature.Latest,
	} {
		features.SetPeer(2, peer)
		if got := features.FoundingVersion(members); got != want {
			t.Errorf("with a founder of version %d, it is %d", peer, got)
		}
	}
}
