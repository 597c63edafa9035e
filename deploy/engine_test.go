//go:build long && integration && linux

package deploy

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// engine runs containers of an image as Docker Desktop would. The host reaches them only through published ports:
//
//	host ── forwarder ──▶ bridge 172.17.0.1 ──┬── container 172.17.0.2
//	                                          └── container 172.17.0.3
//
// The host, the bridge and each container have a network namespace of their own. On Linux, the host has the bridge.
type engine struct {
	t            *testing.T
	image        image
	check        []string // the image's health check
	host, bridge network
	boxes        []*box
	// install completes the root directory of a container. It may be nil.
	install func(root string)
}

// box is a container. Its root directory has the files of the image.
type box struct {
	e              *engine
	name, ip, root string
	net            network
	env            []string
	cmd            *exec.Cmd
}

// network is a network namespace.
type network struct{ ns *os.File }

func newEngine(t *testing.T, file string, install func(root string)) *engine {
	t.Helper()
	if err := harness.NamespacesMissing(); err != nil {
		t.Skip(err)
	}
	e := &engine{t: t, image: readImage(t, file), host: newNetwork(t), bridge: newNetwork(t), install: install}
	eachFile(t, testkit.Must(os.ReadFile(file)), func(_ *tar.Header, content []byte) {
		var blob struct {
			Config struct{ Healthcheck struct{ Test []string } }
		}
		if json.Unmarshal(content, &blob) == nil {
			e.check = append(e.check, blob.Config.Healthcheck.Test...)
		}
	})
	e.bridge.ip(t, "link add br0 up type bridge", "addr add 172.17.0.1/24 dev br0")
	return e
}

// onOwnThread calls f on a thread that ends afterwards, so f may change the thread's network.
func onOwnThread(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		done <- f()
	}()
	return <-done
}

func newNetwork(t *testing.T) (n network) {
	t.Helper()
	err := onOwnThread(func() (err error) {
		if err = unix.Unshare(unix.CLONE_NEWNET); err == nil {
			n.ns, err = os.Open("/proc/thread-self/ns/net")
		}
		return err
	})
	if err != nil {
		t.Skipf("needs network namespaces: %v", err)
	}
	t.Cleanup(func() { _ = n.ns.Close() })
	n.ip(t, "link set lo up")
	return n
}

// do calls f in the network. The sockets and processes that f makes stay there.
func (n network) do(f func() error) error {
	return onOwnThread(func() error {
		if err := unix.Setns(int(n.ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return f()
	})
}

// try runs a program in the network. It returns the output, and that of errors only as a part of the error.
func (n network) try(cmd *exec.Cmd, input string) (string, error) {
	var out, errs bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &out, &errs
	if err := n.do(cmd.Run); err != nil {
		return out.String(), fmt.Errorf("%v: %w\n%s%s", cmd.Args, err, &out, &errs)
	}
	return out.String(), nil
}

func (n network) run(t *testing.T, input, program string, args ...string) string {
	t.Helper()
	out, err := n.try(exec.CommandContext(t.Context(), program, args...), input)
	testkit.NoErr(t, err)
	return out
}

func (n network) ip(t *testing.T, commands ...string) {
	t.Helper()
	n.run(t, strings.Join(commands, "\n")+"\n", "ip", "-batch", "-")
}

func (n network) dial(addr string) (conn net.Conn, _ error) {
	err := n.do(func() (err error) {
		conn, err = net.Dial("tcp", addr)
		return err
	})
	return conn, err
}

// create makes a container that the others know by its name.
func (e *engine) create(name string, env ...string) *box {
	t := e.t
	t.Helper()
	b := &box{e: e, name: name, ip: fmt.Sprintf("172.17.0.%d", len(e.boxes)+2), net: newNetwork(t), env: env}
	b.root = filepath.Join(t.TempDir(), "root")
	unpackLayer(t, e.image.layer, b.root)
	if e.install != nil {
		e.install(b.root)
	}
	e.bridge.ip(t, fmt.Sprintf("link add v%d up master br0 type veth peer name eth0 netns /proc/%d/fd/%d",
		len(e.boxes), os.Getpid(), b.net.ns.Fd()))
	b.net.ip(t, "addr add "+b.ip+"/24 dev eth0", "link set eth0 up")
	e.boxes = append(e.boxes, b)
	hosts := "127.0.0.1 localhost\n"
	for _, other := range e.boxes {
		hosts += other.ip + " " + other.name + "\n"
	}
	for _, other := range e.boxes {
		testkit.NoErr(t, os.WriteFile(filepath.Join(other.root, "etc/hosts"), []byte(hosts), 0o644))
	}
	return b
}

// command returns a command with the root directory, the user and the variables of the container.
func (b *box) command(argv ...string) *exec.Cmd {
	var id syscall.Credential
	_, err := fmt.Sscanf(b.e.image.User, "%d:%d", &id.Uid, &id.Gid)
	testkit.NoErr(b.e.t, err)
	cmd := exec.CommandContext(b.e.t.Context(), argv[0], argv[1:]...)
	cmd.Dir, cmd.SysProcAttr = "/", &syscall.SysProcAttr{Chroot: b.root, Credential: &id}
	cmd.Env = append(append(cmd.Env, b.e.image.Env...), b.env...)
	return cmd
}

// start runs the entrypoint, with the image's arguments unless there are others.
func (b *box) start(args ...string) {
	t := b.e.t
	t.Helper()
	if len(args) == 0 {
		args = b.e.image.Cmd
	}
	cmd, log := b.command(append([]string{b.e.image.Entrypoint[0]}, args...)...), &bytes.Buffer{}
	cmd.Stdout, cmd.Stderr = log, log
	testkit.NoErr(t, b.net.do(cmd.Start))
	b.cmd = cmd
	t.Cleanup(func() {
		_ = cmd.Wait() // the end of the test has killed it
		if t.Failed() {
			t.Logf("the log of %s:\n%s", b.name, log)
		}
	})
}

// stop ends the container as 'docker stop' does.
func (b *box) stop() {
	b.e.t.Helper()
	testkit.NoErr(b.e.t, b.cmd.Process.Signal(syscall.SIGTERM))
	testkit.NoErr(b.e.t, b.cmd.Wait())
}

// try is 'docker exec'.
func (b *box) try(input string, argv ...string) (string, error) {
	return b.net.try(b.command(argv...), input)
}

// chronik runs the program in the container, and returns its output.
func (b *box) chronik(input string, args ...string) string {
	b.e.t.Helper()
	out, err := b.try(input, append([]string{"/chronik"}, args...)...)
	testkit.NoErr(b.e.t, err)
	return out
}

// publish forwards an address of the host to a port of the container. It returns that address with its real port.
func (b *box) publish(addr, port string) string {
	b.e.t.Helper()
	var l net.Listener
	testkit.NoErr(b.e.t, b.e.host.do(func() (err error) {
		l, err = net.Listen("tcp", addr)
		return err
	}))
	b.e.t.Cleanup(func() { _ = l.Close() })
	go func() {
		for near, err := l.Accept(); err == nil; near, err = l.Accept() {
			go b.forward(near, port)
		}
	}()
	return l.Addr().String()
}

func (b *box) forward(near net.Conn, port string) {
	defer func() { _ = near.Close() }()
	far, err := b.e.bridge.dial(b.ip + ":" + port)
	if err != nil {
		return // the client sees the end of its connection
	}
	go func() {
		_, _ = io.Copy(far, near)
		_ = far.Close()
	}()
	_, _ = io.Copy(near, far)
}
