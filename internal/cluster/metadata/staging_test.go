package metadata

import (
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// staged returns a staging cluster. Node 2 of its original has an address of each kind, and the upgrade is held.
func staged(t *testing.T) *meta {
	m := mirrored(t)
	m.must(&RegisterBroker{
		Node: 2, DirectoryID: dirID(2), KafkaHost: "LocalHost", KafkaPort: 1, RaftAddr: "127.0.0.1:2",
		AdminAddr: "127.0.0.1:3",
	})
	m.must(&SetListeners{Node: 2, Listeners: []Listener{{Name: "other", Host: "127.0.0.1", Port: 4}}})
	third := registration(3, 3, 0)
	third.AdminAddr = "0.0.0.0:5"
	m.must(third)
	m.must(HoldAsQuota(&feature.Hold{Version: feature.V07}))
	return recovered(m, 1, Recovery{ClusterID: ident.StagingID("12345678new")})
}

func TestStagingRefusesTheOriginalsAddresses(t *testing.T) {
	first := staged(t)
	again := recovered(first, 1, Recovery{ClusterID: ident.StagingID("12345678again")})
	for _, m := range []*meta{first, again} {
		join := RegisterBroker{
			Node: 2, DirectoryID: dirID(91), Previous: dirID(2), KafkaHost: "localhost", KafkaPort: 11,
			RaftAddr: "127.0.0.1:12", AdminAddr: "0.0.0.0:5",
		}
		kafka, raft, admin := join, join, join
		kafka.KafkaPort, raft.RaftAddr, admin.AdminAddr = 1, "127.0.0.1:2", "127.0.0.1:3"
		listener := &SetListeners{Node: 1, Listeners: []Listener{{Name: "new", Host: "127.0.0.1", Port: 4}}}

		for _, c := range []Command{&kafka, &raft, &admin, listener} {
			if err := m.do(c).Err; err == nil || !strings.Contains(err.Error(), ErrOriginalAddress.Error()) {
				t.Errorf("%+v: %v", c, err)
			}
		}
		m.must(&join)
	}
}

func TestStagingLeavesOtherClustersAlone(t *testing.T) {
	m := staged(t)
	img := m.img()
	if len(img.Mirrors()) > 0 || img.Topic("orders").Mirroring != nil {
		t.Errorf("it has the mirrors %v", img.Mirrors())
	}
	if img.UpgradeHold() != nil || img.ClusterVersion.Version < feature.V010 {
		t.Errorf("an older release can run it: %+v, %+v", img.UpgradeHold(), img.ClusterVersion)
	}
	if m.do(&SetClusterVersion{ClusterVersion: ClusterVersion{Version: feature.V09, HeldSince: 1}}).Err == nil {
		t.Error("its cluster version was lowered")
	}

	ordinary := recovered(mirrored(t), 1, Recovery{}).img()
	if ordinary.Original != nil || ordinary.Mirror("old") == nil {
		t.Errorf("an ordinary recovery has %+v and the mirrors %v", ordinary.Original, ordinary.Mirrors())
	}
}
