//go:build long

package deploy

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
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
	_, page, _ = bytes.Cut(page, []byte("\n## Kubernetes\n"))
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
