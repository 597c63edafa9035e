package deploy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"chronik/test/harness"
)

// object has the fields of Kubernetes' objects that the tests need.
type object struct {
	Kind     string
	Metadata struct{ Name string }
	Spec     struct {
		ServiceName string `yaml:"serviceName"`
		Replicas    int
		Ordinals    struct{ Start int }
		Selector    any
		Ports       []struct {
			Port       int
			TargetPort string `yaml:"targetPort"`
		}
		Template struct {
			Metadata struct{ Labels map[string]string }
			Spec     struct {
				EnableServiceLinks *bool `yaml:"enableServiceLinks"`
				Containers         []container
			}
		}
	}
}

type container struct {
	Image string
	Env   []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	Ports []struct {
		Name          string
		ContainerPort int `yaml:"containerPort"`
	}
	StartupProbe   probe `yaml:"startupProbe"`
	LivenessProbe  probe `yaml:"livenessProbe"`
	ReadinessProbe probe `yaml:"readinessProbe"`
}

type probe struct {
	HTTPGet struct{ Path, Port string } `yaml:"httpGet"`
}

// manifest returns the objects of kubernetes.yaml by kind and name.
func manifest(t *testing.T) map[string]object {
	t.Helper()
	text, err := os.ReadFile("kubernetes.yaml")
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]object{}
	for dec := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var o object
		if err := dec.Decode(&o); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all[o.Kind+" "+o.Metadata.Name] = o
	}
}

var reference = regexp.MustCompile(`\$\((\w+)\)`)

// environment returns the environment that Kubernetes gives to pod number id: values may refer to the variables before
// them.
func (c container) environment(t *testing.T, id int, ip string) []string {
	t.Helper()
	fields := map[string]string{
		"metadata.name": fmt.Sprintf("chronik-%d", id), "metadata.namespace": "default", "status.podIP": ip,
		"metadata.labels['apps.kubernetes.io/pod-index']": strconv.Itoa(id),
	}
	values, all := map[string]string{}, []string(nil)
	for _, e := range c.Env {
		value := reference.ReplaceAllStringFunc(e.Value, func(ref string) string { return values[ref[2:len(ref)-1]] })
		if path := e.ValueFrom.FieldRef.FieldPath; path != "" {
			value = fields[path]
		}
		if value == "" {
			t.Fatalf("%s has no value", e.Name)
		}
		values[e.Name] = value
		all = append(all, e.Name+"="+value)
	}
	return all
}

// imageSettings returns the variables that the container image sets.
func imageSettings(t *testing.T) []string {
	t.Helper()
	image, err := os.ReadFile("image/main.go")
	if err != nil {
		t.Fatal(err)
	}
	env := regexp.MustCompile(`CHRONIK_\w+=[^"]+`).FindAllString(string(image), -1)
	if len(env) < 4 {
		t.Errorf("the image has only the settings %q", env)
	}
	return env
}

// TestNightlySchema checks the manifest against the types of Kubernetes' API.
func TestNightlySchema(t *testing.T) {
	harness.Nightly(t)
	cmd := exec.Command("go", "run", ".", "../kubernetes.yaml")
	cmd.Dir = "schema"
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "4 objects are valid") {
		t.Errorf("%v: %s", err, out)
	}
}

// TestKubernetes checks the settings of each pod with the program, and that the names in the manifest belong together.
func TestKubernetes(t *testing.T) {
	objects := manifest(t)
	set := objects["StatefulSet chronik"]
	c := set.Spec.Template.Spec.Containers[0]
	ports := map[string]int{}
	for _, p := range c.Ports {
		ports[p.Name] = p.ContainerPort
	}
	for _, p := range []probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if ports[p.HTTPGet.Port] != 9292 {
			t.Errorf("a probe of %+v", p.HTTPGet)
		}
	}
	if path := c.ReadinessProbe.HTTPGet.Path; path != "/readyz?replicas=caught-up" {
		t.Errorf("the next pod is restarted when GET %s answers 200: that node may still lag", path)
	}
	for _, name := range []string{"chronik", set.Spec.ServiceName} {
		service := objects["Service "+name]
		if len(service.Spec.Ports) == 0 ||
			fmt.Sprint(service.Spec.Selector) != fmt.Sprint(set.Spec.Template.Metadata.Labels) {
			t.Errorf("service %s with selector %v: the pods have %v", name, service.Spec.Selector,
				set.Spec.Template.Metadata.Labels)
		}
		for _, p := range service.Spec.Ports {
			if ports[p.TargetPort] != p.Port {
				t.Errorf("service %s: %+v", name, p)
			}
		}
	}
	source, err := os.ReadFile("../internal/cli/version.go")
	if err != nil {
		t.Fatal(err)
	}
	if version, _ := strings.CutPrefix(c.Image, "chronik:"); !strings.Contains(string(source),
		`const version = "`+version+`"`) {
		t.Errorf("the image is %s, not that of this version", c.Image)
	}
	env := imageSettings(t)
	if links := set.Spec.Template.Spec.EnableServiceLinks; links == nil || *links {
		// a variable for each service, which Kubernetes sets by default
		env = append(env, "CHRONIK_PORT=tcp://10.0.0.1:9092")
	}
	for id := set.Spec.Ordinals.Start; id <= set.Spec.Replicas+1; id++ { // also a node that is added later
		cmd := exec.Command(harness.Binary(t), "config", "check")
		cmd.Env = append(env, c.environment(t, id, "10.244.0.1")...)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("node %d: %v: %s", id, err, out)
		}
	}
}
