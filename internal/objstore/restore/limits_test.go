package restore

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/vfs"
)

// The groups have read records that never reached the survivor. New records get their offsets.
func TestRecoveredGroupsSkipNoNewRecords(t *testing.T) {
	disk, ctx := vfs.NewCrashableMem(), t.Context()
	cl, stop := node(t, disk)
	adm, ahead := kadm.NewClient(cl), kadm.Offsets{}
	must(adm.CreateTopic(ctx, 1, 1, nil, "orders"))
	noErr(t, cl.ProduceSync(ctx, kgo.StringRecord("a")).FirstErr())
	ahead.AddOffset("orders", 0, 5, -1)
	noErr(t, adm.CommitAllOffsets(ctx, "billing", ahead))
	noErr(t, must(adm.AlterShareGroupOffsets(ctx, "jobs", ahead)).Error())
	stop()
	must(Recover(ctx, Options{FS: disk, Dir: testDir}))
	cl, stop = node(t, disk)
	defer stop()
	adm = kadm.NewClient(cl)
	committed, _ := must(adm.FetchOffsets(ctx, "billing")).Lookup("orders", 0)
	start := must(adm.DescribeShareGroupOffsets(ctx, "jobs"))["jobs"].Offsets["orders"][0]
	if committed.At != 1 || start.StartOffset != 1 {
		t.Errorf("the groups go on at %+v and %+v, and the log ends at 1", committed, start)
	}
}
