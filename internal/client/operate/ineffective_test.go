package operate

import (
	"strings"
	"testing"

	"chronik/internal/cluster/feature"
)

func TestNewTopicWarnings(t *testing.T) {
	settings := map[string]*string{"min.insync.replicas": new("3")}
	for replicas, want := range map[int]int{-1: 0, 1: 1, 2: 2, 3: 0} {
		if got := NewTopicWarnings(Witnessing{Nodes: 2}, replicas, settings); len(got) != want {
			t.Errorf("%d replicas: %q, want %d warnings", replicas, got, want)
		}
	}
}

func TestTwoReplicasWarnUnlessAWitnessIsCertain(t *testing.T) {
	latest, older := new(feature.Latest), new(feature.V09)
	for _, c := range []struct {
		facts  Witnessing
		voters int
		cause  string
	}{
		{Witnessing{Nodes: 3, Version: latest}, 3, ""},
		{Witnessing{Nodes: 2, Version: latest}, 2, "third node"},
		{Witnessing{Nodes: 3, Version: older}, 2, "finish the upgrade"},
		{Witnessing{Version: latest}, 3, "could not be counted"},
		{Witnessing{Nodes: 3}, 3, "could not be read"},
	} {
		w := c.facts
		warning := strings.Join(w.Warnings(2), "\n")
		if w.Voters(2) != c.voters || (warning == "") != (c.cause == "") || !strings.Contains(warning, c.cause) {
			t.Errorf("%+v: %d voters and the warning %q, want %d and %q", w, w.Voters(2), warning, c.voters, c.cause)
		}
		if w.Voters(3) != 3 || w.Warnings(3) != nil {
			t.Errorf("%+v: three replicas have %d voters and the warnings %q", w, w.Voters(3), w.Warnings(3))
		}
	}
}
