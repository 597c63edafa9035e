package recovery

import (
	"path"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"chronik/internal/checkpoint"
	"chronik/internal/ident"
	"chronik/internal/metadata"
	"chronik/internal/raftgroup"
)

// The real run copies the newest segment of a partition, and fails where the disk cannot read it.
func TestDryRunMeetsTheErrorsOfTheCopy(t *testing.T) {
	disk, _ := survivor(t, true)
	unreadable := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		old := strings.Contains(op.Path, "/replicas/") && path.Base(op.Path) != checkpoint.FileName
		if old && op.Kind == errorfs.OpFileReadAt && op.Offset == 0 {
			return syscall.EIO
		}
		return nil
	}))
	for _, dry := range []bool{true, false} {
		g := rowOf(t, must(Recover(t.Context(), Options{FS: unreadable, Dir: testDir, DryRun: dry})), "orders-0")
		if g.Outcome != Damaged {
			t.Errorf("dry %v: %+v", dry, g)
		}
	}
}

func TestDroppedMovesAreNamed(t *testing.T) {
	store := metadata.NewStore()
	sm := must(metadata.Open(store)(nil, "", nil, nil))
	members := []metadata.GenesisMember{{Node: 1, Store: ident.NewStoreID(), Replica: 1}}
	genesis := must(metadata.Encode(&metadata.Genesis{ClusterID: "c", Members: members, Coordinators: 1}))
	must(sm.Apply([]raftgroup.Entry{{Index: 1, Data: genesis}}))
	b := &builder{img: store.Image(), rep: &Report{}}
	b.img.Meta.Move = &metadata.Move{Nodes: []ident.NodeID{2}}
	b.completeReport()
	if len(b.rep.Notes) != 1 || !strings.HasSuffix(b.rep.Notes[0], "repeat those of __meta") {
		t.Errorf("%q", b.rep.Notes)
	}
}
