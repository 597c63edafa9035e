package broker

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestFetchWithoutWait: the time for which a consumer waits for new records is not in the latency of the history.
func TestFetchWithoutWait(t *testing.T) {
	t.Parallel()
	c := newNodes(t, 1)
	c.start(1)
	c.serving(1)
	c.produce(0, 1)
	cl := client(t, c.cfg[1], kgo.ConsumeTopics("t"))
	read := func() {
		for cl.PollFetches(t.Context()).NumRecords() == 0 {
		}
	}
	read()
	const pause = time.Second
	next := 1
	eventually(t, "a fetch that waited is in the history", func() error { // it begins with the second step
		produced := make(chan struct{})
		time.AfterFunc(pause, func() {
			defer close(produced)
			c.produce(next, 1)
		})
		read()
		<-produced
		next++
		longest := slices.Max(c.b[1].Source().History(t.Context(), 0).Nodes[0].Series["fetch_p99_ms"])
		if longest >= 500 {
			t.Fatalf("a fetch took %v ms, of which it waited %v", longest, pause)
		}
		if longest < 0 {
			return errors.New("not yet")
		}
		return nil
	})
}
