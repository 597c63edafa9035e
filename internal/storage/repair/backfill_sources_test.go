package repair

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/snapshot"
	"chronik/internal/storage/segment"
)

// The deletion ends at the newest segment without a source. Only a source that always lacked the bytes is ruled out.
func TestExplanationOfLostSegments(t *testing.T) {
	p := &metadata.Partition{Topic: "orders", Partition: 4, Replicas: []metadata.Replica{{Node: 2, Incomplete: true}}}
	lacking := offsetsOf([]segment.Info{
		{BaseOffset: 50, NextOffset: 60}, {BaseOffset: 10, NextOffset: 20}, {BaseOffset: 0, NextOffset: 10},
	}, 3)

	for _, c := range []struct {
		name        string
		node, store []error
	}{
		{name: "all lack them"},
		{name: "the node failed", node: []error{snapshot.ErrSource}},
		{name: "the store failed", store: []error{io.ErrClosedPipe}},
	} {
		node, store := &streamSource{name: "node 2"}, &streamSource{name: storeName}
		node.opt.Node = 2
		for src, failures := range map[*streamSource][]error{node: c.node, store: c.store} {
			for _, err := range append(failures, fmt.Errorf("read: %w", snapshot.ErrNoFile)) {
				src.Failed(err)
			}
		}

		err := streamSources{node, store}.explain(p, lacking)
		testkit.WantErr(t, err, segment.ErrNoSource)
		testkit.GoldenErr(t, c.name, err)

		const command = "'chronik topic delete-records orders --partition 4 --before 60'"
		advice, allLack := hint.Of(err), c.node == nil && c.store == nil
		testkit.Golden(t, c.name+": hint", advice)
		if strings.Contains(advice, command) != allLack {
			t.Errorf("%s: %s", c.name, advice)
		}
	}
}
