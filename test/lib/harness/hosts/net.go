package hosts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
)

// Net has a network namespace for each host, whose veth pair ends on a bridge. This process is on the bridge, too. So
// clients reach every host while the hosts are cut off from each other.
//
//	namespace NAME-1      this machine
//	eth0 10.219.x.11 ──── NAMEv1 ─┐
//	                              ├─ bridge NAMEb, 10.219.x.1
//	eth0 10.219.x.12 ──── NAMEv2 ─┘
//
// To cut a direction, the sender gets a hardware address for the receiver that does not exist. Its packets leave and
// are lost silently, while those of the other direction arrive. The addresses are permanent, so the kernel does not ask
// for them again.
type Net struct {
	name   string
	subnet int
	hosts  int
	remove func() error
}

const (
	deadMAC = "02:00:00:00:de:ad"
	// firstHost is the last octet of host 1's address, minus one.
	firstHost  = 10
	namespaces = "/var/run/netns/"
)

// removeNet removes all that exists of the Net with the name $1 and $2 hosts.
const removeNet = `code=0
for link in $(seq -f "$1v%g" "$2") "$1b"; do
	if ip link show "$link" >/dev/null 2>&1; then ip link del "$link" || code=1; fi
done
for name in $(seq -f "$1-%g" "$2"); do
	if [ -e "` + namespaces + `$name" ]; then ip netns del "$name" || code=1; fi
done
exit $code`

var nets atomic.Int32

// NetMissing returns why a Net is not possible here, or nil if it is.
func NetMissing() error { return need("network namespaces", "ip", "nsenter") }

// NewNet makes the namespaces of hosts 1 to n.
func NewNet(n int) (nt *Net, err error) {
	if err := NetMissing(); err != nil {
		return nil, err
	}
	nt = &Net{name: fmt.Sprintf("ck%dx%d", os.Getpid(), nets.Add(1)), hosts: n}
	if nt.remove, err = guard(removeNet, nil, nt.name, fmt.Sprint(n)); err != nil {
		return nil, err
	}
	err = nt.addBridge()
	for id := 1; id <= n && err == nil; id++ {
		err = nt.addHost(id)
	}
	if err == nil {
		err = nt.Connect()
	}
	if err != nil {
		return nil, errors.Join(err, nt.Close())
	}
	return nt, nil
}

// Close removes the network.
func (nt *Net) Close() error { return nt.remove() }

// addBridge makes the bridge with a free subnet. All callers take turns, so that each finds the others' subnets.
func (nt *Net) addBridge() error {
	lock, err := os.OpenFile(filepath.Join(os.TempDir(), "chronik-subnets.lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }() // this releases the lock
	if err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX); err != nil {
		return err
	}
	used, err := run("ip", "-o", "-4", "addr", "show")
	if err != nil {
		return err
	}
	for nt.subnet = 1; strings.Contains(used, fmt.Sprintf(" 10.219.%d.", nt.subnet)); nt.subnet++ {
		if nt.subnet == 250 {
			return errors.New("no free network in 10.219.0.0/16")
		}
	}
	if err := ip("link add " + nt.bridge() + " type bridge"); err != nil {
		return fmt.Errorf("%w: %w", ErrMissing, err)
	}
	return ip("addr add "+nt.ClientAddr()+"/24 dev "+nt.bridge(), "link set "+nt.bridge()+" up")
}

func (nt *Net) addHost(id int) error {
	ns := nt.namespace(id)
	return ip(
		"netns add "+ns,
		"link add "+nt.port(id)+" type veth peer name eth0 netns "+ns,
		"link set "+nt.port(id)+" master "+nt.bridge()+" up",
		"-n "+ns+" link set eth0 address "+nt.mac(id),
		"-n "+ns+" addr add "+nt.Addr(id)+"/24 dev eth0",
		"-n "+ns+" link set eth0 up",
		"-n "+ns+" link set lo up",
	)
}

func (nt *Net) bridge() string          { return nt.name + "b" }
func (nt *Net) port(id int) string      { return fmt.Sprintf("%sv%d", nt.name, id) }
func (nt *Net) namespace(id int) string { return fmt.Sprintf("%s-%d", nt.name, id) }
func (nt *Net) mac(id int) string       { return fmt.Sprintf("02:63:6b:00:%02x:%02x", nt.subnet, id) }

// ClientAddr is the address of this process on the bridge.
func (nt *Net) ClientAddr() string { return fmt.Sprintf("10.219.%d.1", nt.subnet) }

// Addr is the address of host id.
func (nt *Net) Addr(id int) string { return fmt.Sprintf("10.219.%d.%d", nt.subnet, firstHost+id) }

// On returns a command that runs argv on host id, with the same process id. Unlike 'ip netns exec', it makes no copy
// of the mounts, which would keep the disks of other tests in use.
func (nt *Net) On(id int, argv ...string) []string {
	return append([]string{"nsenter", "--net=" + namespaces + nt.namespace(id)}, argv...)
}

// CutOneWay drops every packet from one host to another.
func (nt *Net) CutOneWay(from, to int) error { return ip(nt.neighbour(from, to, deadMAC)) }

// Unplug takes host id off the network, for clients too.
func (nt *Net) Unplug(id int) error { return ip("link set " + nt.port(id) + " down") }

// Connect ends every cut, and plugs all hosts in.
func (nt *Net) Connect() error {
	var commands []string
	for a := 1; a <= nt.hosts; a++ {
		commands = append(commands, "link set "+nt.port(a)+" up")
		for b := 1; b <= nt.hosts; b++ {
			if a != b {
				commands = append(commands, nt.neighbour(a, b, nt.mac(b)))
			}
		}
	}
	return ip(commands...)
}

// neighbour returns the command that sets the hardware address which from uses for to.
func (nt *Net) neighbour(from, to int, mac string) string {
	return fmt.Sprintf("-n %s neigh replace %s lladdr %s nud permanent dev eth0", nt.namespace(from), nt.Addr(to), mac)
}

// ip runs commands of that program until one fails.
func ip(commands ...string) error {
	for _, command := range commands {
		if _, err := run(strings.Fields("ip " + command)...); err != nil {
			return err
		}
	}
	return nil
}
