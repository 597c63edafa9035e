//go:build integration

package cli

import (
	"context"
	"path"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/server/broker"
	"chronik/test/lib/harness/inproc"
)

func TestAcceptLoss(t *testing.T) {
	t.Parallel()
	c := inproc.Real(t, func(n inproc.Node) (inproc.Process, error) {
		return broker.Start(context.Background(), broker.Options{Config: n.Config, FS: n.FS, Log: n.Log})
	}).NewCluster("loss", 2, nil)
	dir := c.Node(2).Config.Node.DataDir
	testkit.NoErr(t, c.Disk(2).MkdirAll(dir, 0o700))
	testkit.NoErr(t, vfs.WriteFileSync(c.Disk(2), path.Join(dir, "losses"), make([]byte, 100)))
	c.Start(1, 2)
	c.AwaitReady()
	o, at := &operator{t: t}, " --admin "+c.AdminAddr(1)

	o.says("cluster accept-loss --dry-run" + at)
	o.check("cluster may-stop 1 --destroy -o json"+at, 1, []string{`"lost_writes"`})
	o.answering("no", "cluster accept-loss"+at, 1)
	o.says("cluster accept-loss --yes" + at)
	o.says("cluster accept-loss" + at)

	c.Stop(2)
	reason := testkit.MaskPattern(`(node 2): .*`, "$1: <reason>")
	o.golden("with a node down", o.check("cluster accept-loss"+at, 1, nil), reason)
}
