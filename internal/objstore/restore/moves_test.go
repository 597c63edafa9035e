package restore

import (
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

func TestDroppedMovesAreNamed(t *testing.T) {
	cache := metadata.NewCache()
	sm := must(metadata.Open(cache)(nil, "", nil, nil))
	members := []metadata.GenesisMember{{Node: 1, DirectoryID: ident.NewDirectoryID(), Replica: 1}}
	genesis := must(metadata.Encode(&metadata.Genesis{ClusterID: "c", Members: members, Coordinators: 1}))
	must(sm.Apply([]raftgroup.Entry{{Index: 1, Data: genesis}}))
	b := &builder{img: cache.Image(), rep: &Report{}}
	b.img.Meta.Move = &metadata.Move{Nodes: []ident.NodeID{2}}
	b.completeReport()
	if len(b.rep.Notes) != 1 || !strings.HasSuffix(b.rep.Notes[0], "repeat those of __meta") {
		t.Errorf("%q", b.rep.Notes)
	}
}
