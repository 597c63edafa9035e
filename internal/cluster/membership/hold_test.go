package membership

import (
	"testing"

	"chronik/internal/cluster/metadata"
)

func TestAStartingNodeAssumesAHold(t *testing.T) {
	current := make(chan struct{})
	m := &Member{opt: Options{Node: 2, Metadata: metadata.NewCache(), Current: current}}
	if len(m.Older(KnownEntries)) == 0 {
		t.Error("a node without metadata may write the newest formats")
	}
	if len(m.Older(metadata.OldestHold)) > 0 || len(m.OlderReleases(KnownEntries)) > 0 || !m.Applies(1, KnownEntries) {
		t.Error("more than the newest formats waits for the metadata")
	}
	close(current)
	if older := m.Older(KnownEntries); len(older) > 0 {
		t.Errorf("without a hold, nodes %v are older", older)
	}
}
