//go:build long

package deploy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// TestNodePorts adds the variable of docs/deploy.md to the manifest, and starts a node with it. A client that comes
// from outside gets the address at which the service of that node listens.
func TestNodePorts(t *testing.T) {
	page, err := os.ReadFile("../docs/deploy.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(page, -1)
	if len(blocks) != 2 {
		t.Fatalf("%d blocks of YAML", len(blocks))
	}
	pod := manifest(t)["StatefulSet chronik"].Spec.Template.Spec.Containers[0]
	more := pod
	more.Env = nil
	if err := yaml.Unmarshal(blocks[0][1], &more.Env); err != nil || len(more.Env) != 1 {
		t.Fatalf("%d variables, %v", len(more.Env), err)
	}
	var service struct {
		Spec struct {
			Selector map[string]string
			Ports    []struct {
				Port     int
				NodePort string `yaml:"nodePort"`
			}
		}
	}
	if err := yaml.Unmarshal(blocks[1][1], &service); err != nil {
		t.Fatal(err)
	}
	if of := service.Spec.Selector["statefulset.kubernetes.io/pod-name"]; of != "chronik-1" ||
		service.Spec.Ports[0].Port != 9094 {
		t.Errorf("the service is %+v", service)
	}
	pod.Env = append(pod.Env, more.Env...)
	env := pod.environment(t, 1, "127.0.0.1")
	listener, outside := env[len(env)-1], testkit.Addr(t)
	startNode(t, []string{"CHRONIK_NODE_ID=1", strings.Replace(listener, "0.0.0.0:9094", outside, 1)},
		"--kafka-addr", testkit.Addr(t), "--raft-addr", testkit.Addr(t), "--admin-addr", testkit.Addr(t))
	got := advertisedAt(t, outside)
	if got != "kafka.example.com:31091" || service.Spec.Ports[0].NodePort != "31091" {
		t.Errorf("clients get %s, the service has the port %s", got, service.Spec.Ports[0].NodePort)
	}
}

// TestCompose starts a node with the settings of compose.yaml and of the image, on free ports. Clients on the host and
// in other services get addresses that they reach, and the health check passes.
func TestCompose(t *testing.T) {
	var file struct {
		Services map[string]struct {
			Image       string
			Environment map[string]string
			Ports       []string
			Healthcheck struct{ Test []string }
		}
	}
	if err := yaml.Unmarshal(testkit.Must(os.ReadFile("compose.yaml")), &file); err != nil {
		t.Fatal(err)
	}
	service := file.Services["chronik"]
	// TestKubernetes checks the version of this image.
	if want := manifest(t)["StatefulSet chronik"].Spec.Template.Spec.Containers[0].Image; service.Image != want {
		t.Errorf("the image is %s, want %s", service.Image, want)
	}
	if want := []string{"127.0.0.1:9092:9092", "127.0.0.1:9292:9292"}; !slices.Equal(service.Ports, want) {
		t.Errorf("the published ports are %q, want %q", service.Ports, want)
	}

	host, services, admin := testkit.Addr(t), testkit.Addr(t), testkit.Addr(t)
	free := strings.NewReplacer("0.0.0.0:9092", host, "127.0.0.1:9092", host, "0.0.0.0:19092", services,
		"0.0.0.0:9292", admin, "127.0.0.1:9292", admin, "0.0.0.0:9192", testkit.Addr(t))
	env := imageSettings(t)
	for name, value := range service.Environment {
		env = append(env, name+"="+value)
	}
	check := exec.Command(harness.Binary(t), "config", "check")
	check.Env = env
	if out, err := check.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	startNode(t, strings.Fields(free.Replace(strings.Join(env, " "))))
	if got := advertisedAt(t, host); got != host {
		t.Fatalf("clients on the host get %s, want %s", got, host)
	}
	if got := advertisedAt(t, services); got != "chronik:19092" {
		t.Errorf("other services get %s", got)
	}
	args := slices.Concat(service.Healthcheck.Test[2:], []string{"--wait", "1m", "--bootstrap", host})
	if out, err := exec.Command(harness.Binary(t), args...).CombinedOutput(); err != nil {
		t.Errorf("the health check: %v: %s", err, out)
	}
}

// startNode runs a node with an empty data directory until the test ends.
func startNode(t *testing.T, env []string, flags ...string) {
	t.Helper()
	cmd := exec.Command(harness.Binary(t), append([]string{"start", "--data-dir", t.TempDir()}, flags...)...)
	cmd.Env = env
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() }) // Wait reports the signal
}

// advertisedAt waits for the only node of a cluster, and returns the address that it gives to clients of a listener.
func advertisedAt(t *testing.T, listener string) string {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(listener))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl.SeedBrokers()[0])
		if err != nil && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond) // the node starts
			continue
		}
		if err != nil || len(m.Brokers) != 1 {
			t.Fatalf("%v, %v", m, err)
		}
		return fmt.Sprintf("%s:%d", m.Brokers[0].Host, m.Brokers[0].Port)
	}
}
