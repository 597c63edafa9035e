package drill

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/vfs"
)

// ownListener accepts only the connections of one user of this machine.
type ownListener struct {
	net.Listener
	uid int
}

// Accept implements net.Listener.
func (l ownListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || l.owns(conn.RemoteAddr(), conn.LocalAddr()) {
			return conn, err
		}
		_ = conn.Close()
	}
}

// CheckKeep returns an error if the restored node would refuse its own user, because it cannot see who connects.
func CheckKeep() error {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp4", l.Addr().String())
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	if !(ownListener{l, os.Geteuid()}).owns(client.LocalAddr(), client.RemoteAddr()) {
		return errors.New("this machine does not show which user has opened a connection; that needs /proc/net/tcp " +
			"on Linux, and lsof on macOS")
	}
	return nil
}

// owns reports whether the socket at client belongs to the user. It is false if unknown.
func (l ownListener) owns(client, server net.Addr) bool {
	look := l.inTables
	if vfs.Portable {
		look = l.inOpenFiles
	}
	for range 2 { // the kernel may skip a row while other sockets close
		if look(client, server) {
			return true
		}
	}
	return false
}

// inOpenFiles looks for the client's socket among the files of the user's processes. macOS comes with lsof, but a job
// of cron does not have it in its PATH.
func (l ownListener) inOpenFiles(client, server net.Addr) bool {
	lsof, _ := exec.LookPath("/usr/sbin/lsof")
	out, _ := exec.Command(cmp.Or(lsof, "lsof"), "-nPw", "-Fn", "-a", "-u", strconv.Itoa(l.uid),
		fmt.Sprint("-iTCP:", client.(*net.TCPAddr).Port)).Output() // it also fails if it has found nothing
	return slices.Contains(strings.Split(string(out), "\n"), fmt.Sprintf("n%s->%s", client, server))
}

// inTables looks for the client's socket in the tables of Linux. Java connects to IPv4 with sockets of IPv6.
func (l ownListener) inTables(client, server net.Addr) bool {
	text := func(addr net.Addr) string {
		a := addr.(*net.TCPAddr)
		return fmt.Sprintf("%08X:%04X", binary.NativeEndian.Uint32(a.IP.To4()), a.Port)
	}
	const established = "01"
	for file, prefix := range map[string]string{"/proc/net/tcp": "", "/proc/net/tcp6": "0000000000000000FFFF0000"} {
		table, _ := os.ReadFile(file) // a machine may lack IPv6
		socket := fmt.Sprint(" ", prefix, text(client), " ", prefix, text(server), " ", established)
		_, rest, _ := strings.Cut(string(table), socket)
		row, _, _ := strings.Cut(rest, "\n")
		if fields := strings.Fields(row); len(fields) > 3 {
			return fields[3] == strconv.Itoa(l.uid)
		}
	}
	return false
}
