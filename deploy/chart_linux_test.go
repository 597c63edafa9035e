//go:build integration

package deploy

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"chronik/internal/base/testkit"
	"chronik/internal/security/certs/certstest"
	"chronik/test/lib/harness"
)

// chartPods returns pods whose image has the program of this tree, and the libraries that it needs.
func chartPods(k *tools, flags ...string) *pods {
	t := k.t
	t.Helper()
	exe := harness.Binary(t)
	libraries, _ := exec.Command("ldd", exe).Output() // a static program has none
	p := newPods(t, k.render(flags...))
	p.image = image{
		User: "65532:65532", Env: imageSettings(t), Entrypoint: []string{"/chronik"},
		Cmd: []string{"start"},
	}
	p.unpack = func(root string) {
		testkit.NoErr(t, os.MkdirAll(root+"/data", 0o755))
		testkit.NoErr(t, os.Chown(root+"/data", 65532, 65532))
		copyFile(t, exe, root+"/chronik")
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(libraries), -1) {
			testkit.NoErr(t, os.MkdirAll(filepath.Dir(root+library), 0o755))
			copyFile(t, library, root+library)
		}
	}
	return p
}

// roll restarts three pods with other objects, one after the other.
func (p *pods) roll(objects map[string]object) {
	p.t.Helper()
	p.objects = objects
	for id := 3; id >= 1; id-- {
		p.stop(id)
		p.startReady(id)
	}
}

// lose removes pods with their volumes.
func (p *pods) lose(ids ...int) {
	p.t.Helper()
	for _, id := range ids {
		p.kill(id)
		testkit.NoErr(p.t, os.RemoveAll(p.root(id)))
	}
}

// wantFailure waits for a container that must fail. The line with its error is in the golden file.
func (p *pods) wantFailure(id int) {
	p.t.Helper()
	err := p.wait(id)
	causes := regexp.MustCompile(`(?m)^chronik: error: .*`).FindAllString(p.log(id), -1)
	if err == nil || len(causes) == 0 {
		p.t.Fatalf("pod %d: want an error, got %v\n%s", id, err, p.log(id))
	}
	testkit.Golden(p.t, fmt.Sprint("pod ", id), causes[len(causes)-1], testkit.MaskTimes,
		testkit.MaskPattern(`cluster [\w-]{22}`, "cluster <id>"))
	p.kill(id)
}

// TestPodsDefault also shrinks the cluster. The chart relies on it that the pod of a removed node is never ready again.
func TestPodsDefault(t *testing.T) {
	p := chartPods(newTools(t))
	p.restartAndGrow()
	p.chronik("", "cluster", "rebalance")
	p.chronik("", "cluster", "remove-node", "4")
	p.wantFailure(4)
	p.start(4)
	p.wantFailure(4)
	p.wantRecords(3)
}

// TestPodsStopWithoutNames: with TLS, all other commands in a pod need the names of the services.
func TestPodsStopWithoutNames(t *testing.T) {
	k := newTools(t)
	p := chartPods(k, k.examples("tls")...)
	p.issue(certstest.New(t), p.objects["Certificate chronik"])
	p.startReady(1, 2, 3)
	p.chronik("a\n", "produce", "orders")

	// Pod 3 waits until pod 1 is back.
	p.kill(1)
	p.write(3, "/etc/hosts", "")
	if p.startHook(3, "--wait=0").Wait() == nil {
		t.Fatal("a second pod may stop")
	}
	hook := p.startHook(3)
	until(t, func() error {
		if _, health, err := get(p.running[2].ip+":9292", "/v1/health"); !strings.Contains(health, `"stop_waits"`) {
			return errors.Join(errors.New("health does not show the wait: "+health), err)
		}
		return nil
	})
	p.startReady(1)
	p.stopAfter(3, hook)
	p.startReady(3)
	p.wantRecords(1)

	// 'helm uninstall' removes the names, and deletes all pods.
	hooks := map[int]*exec.Cmd{}
	for id := range p.running {
		p.write(id, "/etc/hosts", "")
		hooks[id] = p.startHook(id)
	}
	for id, hook := range hooks {
		p.stopAfter(id, hook)
	}
}

