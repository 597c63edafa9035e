//go:build long

package secure

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

// TestReplacing replaces the CA and all certificates of a running cluster, revokes the old ones, and kills a node
// in between. No request of a client fails. Another client gets its right and loses it again and again: it is refused
// only without the permission.
func TestReplacing(t *testing.T) {
	c := harness.Start(t, harness.Options{Secure: true})
	admin, dir := c.ClientFile(), filepath.Join(c.Dir, "secure")
	c.CreateTopic(topic, 3)
	c.CreateTopic("now-and-then", 1)

	// First, nodes and clients trust both CAs.
	next := filepath.Join(t.TempDir(), "ca")
	must(t, c, "", "", "cert", "ca", "--name", "the next CA", "--out", next)
	oldCA, newCA := read(t, filepath.Join(dir, "ca.crt")), read(t, filepath.Join(next, "ca.crt"))
	replace(t, filepath.Join(dir, "ca.crt"), oldCA+newCA)
	everywhere(t, c, "trusts new CAs", 1)
	c.LogIn(admin)
	load := startLoad(t, c, "steady", nil)
	r := startRevoking(t, c)

	r.change()
	old := serials(t, c)
	for _, n := range c.Nodes() {
		out := filepath.Join(t.TempDir(), "node")
		config := save(t, "node.toml",
			fmt.Sprintf("[node]\nid = %d\n[kafka]\nlisten = %q\n[raft]\nlisten = %q\n[admin]\nlisten = %q\n", n.ID,
				n.Kafka, n.Raft, n.Admin))
		must(t, c, "", "", "cert", "node", "--ca", next, "--config", config, "--name", "localhost", "--out", out)
		for _, part := range []string{"crt", "key"} { // a node that reads them in between keeps the old ones
			replace(t, filepath.Join(dir, fmt.Sprintf("node-%d.%s", n.ID, part)),
				read(t, filepath.Join(out, "node."+part)))
		}
		r.change()
		load.more(30)
	}
	everywhere(t, c, "uses a new certificate", 1)
	c.Kill(2)
	c.Restart(2)
	c.Eventually(time.Minute, "node 2 is back", func() error { return c.Ready(2) })
	r.change()

	must(t, c, admin, "", append([]string{"cert", "revoke"}, old...)...)
	replace(t, filepath.Join(dir, "ca.crt"), newCA)
	c.Eventually(time.Minute, "the nodes forget the old CA", func() error {
		if n := strings.Count(c.Logs(), "trusts new CAs"); n < 5 { // node 2 began with both
			return fmt.Errorf("%d messages", n)
		}
		return nil
	})
	c.LogIn(admin)
	r.change()
	load.more(30)
	load.stop()
	r.stop()
	trustsOld := strings.ReplaceAll(read(t, admin), filepath.Join(dir, "ca.crt"), save(t, "old.crt", oldCA))
	testkit.Golden(t, "the old CA", failure(t, c, save(t, "old.properties", trustsOld), "topic", "list"))
	if got := serials(t, c); got[0] == old[0] || got[1] == old[1] || got[2] == old[2] {
		t.Errorf("certificates %v, before %v", got, old)
	}
}

// serials returns the serial numbers of the certificates that the nodes present.
func serials(t *testing.T, c *harness.Cluster) []string {
	t.Helper()
	var all []string
	for _, row := range strings.Split(strings.TrimSpace(must(t, c, c.ClientFile(), "", "cert", "show")), "\n")[1:] {
		fields := strings.Fields(row)
		all = append(all, fields[len(fields)-1])
	}
	if len(all) != 3 {
		t.Fatalf("serial numbers %v", all)
	}
	return all
}

// everywhere waits until the log of each node has the text.
func everywhere(t *testing.T, c *harness.Cluster, text string, times int) {
	t.Helper()
	c.Eventually(time.Minute, text, func() error {
		for _, n := range c.Nodes() {
			if got := strings.Count(c.NodeLog(n.ID), text); got < times {
				return fmt.Errorf("node %d: %d times", n.ID, got)
			}
		}
		return nil
	})
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// replace replaces a file atomically.
func replace(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.WriteFile(path+".new", []byte(text), 0o600), os.Rename(path+".new", path)); err != nil {
		t.Fatal(err)
	}
}

