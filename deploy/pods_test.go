//go:build integration && linux

package deploy

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// pods runs containers of an image as Kubernetes would run those of the StatefulSet, in a network of their own. Each
// container has the files of the image in a directory, which is its root.
type pods struct {
	t     *testing.T
	dir   string
	image image
	// unpack writes the files of the image.
	unpack  func(root string)
	objects map[string]object
	// secrets has the keys of each secret. zones has the label of each pod.
	secrets map[string]map[string]string
	zones   map[int]string
	starts  int
	running map[int]*pod
}

type pod struct {
	ip  string
	log *os.File
	cmd *exec.Cmd
	// next are the containers that follow the one of cmd.
	next []container
}

// outsideIP is the address of kafka.example.com.
const outsideIP = "10.1.0.1"

// newPods moves this thread to a new network. The processes that it starts, and its connections, use that network. The
// thread ends with the test.
func newPods(t *testing.T, objects map[string]object) *pods {
	t.Helper()
	if err := harness.NamespacesMissing(); err != nil {
		t.Skip(err)
	}
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs network namespaces: %v", err)
	}
	command(t, "ip", "link", "set", "lo", "up")
	p := &pods{
		t: t, dir: t.TempDir(), objects: objects, secrets: map[string]map[string]string{}, running: map[int]*pod{},
	}
	t.Cleanup(p.killAll)
	return p
}

// tryImage runs the pods of kubernetes.yaml with the image of a release.
func tryImage(t *testing.T, file string) {
	t.Helper()
	p := newPods(t, manifest(t))
	p.image = readImage(t, file)
	p.unpack = func(root string) { unpackLayer(t, p.image.layer, root) }
	p.restartAndGrow()
}

// restartAndGrow starts three pods at once, restarts them one by one with new addresses as a StatefulSet does, and adds
// a fourth.
func (p *pods) restartAndGrow() {
	p.t.Helper()
	p.startReady(1, 2, 3)
	p.chronik("", "topic", "create", "orders", "--partitions", "3")
	for id := 3; id >= 1; id-- {
		p.stopAfter(id, p.startHook(id))
		p.chronik(fmt.Sprintf("while node %d is away\n", id), "produce", "orders")
		p.startReady(id)
	}
	p.startReady(4)
	p.stop(4)
	p.startReady(4)
	p.wantRecords(3)
	if got := p.chronik("", "status"); !strings.Contains(got, "chronik-4.chronik-nodes.default.svc:9092") {
		p.t.Errorf("node 4 did not join:\n%s", got)
	}
}

// preStop returns the arguments of the command that Kubernetes runs before it stops a pod.
func (p *pods) preStop() []string {
	return slices.Clone(p.spec().Containers[0].Lifecycle.PreStop.Exec.Command[1:])
}

// startHook begins the deletion of a pod.
func (p *pods) startHook(id int, flags ...string) *exec.Cmd {
	p.t.Helper()
	hook := p.command(id, p.spec().Containers[0], append(p.preStop(), flags...)...)
	hook.Stdout, hook.Stderr = p.running[id].log, p.running[id].log
	testkit.NoErr(p.t, hook.Start())
	p.t.Cleanup(func() { _, _ = hook.Process.Kill(), hook.Wait() }) // it has ended, unless the test fails
	return hook
}

// stopAfter stops a pod after its hook, which must get consent.
func (p *pods) stopAfter(id int, hook *exec.Cmd) {
	p.t.Helper()
	if err := hook.Wait(); err != nil {
		p.t.Fatalf("the hook of pod %d: %v\n%s", id, err, p.log(id))
	}
	p.stop(id)
}

// wantRecords waits until the cluster is healthy, and counts the records of the topic orders.
func (p *pods) wantRecords(n int) {
	p.t.Helper()
	p.chronik("", "health", "--wait", "2m")
	if got := p.chronik("", "consume", "orders", "--from-beginning", "--exit-at-end"); strings.Count(got, "\n") != n {
		p.t.Fatalf("read %q, want %d records", got, n)
	}
}

func (p *pods) root(id int) string { return filepath.Join(p.dir, fmt.Sprint(id)) }

func (p *pods) spec() podSpec { return p.objects["StatefulSet chronik"].Spec.Template.Spec }