func TestPodsGrowFromOne(t *testing.T) {
	k := newTools(t)
	p := chartPods(k, "--set=replicas=1")
	p.startReady(1)
	p.chronik("", "topic", "create", "orders")
	p.chronik("alone\n", "produce", "orders")
	p.objects = k.render()
	p.startReady(2, 3)
	p.stop(1)
	p.startReady(1)
	for id, pod := range p.running { // a process keeps the old content of its hosts file for 5 s
		until(t, func() error {
			_, metrics, err := get(pod.ip+":9292", "/metrics")
			if len(regexp.MustCompile(`(?m)^chronik_transport_peer_up\S+ 1$`).FindAllString(metrics, -1)) != 2 {
				return errors.Join(fmt.Errorf("node %d does not reach both others\n%s", id, p.log(id)), err)
			}
			return nil
		})
	}
	p.chronik("", "topic", "alter", "orders", "--replication-factor", "3")
	p.wantRecords(1)
}

func TestPodsRacks(t *testing.T) {
	k := newTools(t)
	p := chartPods(k, k.examples("zones")...)
	p.start(1)
	p.wantFailure(1)
	p.zones = map[int]string{1: "zone-a", 2: "zone-b", 3: "zone-c"}
	p.startReady(1, 2, 3)
	p.chronik("", "health", "--wait", "2m")
	status := p.chronik("", "status", "-o", "wide")
	for id, zone := range p.zones {
		if !regexp.MustCompile(fmt.Sprintf(`(?m)^%d .* %s `, id, zone)).MatchString(status) {
			t.Errorf("node %d is not in %s:\n%s", id, zone, status)
		}
	}
}

// issue does the work of cert-manager for the chart's Certificate. It returns the serial number.
func (p *pods) issue(ca *certstest.CA, wish object) string {
	p.t.Helper()
	signer := testkit.Must(tls.LoadX509KeyPair(ca.File, ca.Key()))
	key := testkit.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	c := &x509.Certificate{DNSNames: wish.Spec.DNSNames, NotBefore: time.Now(), NotAfter: signer.Leaf.NotAfter}
	uses := map[string]x509.ExtKeyUsage{
		"server auth": x509.ExtKeyUsageServerAuth, "client auth": x509.ExtKeyUsageClientAuth,
	}
	for _, name := range wish.Spec.Usages {
		if use, ok := uses[name]; ok {
			c.ExtKeyUsage = append(c.ExtKeyUsage, use)
		}
	}
	der := testkit.Must(x509.CreateCertificate(rand.Reader, c, signer.Leaf, key.Public(), signer.PrivateKey))
	encode := func(kind string, b []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b}))
	}
	p.secrets[wish.Spec.SecretName] = map[string]string{
		"tls.crt": encode("CERTIFICATE", der), "ca.crt": string(testkit.Must(os.ReadFile(ca.File))),
		"tls.key": encode("EC PRIVATE KEY", testkit.Must(x509.MarshalECPrivateKey(key))),
	}
	return testkit.Must(x509.ParseCertificate(der)).SerialNumber.String()
}

const password = "a-password-of-the-test"

// addLogin makes the secret of the manual.
func (p *pods) addLogin() {
	p.t.Helper()
	text := strings.ReplaceAll(manual(), "$password", password)
	keys := map[string]string{}
	for _, m := range regexp.MustCompile(`--from-literal=(\S+)="([^"]*)"`).FindAllStringSubmatch(text, -1) {
		keys[m[1]] = m[2]
	}
	p.secrets["chronik-admin"] = keys
}

// awaitLogin waits until the nodes have created the first user.
func (p *pods) awaitLogin() {
	p.t.Helper()
	until(p.t, func() error {
		_, err := p.exec("", "health")
		return err
	})
}

// dialer returns a function with which other threads connect within the network of the pods.
func (p *pods) dialer() func(network, addr string) (net.Conn, error) {
	own := testkit.Must(os.Open("/proc/thread-self/ns/net"))
	p.t.Cleanup(func() { _ = own.Close() })
	return func(network, addr string) (net.Conn, error) {
		runtime.LockOSThread() // the thread ends with this goroutine
		if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
			return nil, err
		}
		return net.Dial(network, addr)
	}
}