func fileOf(t *testing.T, path string) *clientconfig.File {
	t.Helper()
	f, err := clientconfig.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// revoking is a client whose right to write comes and goes.
type revoking struct {
	t  *testing.T
	c  *harness.Cluster
	cl *kgo.Client
	// state is even while all nodes know the permission, and odd while all know that there is none; -1 in between.
	state            atomic.Int64
	allowed, refused atomic.Int64
	changes          int64
	cancel           context.CancelFunc
	done             chan error
}

func startRevoking(t *testing.T, c *harness.Cluster) *revoking {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	r := &revoking{t: t, c: c, changes: 1, cancel: cancel, done: make(chan error, 1)}
	f := fileOf(t, newUser(t, c, "guest"))
	cl, err := kgo.NewClient(append(f.Options(), // not that of the cluster, which logs in as the administrator
		kgo.SeedBrokers(c.Bootstrap()...), kgo.DefaultProduceTopic("now-and-then"),
		kgo.MetadataMinAge(20*time.Millisecond), kgo.AlwaysRetryEOF(),
		// A node that does not know the new right yet would refuse a producer id, and the client would give up.
		kgo.DisableIdempotentWrite())...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	r.cl = cl
	r.state.Store(1)
	go func() { r.done <- r.run(ctx) }()
	t.Cleanup(cancel)
	return r
}

func (r *revoking) run(ctx context.Context) error {
	for ctx.Err() == nil {
		before := r.state.Load()
		err := r.cl.ProduceSync(context.Background(), kgo.StringRecord("x")).FirstErr()
		known := before >= 0 && before == r.state.Load()
		switch {
		case err == nil && known && before%2 == 1:
			return errors.New("a record was accepted without the right")
		case err == nil:
			r.allowed.Add(1)
		case !errors.Is(err, kerr.TopicAuthorizationFailed):
			return err
		case known && before%2 == 0:
			return fmt.Errorf("refused with the right: %w", err)
		default:
			r.refused.Add(1)
		}
		time.Sleep(pace)
	}
	return nil
}

// change gives the right or revokes it, waits until all nodes know that, and then until the client has noticed.
func (r *revoking) change() {
	r.t.Helper()
	r.changes++
	give := r.changes%2 == 0
	r.state.Store(-1)
	verb, noticed := "remove", &r.refused
	if give {
		verb, noticed = "create", &r.allowed
	}
	must(r.t, r.c, r.c.ClientFile(), "", "acl", verb, "--user", "guest", "--produce", "now-and-then")
	r.c.Eventually(time.Minute, "all nodes know the ACLs", func() error {
		for _, n := range r.c.Nodes() {
			sees, err := r.sees(int32(n.ID))
			if err != nil {
				return err
			}
			if sees != give {
				return fmt.Errorf("node %d: %t", n.ID, sees)
			}
		}
		return nil
	})
	from := noticed.Load()
	r.c.Eventually(time.Minute, "the client notices", func() error {
		if noticed.Load() == from {
			return errors.New("no request yet")
		}
		return nil
	})
	r.state.Store(r.changes)
}

// sees reports whether a node shows the topic to the client.
func (r *revoking) sees(node int32) (bool, error) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 10*time.Second)
	defer cancel()
	req := kmsg.NewPtrMetadataRequest()
	name := "now-and-then"
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	resp, err := r.cl.Broker(int(node)).Request(ctx, req)
	if err != nil {
		return false, err
	}
	return resp.(*kmsg.MetadataResponse).Topics[0].ErrorCode == 0, nil
}

func (r *revoking) stop() {
	r.t.Helper()
	r.cancel()
	if err := <-r.done; err != nil {
		r.t.Error(err)
	}
	r.t.Logf("%d records accepted, %d refused, %d changes of the right", r.allowed.Load(), r.refused.Load(),
		r.changes-1)
}
