package deploy

import (
	"context"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
	"chronik/test/harness"
)

// TestNodePorts adds the variable of docs/operating.md to the manifest, and starts a node with it. A client that comes
// from outside gets the address at which the service of that node listens.
func TestNodePorts(t *testing.T) {
	page, err := os.ReadFile("../docs/operating.md")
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
	cmd := exec.Command(harness.Binary(t), "start", "--data-dir", t.TempDir(), "--kafka-addr", testkit.Addr(t),
		"--raft-addr", testkit.Addr(t), "--admin-addr", testkit.Addr(t))
	cmd.Env = []string{"CHRONIK_NODE_ID=1", strings.Replace(listener, "0.0.0.0:9094", outside, 1)}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // killed
	}()
	cl, err := kgo.NewClient(kgo.SeedBrokers(outside))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		m, err := kadm.NewClient(cl).BrokerMetadata(ctx)
		if err != nil && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond) // the node starts
			continue
		}
		if err != nil || len(m.Brokers) != 1 {
			t.Fatalf("%v, %v", m.Brokers, err)
		}
		if b := m.Brokers[0]; b.Host != "kafka.example.com" || b.Port != 31091 ||
			service.Spec.Ports[0].NodePort != "31091" {
			t.Errorf("clients get %s:%d, the service has the port %s", b.Host, b.Port, service.Spec.Ports[0].NodePort)
		}
		return
	}
}
