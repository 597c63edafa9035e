//go:build integration

package devcluster

import (
	"errors"
	"net"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
)

// lastRegistry returns the value of the setting that the node starts with.
func lastRegistry(n Node) (addr string) {
	for _, arg := range n.Argv {
		if value, ok := strings.CutPrefix(arg, registrySetting); ok {
			addr = value
		}
	}
	return addr
}

func TestRegistryPorts(t *testing.T) {
	for _, c := range []struct {
		o    Options
		want string
	}{
		{Options{Nodes: 2, BasePort: 9092, Registry: true}, "http://127.0.0.1:8081,http://127.0.0.1:8082"},
		{Options{Nodes: 2, BasePort: 20000, Registry: true}, "http://127.0.0.1:20300,http://127.0.0.1:20301"},
		{Options{Nodes: 2, BasePort: 9092}, ""},
		{Options{Nodes: 2, BasePort: 9092, Registry: true, Set: []string{"registry.listen="}}, ""},
		{Options{Nodes: 1, BasePort: 9092, Registry: true, Set: []string{"registry.listen=a:1"}}, "http://a:1"},
	} {
		c.o.Dir = t.TempDir()
		dc, err := New(c.o)
		if err != nil {
			t.Fatal(err)
		}
		if got := dc.RegistryURLs(); got != c.want || lastRegistry(dc.Nodes[0]) != dc.Nodes[0].Registry {
			t.Errorf("%+v: %q, %q", c.o, got, dc.Nodes[0].Argv)
		}
	}
}

func TestClientFileNamesTheRegistries(t *testing.T) {
	dir := t.TempDir()
	for _, port := range []int{20000, 21000} { // the second start keeps the file
		c := testkit.Must(New(Options{Dir: dir, Nodes: 1, BasePort: port, Registry: true}))
		testkit.NoErr(t, c.MakeSecure())
		got, err := testkit.Must(clientconfig.Read(c.ClientFile())).RegistryURL()
		if want := "https://" + c.Nodes[0].Registry; got != want || err != nil {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}

func TestOverriddenSettingsGetAWarning(t *testing.T) {
	c := testkit.Must(New(Options{Dir: t.TempDir(), Nodes: 1, BasePort: 20000}))
	before := len(c.Nodes[0].Argv)
	testkit.NoErr(t, c.MakeSecure())
	for _, arg := range c.Nodes[0].Argv[before:] {
		if name, _, ok := strings.Cut(arg, "="); ok && len(SecureWarnings([]string{name + "=other"})) != 1 {
			t.Errorf("%s is overridden without a warning", name)
		}
	}

	if got := SecureWarnings([]string{"kafka.client_cert=required"}); len(got) != 1 {
		t.Errorf("a required certificate: %q", got)
	}
	if got := SecureWarnings([]string{"kafka.client_cert=optional", "kafka.security=sasl_ssl"}); len(got) != 0 {
		t.Errorf("settings that work: %q", got)
	}
}

// TestBlockedRegistry checks that a node starts without its registry if another program has the port, also at a
// restart.
func TestBlockedRegistry(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	const free = "127.0.0.1:0"
	c := &Cluster{dir: t.TempDir()}
	for i, addr := range []string{l.Addr().String(), free, "127.0.0.1:65536"} {
		c.Nodes = append(c.Nodes, Node{
			ID: i + 1, Kafka: free, Raft: free, Admin: free, Registry: addr,
			Argv: []string{"true", "--set", registrySetting + addr},
		})
	}
	lock, err := Lock(c.dir)
	if err := errors.Join(err, c.save()); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = lock.Close() }()
	reasons := c.DropBlockedRegistries()
	if len(reasons) != 2 || !strings.Contains(reasons[0].Error(), l.Addr().String()) {
		t.Errorf("%v", reasons)
	}
	if c.RegistryURLs() != "http://"+free || lastRegistry(c.Nodes[0]) != "" {
		t.Errorf("%+v", c.Nodes)
	}
	if n, err := testkit.Must(Load(c.dir)).restart(1); err != nil || n.Notice == nil || lastRegistry(n) != "" {
		t.Errorf("%+v, %v", n, err)
	}
}
