//go:build long

package secure

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

const topic = "orders"

// TestSecuring takes a running plaintext cluster to TLS, logins and ACLs with the commands and settings of
// docs/operate/security.md, under load. No request fails and no record is lost. A node is killed while half of the cluster uses
// TLS.
func TestSecuring(t *testing.T) {
	c := harness.Start(t, harness.Options{})
	c.CreateTopic(topic, 3)
	before := startLoad(t, c, "before", nil)
	m := newManual(t, "export CHRONIK_BOOTSTRAP="+strings.Join(c.Bootstrap(), ","))
	next := func() string { return m.next(running) }

	// Certificates, and both protocols on the same port.
	newCA, newCert, _ := strings.Cut(next(), "\n")
	m.run(newCA)
	for _, n := range c.Nodes() {
		name := fmt.Sprintf("node-%d", n.ID)
		m.write(filepath.Join(m.dir, name+".toml"),
			fmt.Sprintf("[node]\nid = %d\n[kafka]\nlisten = %q\n[raft]\nlisten = %q\n[admin]\nlisten = %q\n", n.ID,
				n.Kafka, n.Raft, n.Admin))
		c.Set(n.ID, settingsIn(m.run(strings.ReplaceAll(newCert, "node-1", name)))...)
	}
	rolling(t, c, before, true)

	// The first user, the audit mode, and a client that moves.
	m.run(strings.ReplaceAll(next(), "/var/lib/chronik", c.Node(1).Dir))
	admin := filepath.Join(m.dir, "admin.properties")
	m.setUp += "\nexport CHRONIK_CLIENT=admin.properties"
	m.run(next())
	lists := strings.ReplaceAll(next(), "1h", "2s")
	if out := m.output(lists); !strings.Contains(out, " before ") || !strings.Contains(out, "ANONYMOUS") {
		t.Errorf("the client without TLS is not listed:\n%s", out)
	}
	moved := startLoad(t, c, "moved", fileOf(t, filepath.Join(m.dir, "billing.properties")))
	before.stop()
	c.Eventually(time.Minute, "the lists are empty", func() error {
		if out := m.output(lists); strings.Contains(out, "CLIENT ID") || strings.Contains(out, "User:") {
			return errors.New(out)
		}
		return nil
	})

	// Only TLS and logins.
	final := settingsIn(next())
	for id := 1; id <= 3; id++ {
		c.Set(id, final...)
	}
	rolling(t, c, moved, false)
	c.LogIn(admin)
	m.run(next())
	if r, code := checkSecurity(c); code != 0 || len(r.Unprotected) > 0 || len(r.Nodes) != 3 {
		t.Errorf("the cluster is not secure: exit code %d: %+v", code, r)
	}
	moved.more(30)
	moved.stop()
	testkit.Golden(t, "no TLS", failure(t, c, "", "topic", "list"), closedBy)
	want := before.sent.Load() + moved.sent.Load()
	if got := strings.Count(must(t, c, admin, "", "consume", topic, "--from-beginning", "--exit-at-end"),
		"\n"); int64(got) < want {
		t.Errorf("%d records are left of %d", got, want)
	}
	m.page.CheckUsed(t, running)
}

var setting = regexp.MustCompile(`(?m)^ *(?:\[(\w+)\]|([a-z_.]+) = "(.*)")$`)

// settingsIn returns the lines of TOML in a text as key=value.
func settingsIn(text string) []string {
	var all []string
	section := ""
	for _, m := range setting.FindAllStringSubmatch(text, -1) {
		if m[1] != "" {
			section = m[1] + "."
		} else {
			all = append(all, section+m[2]+"="+m[3])
		}
	}
	return all
}

// rolling restarts the nodes one after another while l goes on. With kill, it also kills one that has restarted
// already.
func rolling(t *testing.T, c *harness.Cluster, l *load, kill bool) {
	t.Helper()
	again := func(id int) {
		c.Restart(id)
		c.Eventually(60*time.Second, "all nodes serve", func() error {
			for n := 1; n <= 3; n++ {
				if err := c.Ready(n); err != nil {
					return err
				}
			}
			return nil
		})
		l.more(30)
	}
	for id := 1; id <= 3; id++ {
		c.Stop(id)
		again(id)
		if kill && id == 2 {
			c.Kill(1)
			again(1)
		}
	}
}

// pace is the pause between two requests of a client. Without it, the client would take the processor from the nodes.
const pace = 3 * time.Millisecond

// load sends records one by one until stop.
type load struct {
	t      *testing.T
	c      *harness.Cluster
	sent   atomic.Int64
	cancel context.CancelFunc
	done   chan error
}

func startLoad(t *testing.T, c *harness.Cluster, id string, f *clientconfig.File) *load {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	l := &load{t: t, c: c, cancel: cancel, done: make(chan error, 1)}
	cl := c.Client(append(f.Options(), kgo.ClientID(id), kgo.DefaultProduceTopic(topic))...)
	go func() {
		for i := 0; ctx.Err() == nil; i++ {
			if err := cl.ProduceSync(context.Background(), kgo.StringRecord(fmt.Sprint(id, i))).FirstErr(); err != nil {
				l.done <- fmt.Errorf("record %d of %s: %w", i, id, err)
				return
			}
			l.sent.Add(1)
			time.Sleep(pace)
		}
		l.done <- nil
	}()
	t.Cleanup(cancel)
	l.more(1)
	return l
}

// more waits for n further records.
func (l *load) more(n int64) {
	l.t.Helper()
	from := l.sent.Load()
	l.c.Eventually(60*time.Second, "clients go on", func() error {
		select {
		case err := <-l.done:
			l.t.Fatal(err)
		default:
		}
		if got := l.sent.Load() - from; got < n {
			return fmt.Errorf("%d records of %d", got, n)
		}
		return nil
	})
}

func (l *load) stop() {
	l.t.Helper()
	l.cancel()
	if err := <-l.done; err != nil {
		l.t.Error(err)
	}
}