// forward does the work of a service with a node port. It counts the bytes of the answers.
func (p *pods) forward(service object) *atomic.Int64 {
	p.t.Helper()
	id, target := 0, ""
	_, err := fmt.Sscanf(fmt.Sprint(service.Spec.Selector["statefulset.kubernetes.io/pod-name"]), "chronik-%d", &id)
	testkit.NoErr(p.t, err)
	for _, port := range p.spec().Containers[0].Ports {
		if port.Name == service.Spec.Ports[0].TargetPort {
			target = fmt.Sprint(p.running[id].ip, ":", port.ContainerPort)
		}
	}
	l := testkit.Must(net.Listen("tcp", fmt.Sprint(outsideIP, ":", service.Spec.Ports[0].NodePort)))
	p.t.Cleanup(func() { _ = l.Close() })
	dial, answered := p.dialer(), new(atomic.Int64)
	relay := func(client net.Conn) {
		defer func() { _ = client.Close() }()
		node, err := dial("tcp", target)
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(node, client); _ = node.Close() }()
		n, _ := io.Copy(client, node)
		answered.Add(n)
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go relay(client)
		}
	}()
	return answered
}

// scrape asks a node as the ServiceMonitor tells Prometheus to. It returns the status and the serial number of the
// node's certificate.
func (p *pods) scrape(ca *certstest.CA, addr, path, user string) (int, string) {
	p.t.Helper()
	endpoint := p.objects["ServiceMonitor chronik"].Spec.Endpoints[0]
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: endpoint.TLSConfig.ServerName}
	trust.RootCAs.AppendCertsFromPEM(testkit.Must(os.ReadFile(ca.File)))
	req := testkit.Must(http.NewRequestWithContext(p.t.Context(), http.MethodGet, endpoint.Scheme+"://"+addr+path, nil))
	if user != "" {
		req.SetBasicAuth(user, password)
	}
	dial := p.dialer()
	transport := &http.Transport{
		TLSClientConfig: trust, DisableKeepAlives: true,
		DialContext: func(_ context.Context, network, addr string) (net.Conn, error) { return dial(network, addr) },
	}
	answer, err := transport.RoundTrip(req)
	testkit.NoErr(p.t, err)
	_ = answer.Body.Close()
	return answer.StatusCode, answer.TLS.PeerCertificates[0].SerialNumber.String()
}

// TestPodsSecure has TLS, logins, the registry and access from outside. Then the certificate is renewed.
func TestPodsSecure(t *testing.T) {
	k, ca := newTools(t), certstest.New(t)
	p := chartPods(k, k.examples("image", "tls", "logins", "outside", "monitoring")...)
	p.issue(ca, p.objects["Certificate chronik"])
	p.addLogin()
	p.startReady(1, 2, 3)
	p.awaitLogin()
	p.chronik("", "acl", "mode", "on")
	p.chronik("", "security", "check")
	p.chronik("", "topic", "create", "orders", "--partitions", "3", "--bootstrap", "chronik:9092")
	p.chronik("", "schema", "list")
	for port, path := range map[string]string{":9292": "/metrics", ":8081": "/subjects"} {
		with, _ := p.scrape(ca, p.running[1].ip+port, path, "admin")
		without, _ := p.scrape(ca, p.running[1].ip+port, path, "")
		if with != http.StatusOK || without == http.StatusOK {
			t.Errorf("%s: %d with a login, and %d without", path, with, without)
		}
	}
	p.tryOutside()

	serial := p.issue(ca, p.objects["Certificate chronik"])
	for id := range p.running {
		p.mount(id)
	}
	for id, pod := range p.running {
		until(t, func() error {
			if _, got := p.scrape(ca, pod.ip+":9292", "/metrics", "admin"); got != serial {
				return fmt.Errorf("node %d has the old certificate\n%s", id, p.log(id))
			}
			return nil
		})
	}
	p.stop(3)
	p.startReady(3)
	p.wantRecords(3)
}

