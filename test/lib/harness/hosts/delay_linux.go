package hosts

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// tunnelMTU is large, because this process pays for each packet.
	tunnelMTU = 65000
	// tunnelPackets may be on their way from one host.
	tunnelPackets = 4096
	// lastOctetAt is the position of the destination's last octet in an IPv4 packet.
	lastOctetAt = 19
)

// Delay makes each packet between two hosts take so much longer, until end is called. Connections stay open. Clients
// are not affected, and cuts do not apply meanwhile.
//
// Some kernels lack netem. So each host routes these packets to a TUN device, and this process passes them on.
func (nt *Net) Delay(d time.Duration) (end func() error, err error) {
	var tunnels []*os.File
	var running sync.WaitGroup
	end = func() (err error) {
		for _, tunnel := range tunnels {
			err = errors.Join(err, tunnel.Close()) // this removes the device and its routes
		}
		running.Wait()
		return err
	}
	for id := 1; id <= nt.hosts; id++ {
		tunnel, err := nt.addTunnel(id)
		if err != nil {
			return nil, errors.Join(err, end())
		}
		tunnels = append(tunnels, tunnel)
	}
	for _, tunnel := range tunnels {
		queue := make(chan packet, tunnelPackets)
		running.Go(func() { collect(tunnel, queue, d) })
		running.Go(func() { deliver(queue, tunnels) })
	}
	for from := 1; from <= nt.hosts; from++ {
		if err := nt.routeToTunnel(from); err != nil {
			return nil, errors.Join(err, end())
		}
	}
	return end, nil
}

func (nt *Net) tunnel(id int) string { return fmt.Sprintf("%st%d", nt.name, id) }

func (nt *Net) addTunnel(id int) (*os.File, error) {
	name, ns := nt.tunnel(id), nt.namespace(id)
	request, err := unix.NewIfreq(name)
	if err != nil {
		return nil, err
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("%w: no TUN device: %w", ErrMissing, err)
	}
	err = unix.IoctlIfreq(fd, unix.TUNSETIFF, request)
	if err == nil {
		err = ip("link set "+name+" netns "+ns,
			fmt.Sprintf("-n %s link set %s mtu %d txqueuelen %d up", ns, name, tunnelMTU, tunnelPackets))
	}
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), name), nil
}

func (nt *Net) routeToTunnel(from int) error {
	var commands []string
	for to := 1; to <= nt.hosts; to++ {
		if to != from {
			commands = append(commands, fmt.Sprintf("-n %s route add %s dev %s src %s",
				nt.namespace(from), nt.Addr(to), nt.tunnel(from), nt.Addr(from)))
		}
	}
	return ip(commands...)
}

type packet struct {
	bytes []byte
	due   time.Time
}

// collect reads the IPv4 packets of a host until its tunnel is closed.
func collect(tunnel *os.File, queue chan<- packet, delay time.Duration) {
	defer close(queue)
	buf := make([]byte, tunnelMTU)
	for {
		n, err := tunnel.Read(buf)
		if err != nil {
			return
		}
		if n > lastOctetAt && buf[0]>>4 == 4 {
			queue <- packet{bytes.Clone(buf[:n]), time.Now().Add(delay)}
		}
	}
}

func deliver(queue <-chan packet, tunnels []*os.File) {
	for p := range queue {
		for left := time.Until(p.due); left > 0; left = time.Until(p.due) {
			_ = unix.Nanosleep(new(unix.NsecToTimespec(int64(left))), nil) // time.Sleep takes at least a millisecond
		}
		if to := int(p.bytes[lastOctetAt]) - firstHost; to >= 1 && to <= len(tunnels) {
			_, _ = tunnels[to-1].Write(p.bytes) // a network may lose packets
		}
	}
}
