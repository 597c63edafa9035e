package repair

import (
	"context"
	"io"
	"strings"
	"testing"

	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/fetch"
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
		{name: "the node failed", node: []error{fetch.ErrRefused}},
		{name: "the store failed", store: []error{io.ErrClosedPipe}},
	} {
		// Each copy fails in these ways, and then lacks the bytes.
		failing := func(failures []error) fetch.ReadFunc {
			return func(_ context.Context, r fetch.Range, _ []byte) ([]byte, error) {
				return nil, append(failures, nil, nil)[r.Off]
			}
		}
		job := fetch.New(fetch.Options{Backups: func(context.Context, ident.RaftGroupID) ([]fetch.Backup, error) {
			return []fetch.Backup{{Any: failing(c.store)}}, nil
		}}).Begin(fetch.Spec{Cause: fetch.Backfill})
		job.AddPeer(fetch.Peer{Node: 2, Read: failing(c.node)})
		for from := range job.Copies(t.Context()) {
			for off := range int64(2) {
				_, _ = from.Read(t.Context(), fetch.Range{Off: off, Len: 1}, fetch.NewBuffer())
			}
		}

		err := explainBackfill(job.All(), p, lacking)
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
