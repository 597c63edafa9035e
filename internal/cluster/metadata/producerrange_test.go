package metadata

import (
	"fmt"
	"testing"
)

func TestProducerRange(t *testing.T) {
	taken := map[int64]bool{}
	for k := range 100 {
		from, to := ProducerRange(fmt.Sprint("cluster-", k))
		if from < 1<<36 || to > 1<<53 || to-from != 1<<36 || taken[from] {
			t.Errorf("cluster %d has the ids from %d to %d", k, from, to)
		}
		taken[from] = true
	}
	// The nodes of all releases must agree.
	if from, _ := ProducerRange("orders"); from != 5339709500817408 {
		t.Errorf("the range of a cluster has changed: it begins at %d", from)
	}
}
