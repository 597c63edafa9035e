//go:build long && integration && linux

package deploy

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestContainers runs containers with the settings of the image and the program of the other tests. To build the static
// program and to compress it would take too long.
func TestContainers(t *testing.T) {
	exe, file := harness.Binary(t), filepath.Join(t.TempDir(), "image.tar")
	command(t, "go", "run", "-C", "image", ".", "-binary", "main.go", "-notices", "../../LICENSE",
		"-arch", "amd64", "-version", "0", "-out", file)
	needs, _ := exec.Command("ldd", exe).Output() // it fails for a static program
	tryContainers(t, file, func(root string) {
		command(t, "cp", exe, filepath.Join(root, "chronik"))
		for _, library := range regexp.MustCompile(`/\S+`).FindAllString(string(needs), -1) {
			command(t, "cp", "--parents", "--dereference", library, root)
		}
	})
}

// TestFull_Containers does the same with the real image.
func TestFull_Containers(t *testing.T) {
	testkit.Full(t)
	exe, file := filepath.Join(t.TempDir(), "chronik"), filepath.Join(t.TempDir(), "image.tar")
	command(t, "env", "CGO_ENABLED=0", "go", "build", "-o", exe, "../cmd/chronik")
	command(t, "go", "run", "-C", "image", ".", "-binary", exe, "-notices", "../../LICENSE",
		"-arch", "amd64", "-version", "0", "-out", file)
	tryContainers(t, file, nil)
}

func tryContainers(t *testing.T, file string, install func(root string)) {
	if _, err := exec.LookPath("kcat"); err != nil {
		t.Skip(err)
	}
	for name, try := range map[string]func(*testing.T, *engine){
		"random ports": randomPorts, "TLS and logins": securedNode, "one node": composeOne, "three nodes": composeThree,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			try(t, newEngine(t, file, install))
		})
	}
}

// refuses runs the program in the container, where it must fail. Its error and its hint are in the golden file.
func (b *box) refuses(args ...string) {
	b.e.t.Helper()
	_, err := b.try("", append([]string{"/chronik"}, args...)...)
	_, message, failed := strings.Cut(fmt.Sprint(err), "chronik: error: ")
	if !failed {
		b.e.t.Errorf("chronik %q: %v", args, err)
	}
	testkit.Golden(b.e.t, fmt.Sprintf("%q", args), message)
}

// randomPorts runs a container without any setting, and restarts it with other published ports.
func randomPorts(t *testing.T, e *engine) {
	b := e.create("chronik", "CHRONIK_VERSION=a secret")
	b.start()
	b.awaitHealth(e.check, true)
	b.chronik("topics: {orders: {}}", "apply", "-f", "-")
	roundTrip(t, e.bridge, b.ip+":9092", "without a command") // a host with Linux, or another container
	for _, wrong := range []string{"", "32768", "localhost:0", "0.0.0.0:0"} {
		b.refuses("advertise", wrong)
	}
	alone := b.publish("127.0.0.1:0", "9092")
	contains(t, b.chronik("", "advertise", strings.Replace(alone, "127.0.0.1", "0.0.0.0", 1)), alone)
	contains(t, e.host.run(t, "", "sh", "-c", `! "$0" status --bootstrap "$1" 2>&1`, harness.Binary(t), alone),
		"advertise HOST:PORT --admin")
	for _, run := range []string{"first", "second"} {
		kafka, admin := b.publish("127.0.0.1:0", "9092"), b.publish("127.0.0.1:0", "9292")
		b.chronik("", "advertise", kafka, "--admin", admin)
		b.chronik(`schemas: {other-value: {schema: '"string"'}}`, "apply", "-f", "-")
		roundTrip(t, e.host, kafka, run+" run")
		checkHTTP(t, e.host, b.publish("127.0.0.1:0", "8081"), admin)
		for _, status := range []string{
			e.host.run(t, "", harness.Binary(t), "status", "--bootstrap", kafka), b.chronik("", "status"),
		} {
			contains(t, status, "healthy: 1 node", "CHRONIK_VERSION", kafka)
		}
		contains(t, b.chronik("", "consume", "orders", "--from-beginning", "--exit-at-end"), "first run")
		if code, _ := request(t, e.host, "POST", admin+"/advertise?kafka=a:1", ""); code != http.StatusNotFound {
			t.Errorf("the admin port answers %d to another address", code)
		}
		b.stop()
		b.awaitHealth(e.check, false)
		b.start()
	}
}

// securedNode checks the health of a node with TLS and logins, whose ports or directory only its flags name.
func securedNode(t *testing.T, e *engine) {
	b := e.create("chronik", "CHRONIK_KAFKA_ADVERTISED=chronik")
	b.chronik("", "cert", "ca", "--out", "/data/ca")
	b.chronik("", "cert", "node", "--ca", "/data/ca", "--out", "/data/tls")
	start := []string{"start"}
	for _, setting := range []string{
		"kafka.security=sasl_ssl", "raft.tls=required", "admin.security=users", "tls.cert=/data/tls/node.crt",
		"tls.key=/data/tls/node.key", "tls.ca=/data/tls/ca.crt",
	} {
		start = append(start, "--set", setting)
	}
	b.env = append(b.env, "CHRONIK_NODE_DATA_DIR=/data/named")
	b.start(append(start, "--data-dir", "/data/other")...)
	b.awaitHealth(e.check, true)
	b.stop()
	b.start(append(start, "--kafka-addr", ":7000", "--admin-addr", ":7001")...)
	b.awaitHealth(e.check, true)
	b.refuses("advertise", "other:1") // the node has kafka.advertised
}

