package harness

import (
	"errors"
	"io"
	"path/filepath"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness/hosts"
)

// Net is the network of a cluster whose nodes are in namespaces. Its errors fail the test.
type Net struct {
	tb  testing.TB
	net *hosts.Net
}

// NamespacesMissing returns why a Net is not possible here, or nil if it is.
func NamespacesMissing() error { return hosts.NetMissing() }

// newNet makes the namespaces of nodes 1 to n.
func newNet(tb testing.TB, n int) *Net {
	tb.Helper()
	net, err := hosts.NewNet(n)
	keep(tb, net, err)
	return &Net{tb, net}
}

// hostDisk is the size of each disk with Options.Hosts.
const hostDisk = 512 << 20

// newHosts makes the hosts of nodes 1 to n. Their disks are in memory, so that other tests do not make them slow.
func newHosts(tb testing.TB, dir string, n int) *hosts.Hosts {
	tb.Helper()
	dir = filepath.Join(dir, "disks")
	mountDisk(tb, dir, 2*int64(n)*hostDisk)
	h, err := hosts.New(dir, n, hostDisk, hostDisk)
	keep(tb, h, err)
	return h
}

// keep skips the test if the machine lacks something for c. Otherwise it closes c when the test ends.
func keep(tb testing.TB, c io.Closer, err error) {
	tb.Helper()
	if errors.Is(err, hosts.ErrMissing) {
		tb.Skip(err)
	}
	testkit.NoErr(tb, err)
	tb.Cleanup(func() { testkit.NoErr(tb, c.Close()) })
}

// CutOneWay drops every packet from node from to node to.
func (nt *Net) CutOneWay(from, to int) {
	nt.tb.Helper()
	testkit.NoErr(nt.tb, nt.net.CutOneWay(from, to))
}

// Cut drops every packet between a and b.
func (nt *Net) Cut(a, b int) {
	nt.tb.Helper()
	nt.CutOneWay(a, b)
	nt.CutOneWay(b, a)
}

// Unplug takes node id off the network, for clients too.
func (nt *Net) Unplug(id int) { nt.tb.Helper(); testkit.NoErr(nt.tb, nt.net.Unplug(id)) }

// Heal ends every cut.
func (nt *Net) Heal() { nt.tb.Helper(); testkit.NoErr(nt.tb, nt.net.Connect()) }
