package repair

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"chronik/internal/base/hint"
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
		node, store []error
		want        string
	}{
		{want: "no replica and no backup has these records"},
		{node: []error{snapshot.ErrSource}, want: "node 2 may still have"},
		{store: []error{io.ErrClosedPipe}, want: storeName + " may still have"},
	} {
		node, store := &streamSource{name: "node 2"}, &streamSource{name: storeName}
		node.opt.Node = 2
		for src, failures := range map[*streamSource][]error{node: c.node, store: c.store} {
			for _, err := range append(failures, fmt.Errorf("read: %w", snapshot.ErrNoFile)) {
				src.Failed(err)
			}
		}

		err := streamSources{node, store}.explain(p, lacking)
		if !errors.Is(err, segment.ErrNoSource) || !strings.Contains(err.Error(), "offsets 3 to 19, offsets 50 to 59") {
			t.Errorf("the error is %v", err)
		}
		const command = "'chronik topic delete-records orders --partition 4 --before 60'"
		advice, allLack := hint.Of(err), c.node == nil && c.store == nil
		if !strings.HasPrefix(advice, c.want) || strings.Contains(advice, command) != allLack {
			t.Errorf("want %q: %s", c.want, advice)
		}
	}
}