func composeOne(t *testing.T, e *engine) {
	nodes, _ := compose(t, e, "compose.yaml")
	nodes[0].chronik("", "topic", "create", "orders")
	checkCompose(t, e, "127.0.0.1:9092", "chronik:19092")
	checkHTTP(t, e.host, "127.0.0.1:8081", "127.0.0.1:9292")
}

// composeThree also checks that a node is healthy exactly while it has a majority.
func composeThree(t *testing.T, e *engine) {
	nodes, check := compose(t, e, "compose-cluster.yaml")
	nodes[1].chronik("", "topic", "create", "orders", "--partitions", "3")
	checkCompose(t, e, "127.0.0.1:9093", "chronik-3:19092")
	for _, at := range [][2]string{{"8081", "9292"}, {"8082", "9293"}, {"8083", "9294"}} {
		checkHTTP(t, e.host, "127.0.0.1:"+at[0], "127.0.0.1:"+at[1])
	}
	nodes[0].stop()
	nodes[1].awaitHealth(check, true)
	roundTrip(t, e.host, "127.0.0.1:9093,127.0.0.1:9094", "without node 1")
	nodes[2].stop()
	nodes[1].awaitHealth(check, false)
}

// checkCompose uses the cluster from the host and from another service. 'chronik verify' needs the admin port of each
// node.
func checkCompose(t *testing.T, e *engine, fromHost, fromService string) {
	t.Helper()
	roundTrip(t, e.host, fromHost, "from the host")
	service := e.create("service", "CHRONIK_BOOTSTRAP="+fromService)
	contains(t, service.chronik("", "consume", "orders", "--from-beginning", "--exit-at-end"), "from the host")
	for _, args := range [][]string{{"health", "--wait", "1m"}, {"verify", "orders"}} {
		out := service.chronik("", args...)
		out += e.host.run(t, "", harness.Binary(t), append(args, "--bootstrap", fromHost)...)
		if strings.Contains(out, "admin address") {
			t.Errorf("chronik %v: %s", args, out)
		}
	}
}

// compose starts the services of a Compose file and waits until they are healthy. It also returns their health check.
func compose(t *testing.T, e *engine, name string) (nodes []*box, check []string) {
	t.Helper()
	var file struct {
		Services map[string]struct {
			Image       string
			Environment map[string]string
			Ports       []string
			Healthcheck struct{ Test []string }
		}
	}
	testkit.NoErr(t, yaml.Unmarshal(testkit.Must(os.ReadFile(name)), &file))
	version := strings.Fields(e.host.run(t, "", harness.Binary(t), "version"))[1]
	for _, name := range slices.Sorted(maps.Keys(file.Services)) {
		service, b := file.Services[name], e.create(name)
		if service.Image != "chronik:"+version {
			t.Errorf("the image of %s is %s, but this is version %s", name, service.Image, version)
		}
		for variable, value := range service.Environment {
			b.env = append(b.env, variable+"="+value)
		}
		for _, ports := range service.Ports {
			outside, inside, ok := strings.Cut(strings.TrimPrefix(ports, "127.0.0.1:"), ":")
			if !ok || !strings.HasPrefix(ports, "127.0.0.1:") {
				t.Fatalf("%s publishes %s for other machines, too", name, ports)
			}
			b.publish("127.0.0.1:"+outside, inside)
		}
		nodes, check = append(nodes, b), service.Healthcheck.Test
	}
	for _, b := range nodes {
		b.start()
	}
	for _, b := range nodes {
		b.awaitHealth(check, true)
	}
	return nodes, check
}

// awaitHealth repeats a health check until it has the wanted result.
func (b *box) awaitHealth(check []string, healthy bool) {
	b.e.t.Helper()
	if len(check) < 2 || check[0] != "CMD" {
		b.e.t.Fatalf("the health check is %q", check)
	}
	for began := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		_, err := b.try("", check[1:]...)
		if (err == nil) == healthy {
			return
		}
		if time.Since(began) > time.Minute {
			b.e.t.Fatalf("the health check of %s returns %v", b.name, err)
		}
	}
}

// roundTrip writes a record with kcat, and reads it again.
func roundTrip(t *testing.T, from network, bootstrap, value string) {
	t.Helper()
	from.run(t, value, "timeout", "60", "kcat", "-P", "-b", bootstrap, "-t", "orders")
	contains(t, from.run(t, "", "timeout", "60", "kcat", "-C", "-b", bootstrap, "-t", "orders", "-e", "-X",
		"fetch.wait.max.ms=10"), value)
}

// checkHTTP registers a schema, and asks for the web console and for a list that only its own pages may read.
func checkHTTP(t *testing.T, from network, registry, admin string) {
	t.Helper()
	for _, r := range [][4]string{
		{"POST", registry + "/subjects/orders-value/versions", `{"schema":"\"string\""}`, `"id":1`},
		{"GET", admin + "/", "", "<html"},
		{"GET", admin + "/v1/topics", "", "orders"},
	} {
		_, answer := request(t, from, r[0], r[1], r[2])
		contains(t, answer, r[3])
	}
}

func request(t *testing.T, from network, method, url, body string) (int, string) {
	t.Helper()
	req := testkit.Must(http.NewRequestWithContext(t.Context(), method, "http://"+url, strings.NewReader(body)))
	req.Header = http.Header{"Content-Type": {"application/json"}, "User-Agent": {"Mozilla/5.0"}}
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(_ context.Context, _, addr string) (net.Conn, error) { return from.dial(addr) },
	}}
	resp, err := client.Do(req)
	testkit.NoErr(t, err)
	defer func() { _ = resp.Body.Close() }()
	return resp.StatusCode, string(testkit.Must(io.ReadAll(resp.Body)))
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}