// startReady starts pods at once, and waits until they are ready.
func (p *pods) startReady(ids ...int) {
	p.t.Helper()
	for _, id := range ids {
		p.start(id)
	}
	for _, id := range slices.Backward(ids) { // a restore on node 1 waits for the others
		p.passInit(id)
	}
	for _, id := range ids {
		p.waitReady(id)
	}
}

// start gives a pod an address that no pod had before, publishes it, and starts its first container.
func (p *pods) start(id int) {
	p.t.Helper()
	if _, err := os.Stat(p.root(id)); err != nil {
		p.unpack(p.root(id))
	}
	p.starts++
	ip := fmt.Sprintf("10.244.0.%d", p.starts)
	command(p.t, "ip", "addr", "add", ip+"/32", "dev", "lo")
	log := testkit.Must(os.Create(filepath.Join(p.dir, fmt.Sprintf("start-%d.log", p.starts))))
	p.running[id] = &pod{ip: ip, log: log, next: slices.Concat(p.spec().InitContainers, p.spec().Containers)}
	p.publish()
	p.mount(id)
	p.startNext(id)
}

func (p *pods) startNext(id int) {
	p.t.Helper()
	pod := p.running[id]
	c := pod.next[0]
	pod.next, pod.cmd = pod.next[1:], p.command(id, c, slices.Concat(p.image.Entrypoint[1:], c.Args)...)
	if len(c.Args) == 0 {
		pod.cmd.Args = append(pod.cmd.Args, p.image.Cmd...)
	}
	pod.cmd.Stdout, pod.cmd.Stderr = pod.log, pod.log
	testkit.NoErr(p.t, pod.cmd.Start())
}

// passInit waits for the init containers of a pod, and starts its node.
func (p *pods) passInit(id int) {
	p.t.Helper()
	for len(p.running[id].next) > 0 {
		if err := p.wait(id); err != nil {
			p.t.Fatalf("the init container of pod %d: %v\n%s", id, err, p.log(id))
		}
		p.startNext(id)
	}
}

// wait waits for the end of the container that runs in a pod. It kills one that does not end.
func (p *pods) wait(id int) error {
	cmd := p.running[id].cmd
	defer time.AfterFunc(2*time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	return cmd.Wait()
}

func (p *pods) log(id int) string { return string(testkit.Must(os.ReadFile(p.running[id].log.Name()))) }

// publish writes the names of the services into the hosts file of each pod.
func (p *pods) publish() {
	p.t.Helper()
	hosts := outsideIP + " kafka.example.com\n"
	for id, pod := range p.running {
		hosts += fmt.Sprintf("%s chronik-%d.chronik-nodes chronik-%d.chronik-nodes.default.svc chronik\n", pod.ip, id,
			id)
	}
	for id := range p.running {
		p.write(id, "/etc/hosts", hosts)
	}
}

// write replaces a file of a pod in one step.
func (p *pods) write(id int, path, content string) {
	p.t.Helper()
	path = filepath.Join(p.root(id), path)
	testkit.NoErr(p.t, os.MkdirAll(filepath.Dir(path), 0o755))
	testkit.NoErr(p.t, os.WriteFile(path+".new", []byte(content), 0o644))
	testkit.NoErr(p.t, os.Rename(path+".new", path))
}

// mount writes the files of the projected volumes.
func (p *pods) mount(id int) {
	p.t.Helper()
	for _, m := range p.spec().Containers[0].VolumeMounts {
		for _, v := range p.spec().Volumes {
			if v.Name != m.Name {
				continue
			}
			if v.EmptyDir != nil {
				testkit.NoErr(p.t, os.MkdirAll(p.root(id)+m.MountPath, 0o777))
				testkit.NoErr(p.t, os.Chmod(p.root(id)+m.MountPath, 0o777))
			}
			for name, content := range p.files(v) {
				path := filepath.Join(m.MountPath, name)
				p.write(id, path, strings.ReplaceAll(content, "0.0.0.0", p.running[id].ip))
				testkit.NoErr(p.t, os.Chown(filepath.Join(p.root(id), path), 0, p.spec().SecurityContext.FSGroup))
				testkit.NoErr(p.t, os.Chmod(filepath.Join(p.root(id), path), v.Projected.DefaultMode))
			}
		}
	}
}

func (p *pods) files(v volume) map[string]string {
	p.t.Helper()
	files := map[string]string{}
	for _, source := range v.Projected.Sources {
		if name := source.ConfigMap.Name; name != "" {
			if p.objects["ConfigMap "+name].Kind == "" {
				p.t.Fatalf("there is no ConfigMap %s", name)
			}
			maps.Copy(files, p.objects["ConfigMap "+name].Data)
		}
		for _, item := range source.Secret.Items {
			if files[item.Path] = p.secrets[source.Secret.Name][item.Key]; files[item.Path] == "" {
				p.t.Fatalf("the secret %s has no key %s", source.Secret.Name, item.Key)
			}
		}
	}
	return files
}

// command returns a command of the image that runs in a container of a pod. The pods share a network, so none listens
// on all addresses.
func (p *pods) command(id int, c container, args ...string) *exec.Cmd {
	p.t.Helper()
	var uid, gid uint32
	if _, err := fmt.Sscanf(p.image.User, "%d:%d", &uid, &gid); err != nil {
		p.t.Fatal(err)
	}
	cmd := exec.Command(p.image.Entrypoint[0])
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Chroot: p.root(id), Credential: &syscall.Credential{Uid: uid, Gid: gid}}
	for _, from := range c.EnvFrom {
		for name, value := range p.secrets[from.SecretRef.Name] {
			cmd.Env = append(cmd.Env, name+"="+value)
		}
	}
	ip := p.running[id].ip
	c.zone = p.zones[id]
	for _, e := range slices.Concat(p.image.Env, c.environment(p.t, id, ip)) {
		cmd.Env = append(cmd.Env, strings.ReplaceAll(e, "0.0.0.0", ip))
	}
	for _, arg := range args {
		cmd.Args = append(cmd.Args, expand(p.t, arg, cmd.Env))
	}
	return cmd
}

