//go:build integration

package cli

import (
	"os"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestInitOfASecuredCluster: only the owner of a data directory, or of a node's certificate, founds it.
func TestInitOfASecuredCluster(t *testing.T) {
	t.Parallel()
	files := t.TempDir()
	o := &operator{t: t}
	o.shows("cert ca --out " + files)
	o.shows("cert node --ca " + files + " --out " + files + "/node")
	o.shows("cert client billing --ca " + files + " --out " + files + "/billing")
	for name, text := range map[string]string{
		"nobody": "",
		"client": "ssl.certificate.location=billing/client.pem\nssl.key.location=billing/client.pem",
		"peer":   "ssl.certificate.location=node/node.crt\nssl.key.location=node/node.key",
	} {
		text = "security.protocol=SSL\nssl.ca.location=ca.crt\n" + text
		testkit.NoErr(t, os.WriteFile(files+"/"+name, []byte(text), 0o600))
	}

	for _, how := range []string{"local", "peer"} {
		c, dir := localCluster(t, map[string]string{
			"node.require_format": "", "kafka.security": "sasl_ssl", "admin.security": "users", "raft.tls": "required",
			"tls.ca": files + "/ca.crt", "tls.cert": files + "/node/node.crt", "tls.key": files + "/node/node.key",
		})
		c.Node(1).Config.Cluster.Peers = nil
		c.Start(1)

		remote := "cluster init --admin " + c.AdminAddr(1)
		for _, flags := range []string{"", " --client " + files + "/nobody", " --client " + files + "/client"} {
			if out, code := o.run(remote+flags, ""); code != 1 || !strings.Contains(out, "--local") {
				t.Errorf("a stranger with %q: exit code %d: %s", flags, code, out)
			}
		}
		local := "cluster init --local " + dir
		o.shows(local+" --before 2020-01-01T00:00:00Z", "nothing was changed")

		allowed := map[string]string{"local": local, "peer": remote + " --client " + files + "/peer"}[how]
		o.shows(allowed, "founded cluster")
		o.shows("ready --data-dir " + dir)
		o.shows(allowed, "exists already")
		c.Stop(1)
	}
}

func TestInitWithoutANode(t *testing.T) {
	dir := t.TempDir() + "/data"
	code, _, errs := chronik(t, "cluster", "init", "--local", dir, "--wait", "1s")
	if code != 1 || !strings.Contains(errs, "no node answers at its socket in "+dir) {
		t.Errorf("exit code %d: %s", code, errs)
	}
}

func TestInitRefusesFlags(t *testing.T) {
	for _, flags := range []string{
		"--local=", "--admin=", "--local a --admin 127.0.0.1:1", "--client file", "--admin 127.0.0.1:1,127.0.0.1:2",
		"--wait 2h", "--before tomorrow",
	} {
		code, out, errs := chronik(t, strings.Fields("cluster init "+flags)...)
		if code != 2 {
			t.Errorf("%s: exit code %d", flags, code)
		}
		testkit.Golden(t, flags, out+errs)
	}
}
