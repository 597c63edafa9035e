package operate

import "testing"

func TestNewTopicWarnings(t *testing.T) {
	settings := map[string]*string{"min.insync.replicas": new("3")}
	for replicas, want := range map[int]int{-1: 0, 1: 1, 2: 2, 3: 0} {
		if got := NewTopicWarnings(replicas, settings); len(got) != want {
			t.Errorf("%d replicas: %q, want %d warnings", replicas, got, want)
		}
	}
}