// exec runs a command in the first pod, as 'kubectl exec' does. The error has the command's messages.
func (p *pods) exec(input string, args ...string) (string, error) {
	p.t.Helper()
	id := slices.Min(slices.Collect(maps.Keys(p.running)))
	var errs bytes.Buffer
	cmd := p.command(id, p.spec().Containers[0], args...)
	cmd.Env = append([]string{"CHRONIK_BOOTSTRAP=" + p.running[id].ip + ":9092"}, cmd.Env...) // for 127.0.0.1
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &errs
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("chronik %v: %w\n%s%s", args, err, out, errs.String())
	}
	return string(out), nil
}

// chronik is exec for a command that must succeed.
func (p *pods) chronik(input string, args ...string) string {
	p.t.Helper()
	out, err := p.exec(input, args...)
	testkit.NoErr(p.t, err)
	return out
}

// waitReady waits until the probes of a pod succeed.
func (p *pods) waitReady(id int) {
	p.t.Helper()
	c := p.spec().Containers[0]
	for _, probe := range []probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		until(p.t, func() error {
			if code, text, err := get(p.running[id].ip+":9292", probe.HTTPGet.Path); code != http.StatusOK {
				return fmt.Errorf("node %d is not ready: %d %s %w\n%s", id, code, text, err, p.log(id))
			}
			return nil
		})
	}
}

// get sends a request from this thread. The client of net/http would connect in another one, which has another network.
func get(addr, path string) (int, string, error) {
	conn, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return 0, "", err
	}
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", path, addr); err != nil {
		return 0, "", err
	}
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return 0, "", err
	}
	defer func() { _ = answer.Body.Close() }()
	text, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(text), err
}

// stop ends a pod as Kubernetes does.
func (p *pods) stop(id int) {
	p.t.Helper()
	testkit.NoErr(p.t, p.running[id].cmd.Process.Signal(syscall.SIGTERM))
	if err := p.wait(id); err != nil {
		p.t.Errorf("node %d: %v\n%s", id, err, p.log(id))
	}
	p.kill(id)
}

// kill removes a pod at once. Its volume stays.
func (p *pods) kill(id int) {
	pod := p.running[id]
	if pod.cmd != nil && pod.cmd.Process != nil && pod.cmd.ProcessState == nil {
		_, _ = pod.cmd.Process.Kill(), pod.cmd.Wait() // Wait reports the signal
	}
	_ = pod.log.Close()
	delete(p.running, id)
}

func (p *pods) killAll() {
	for id := range p.running {
		p.kill(id)
	}
}
