//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/security/certs"
	"chronik/internal/security/certs/certstest"
)

// stage has three nodes with real files and TLS. A test changes what their next starts would find.
type stage struct {
	t     *testing.T
	ca    *certstest.CA
	nodes [4]*Broker
	flags [4]map[string]string

	mu sync.Mutex
	// changes are those of the settings. blocked has the ways that a firewall closes to new connections.
	changes [4]map[string]string
	blocked map[[2]int]bool
}

func newStage(t *testing.T) *stage {
	s := &stage{t: t, ca: certstest.New(t)}
	raft := []string{"", testkit.Addr(t), testkit.Addr(t), testkit.Addr(t)}
	for id := 1; id <= 3; id++ {
		dir := t.TempDir()
		s.flags[id] = map[string]string{
			"node.id": fmt.Sprint(id), "node.data_dir": filepath.Join(dir, "data"), "raft.tls": "required",
			"cluster.peers": fmt.Sprintf("1@%s,2@%s,3@%s", raft[1], raft[2], raft[3]), "raft.listen": raft[id],
			"kafka.listen": testkit.Addr(t), "admin.listen": testkit.Addr(t), "kafka.security": "plaintext+ssl",
			"raftlog.max_bytes": "8MiB", "raftlog.file_bytes": "1MiB", "group.partitions": "1",
			"node.require_format": "false",
			"tls.cert":            filepath.Join(dir, "crt"), "tls.key": filepath.Join(dir, "key"), "tls.ca": filepath.Join(dir, "ca"),
		}
		s.install(id, "tls.ca", s.ca.File)
		s.issue(id, s.ca)

		reload := func() (*config.Config, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			flags := maps.Clone(s.flags[id])
			maps.Copy(flags, s.changes[id])
			return config.Load(config.LoadOptions{Flags: flags})
		}
		dial := func(ctx context.Context, addr string) (net.Conn, error) {
			s.mu.Lock()
			blocked := s.blocked[[2]int{id, slices.Index(raft, addr)}]
			s.mu.Unlock()
			if blocked {
				return nil, errors.New("blocked")
			}
			return new(net.Dialer).DialContext(ctx, "tcp", addr)
		}
		b := testkit.Must(Start(t.Context(), Options{
			Config: testkit.Must(reload()), Reload: reload, Log: slog.New(slog.DiscardHandler), Net: Net{Dial: dial},
		}))
		t.Cleanup(func() { _ = b.Wait(t.Context()) })
		s.nodes[id] = b
	}
	for id := 1; id <= 3; id++ {
		serves(t, s.nodes[id])
	}
	return s
}

// install writes the content of some files to the file that a setting names.
func (s *stage) install(id int, setting string, files ...string) {
	var text []byte
	for _, f := range files {
		text = append(text, testkit.Must(os.ReadFile(f))...)
	}
	testkit.NoErr(s.t, os.WriteFile(s.flags[id][setting], text, 0o600))
}

func (s *stage) issue(id int, ca *certstest.CA) {
	cert, key := ca.Node(ident.NodeID(id))
	s.install(id, "tls.cert", cert)
	s.install(id, "tls.key", key)
}

func (s *stage) set(id int, changes map[string]string, blocked ...[2]int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes[id], s.blocked = changes, map[[2]int]bool{}
	for _, way := range blocked {
		s.blocked[way] = true
	}
}

// want asks node 2. An empty cause means that the node would return.
func (s *stage) want(q api.StopQuestion, cause string) {
	s.t.Helper()
	check := testkit.Must(s.nodes[2].Source().MayStop(s.t.Context(), q))
	got := ""
	for _, r := range check.Risks {
		if r.Kind == api.WouldNotReturn {
			got = r.Text
		}
	}
	if !strings.Contains(got, cause) || (got == "") != (cause == "") {
		s.t.Errorf("%+v: %+v, want %q", q, check, cause)
	}
}

func stopOf(node int32) api.StopQuestion { return api.StopQuestion{Nodes: []int32{node}} }

func TestNodeThatWouldNotReturn(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.settings()
	s.files()
	s.network()
	s.changeOfCA()
}