// tryOutside writes three records through the services for outside, and tries the same without a login.
func (p *pods) tryOutside() {
	p.t.Helper()
	command(p.t, "ip", "addr", "add", outsideIP+"/32", "dev", "lo")
	var answered []*atomic.Int64
	for id := 1; id <= 3; id++ {
		answered = append(answered, p.forward(p.objects[fmt.Sprintf("Service chronik-%d-outside", id)]))
	}
	const bootstrap = "--bootstrap=kafka.example.com:31091"
	for partition := range 3 {
		p.chronik("from outside\n", "produce", "orders", fmt.Sprint("--partition=", partition), bootstrap)
	}
	for i, n := range answered {
		until(p.t, func() error {
			if n.Load() == 0 {
				return fmt.Errorf("no client has used the service of node %d", i+1)
			}
			return nil
		})
	}
	for _, file := range []string{
		"security.protocol=PLAINTEXT",
		"security.protocol=SSL\nssl.ca.location=/etc/chronik/ca.crt",
	} {
		p.write(1, "/other.properties", file)
		if _, err := p.exec("", "topic", "list", bootstrap, "--client=/other.properties"); err == nil {
			p.t.Errorf("a client from outside gets in with %q", file)
		}
	}
}

// TestPodsSecureLater gives a running cluster TLS and logins in two steps.
func TestPodsSecureLater(t *testing.T) {
	k := newTools(t)
	p := chartPods(k)
	p.startReady(1, 2, 3)
	p.chronik("before\n", "produce", "orders")
	p.issue(certstest.New(t), k.render(k.examples("tls")...)["Certificate chronik"])
	p.addLogin()
	secure := append(k.examples("logins"), "--set=tls.secret=chronik-tls")
	p.roll(k.render(append(secure, "--set=tls.keepPlaintext=true")...))
	p.write(1, "/plain.properties", "security.protocol=PLAINTEXT")
	p.chronik("between\n", "produce", "orders", "--client=/plain.properties")
	p.roll(k.render(secure...))
	p.wantRecords(2)
}

// TestPodsRestore loses all volumes of a cluster with TLS, restores it, and leaves the restore on.
func TestPodsRestore(t *testing.T) {
	k := newTools(t)
	values := k.examples("tls", "objectStore", "volumes")
	p := chartPods(k, values...)
	store := harness.NewStore(t) // in the network of the pods
	values = append(values, "--set=objectStore.url="+store.URL)
	p.objects = k.render(values...)
	p.issue(certstest.New(t), p.objects["Certificate chronik"])
	p.secrets["chronik-store"] = map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key"}
	p.startReady(1, 2, 3)
	p.chronik("a\nb\n", "produce", "orders")
	p.chronik("", "backup", "now")
	p.chronik("", "backup", "drill")
	lost := regexp.MustCompile(`(?m)^cluster (\S+)`).FindStringSubmatch(p.chronik("", "status"))[1]
	p.lose(1, 2, 3)

	values = append(values, "--set-string=restore.cluster="+lost)
	p.objects = k.render(values...)
	p.startReady(1, 2, 3)
	p.wantRecords(2)
	steps := regexp.MustCompile(`(?m)^(next|then|last): .*`).FindAllString(p.log(1), -1)
	testkit.Golden(t, "the steps after the restore", strings.Join(steps, "\n"))
	p.chronik("after the restore\n", "produce", "orders")
	p.roll(p.objects)
	p.lose(1)
	p.startReady(1)
	p.wantRecords(3)

	// Node 1 loses its volume while no other node runs.
	p.stop(2)
	p.stop(3)
	p.lose(1)
	p.start(1)
	until(t, func() error {
		if strings.Count(p.log(1), "waiting for node 3") < 2 {
			return errors.New("the restore does not wait:\n" + p.log(1))
		}
		return nil
	})
	p.startReady(2, 3)
	p.passInit(1)
	p.waitReady(1)
	p.wantRecords(3)

	// All volumes are lost again. The values still name the first cluster, whose backup lacks a record.
	until(t, func() error {
		if len(store.Matching("/parent")) == 0 {
			return errors.New("the store does not know the origin of the restored cluster")
		}
		return nil
	})
	p.lose(1, 2, 3)
	for id := 3; id >= 2; id-- {
		p.start(id)
		p.passInit(id)
	}
	p.start(1)
	p.wantFailure(1)
	p.objects = k.render(append(values, "--set=restore.again=true")...)
	p.startReady(1)
	p.wantRecords(2)
}
