//go:build integration

package cli

import (
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// localCluster has three nodes that do not run yet. Node 1 has a real disk, and so the sockets in the directory.
func localCluster(t *testing.T, settings map[string]string) (_ *inproc.Cluster, dir string) {
	dir = t.TempDir() // first, so that it is removed after the nodes have stopped
	c := inproc.Real(t, testnode.Start).NewCluster("node", 3, settings)
	c.Node(1).FS, c.Node(1).Config.Node.DataDir = vfs.Default, dir
	return c, dir
}

func TestErrorsNameTheLostMajority(t *testing.T) {
	t.Parallel()
	c, dir := localCluster(t, nil)
	c.Start(1, 2, 3)
	o, local := &operator{t: t, kafka: c.Addr(1)}, " --local "+dir
	o.shows("health --wait 60s")
	o.shows("topic create orders --partitions 1")
	o.shows("group reset billing --topic orders --create --to earliest")

	c.Stop(3)
	o.await("node 3 is down", func() bool { return strings.Contains(o.shows("status"), "2 of 3 up") })
	if out := o.check("user sessions", 1, nil); strings.Contains(out, "majority") {
		t.Errorf("with two of three nodes: %s", out)
	}

	c.Stop(2)
	o.await("node 1 misses both nodes", func() bool {
		out, _ := o.run("user sessions", "")
		return strings.Contains(out, "majority")
	})
	o.await("node 1 coordinates nothing", func() bool {
		_, code := o.run("group describe billing", "")
		return code != 0
	})
	var wg sync.WaitGroup
	for _, line := range []string{
		"user create ada" + local, "acl list" + local, "acl mode audit" + local, "quota list", "group list",
		"group describe billing", "acl denied", "consume orders --exit-at-end", "cluster may-stop 1",
	} {
		wg.Go(func() {
			out, code := o.run(line, "")
			if code != 1 || !strings.Contains(out, "no majority: ") || strings.Contains(out, "superuser") {
				t.Errorf("%s: exit code %d:\n%s", line, code, out)
			}
		})
	}
	wg.Wait()
}

func TestNodeThatWaitsForItsPeers(t *testing.T) {
	t.Parallel()
	o, files := &operator{t: t}, t.TempDir()
	o.shows("cert ca --out " + files)
	o.shows("cert node --ca " + files + " --out " + files + "/node")
	testkit.NoErr(t, os.WriteFile(files+"/client", []byte("security.protocol=SASL_SSL\nsasl.username=admin\n"+
		"sasl.password=secret\nssl.ca.location=ca.crt"), 0o600))
	c, dir := localCluster(t, map[string]string{
		"kafka.security": "sasl_ssl", "admin.security": "users", "tls.ca": files + "/ca.crt",
		"tls.cert": files + "/node/node.crt", "tls.key": files + "/node/node.key", "raft.tls": "required",
	})
	c.Start(1)
	create, client := "user create admin --local "+dir, " --client "+files+"/client"
	o.await("the node says what it waits for", func() bool {
		out, _ := o.run(create, "")
		return strings.Contains(out, "waiting for nodes [2 3]")
	})

	mask := testkit.MaskValue(dir, "<data>")
	o.golden("--local", o.check(create, 1, nil), mask)
	o.golden("--admin", o.check("status --admin "+c.AdminAddr(1)+client, 1, nil))
	o.golden("--bootstrap", linesWith(o.check("user list --bootstrap "+c.Addr(1)+client, 1, nil), "hint"))
	c.Stop(1)
	o.golden("--local after a stop", linesWith(o.check(create, 1, nil), "hint"))
}

// TestListsBeforeTheFirstGroup: the majority may have created coordinators of which the answering node knows nothing.
func TestListsBeforeTheFirstGroup(t *testing.T) {
	t.Parallel()
	c := inproc.Real(t, testnode.Start).Cluster("node", 3, nil)
	o, lines := &operator{t: t, kafka: c.Addr(1)}, []string{"group list", "txn list"}
	o.shows("health --wait 60s")
	for _, line := range lines {
		o.shows(line)
	}

	c.Stop(2, 3)
	o.await("node 1 lists nothing", func() bool {
		code := kerr.CoordinatorLoadInProgress.Code
		return listCodes(c) == [2]int16{code, code}
	})
	var wg sync.WaitGroup
	for _, line := range lines {
		wg.Go(func() {
			out, code := o.run(line, "")
			if code != 1 || !strings.Contains(out, "no majority: ") {
				t.Errorf("%s: exit code %d:\n%s", line, code, out)
			}
		})
	}
	wg.Wait()
}