func (s *stage) settings() {
	pair := func(cert, key string) map[string]string { return map[string]string{"tls.cert": cert, "tls.key": key} }
	local, missing := []string{"127.0.0.1"}, filepath.Join(s.t.TempDir(), "missing")
	past := time.Now().Add(-time.Hour)
	for _, c := range []struct {
		cause   string
		changes map[string]string
	}{
		{"", nil},
		{"", map[string]string{"raft.tls": "optional", "kafka.listen": testkit.Addr(s.t)}},
		{"", pair(s.ca.Node(1))},
		{"no such setting", map[string]string{"node.colour": "red"}},
		{"node.id is now 2", map[string]string{"node.id": "2"}},
		{"node.data_dir leads to", map[string]string{"node.data_dir": s.t.TempDir()}},
		{"raftlog.dir leads to", map[string]string{"raftlog.dir": s.t.TempDir()}},
		{"cannot listen", map[string]string{"admin.listen": s.flags[2]["admin.listen"]}},
		{"object_store.url", map[string]string{"object_store.url": "file:///a?b=c"}},
		{"OAuth issuer", map[string]string{"oauth.keys": missing}},
		{"to node 2 fails", map[string]string{"raft.tls": "off"}},
		{"is for node [3]", pair(s.ca.Node(3))},
		{"is not for 127.0.0.1", pair(s.ca.Issue("named", certs.Request{Node: 1, Names: []string{"localhost"}}))},
		{"expired", pair(s.ca.Issue("old", certs.Request{Node: 1, Names: local, From: past, Until: past.Add(1e9)}))},
	} {
		s.set(1, c.changes)
		s.want(stopOf(1), c.cause)
	}

	s.set(1, map[string]string{"node.data_dir": missing})
	s.want(stopOf(3), "")
	s.want(api.StopQuestion{Nodes: []int32{1}, Destroy: true}, "")
	s.set(1, nil)
}

func (s *stage) files() {
	data := s.flags[1]["node.data_dir"]
	for cause, names := range map[string][]string{
		"tls.cert":          {s.flags[1]["tls.key"]},
		"node.data_dir":     {data},
		"lost its identity": {filepath.Join(data, "store.id"), filepath.Join(data, "store.id.copy")},
	} {
		for _, name := range names {
			testkit.NoErr(s.t, os.Rename(name, name+".away"))
		}
		s.want(stopOf(1), cause)
		for _, name := range names {
			testkit.NoErr(s.t, os.Rename(name+".away", name))
		}
	}
}

func (s *stage) network() {
	s.set(1, nil, [2]int{1, 3})
	s.want(stopOf(1), "to node 3 fails")
	s.want(stopOf(3), "from node 1 fails")
	s.want(stopOf(2), "")
	s.set(1, nil)
}

// changeOfCA leaves node 3 out, which only the open connections hide.
func (s *stage) changeOfCA() {
	next := certstest.New(s.t)
	for id := 1; id <= 2; id++ {
		s.install(id, "tls.ca", s.ca.File, next.File)
		s.issue(id, next)
		s.nodes[id].certs.Reloader.Read()
	}
	s.want(stopOf(1), "to node 3 fails: TLS: the other node refuses")
	s.want(stopOf(3), "to node 1 fails")
	s.awaitWarnings(1, 2, 3)

	// A restart of node 3 with another file is the remedy, and so is a new content of its file.
	s.set(3, map[string]string{"tls.ca": s.flags[1]["tls.ca"]})
	s.want(stopOf(3), "")
	s.want(stopOf(1), "to node 3 fails")
	s.install(3, "tls.ca", s.ca.File, next.File)
	s.nodes[3].certs.Reloader.Read()
	s.want(stopOf(1), "")
	s.awaitWarnings()
}

func (s *stage) awaitWarnings(want ...int32) {
	s.t.Helper()
	eventually(s.t, "the warnings", func() error {
		source := s.nodes[2].Source()
		_, err := source.MayStop(s.t.Context(), api.StopQuestion{Nodes: []int32{1, 2, 3}}) // it saves the pauses
		var got []int32
		for _, p := range source.Health(s.t.Context()).Problems {
			if p.Kind == api.WouldNotReturn && p.Level == api.LevelWarning {
				got = append(got, p.Nodes...)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("of the nodes %v: %w", got, err)
		}
		return nil
	})
}
