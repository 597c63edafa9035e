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
	"fmt"
	"net"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
	"chronik/internal/security/certs/certstest"
)

// manualBlocks has the sh blocks of the manual by their heading, and remembers those that a test has run.
type manualBlocks struct {
	sections map[string][]string
	taken    sync.Map
}

func readBlocks() *manualBlocks {
	m, heading := &manualBlocks{sections: map[string][]string{}}, ""
	for _, part := range regexp.MustCompile("(?ms)^#+ ([^\n]*)|```sh\n(.*?)```").FindAllStringSubmatch(manual(), -1) {
		if part[1] != "" {
			heading = part[1]
			continue
		}
		m.sections[heading] = append(m.sections[heading], part[2])
	}
	return m
}

// left returns the blocks that no test has run, as "heading 1" for the first one of a section.
func (m *manualBlocks) left() (names []string) {
	for heading, blocks := range m.sections {
		for i := range blocks {
			name := fmt.Sprint(heading, " ", i+1)
			if _, taken := m.taken.Load(name); !taken {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// helmRelease is the Helm release chronik, in a namespace of its own. Its user works in a checkout with a values.yaml.
type helmRelease struct {
	*tools
	blocks    *manualBlocks
	namespace string
	values    map[string]any
	// fill has the placeholders of the manual, each followed by its value.
	fill []string
	ca   *certstest.CA
	// records counts those of the topic orders.
	records int
}

// machineIP is the address of the sandbox of test/tools/engines/kubernetes.sh.
var machineIP = os.Getenv("NODE_IP")

// newHelmRelease prepares the values for one machine. It installs nothing.
func newHelmRelease(t *testing.T, blocks *manualBlocks) *helmRelease {
	t.Helper()
	r := &helmRelease{tools: newTools(t), blocks: blocks, namespace: path.Base(t.Name()), values: map[string]any{}}
	r.ca = certstest.New(t)
	r.fill = []string{
		"RELEASE", "chronik", ".default.svc", "." + r.namespace + ".svc", "kafka.example.com", machineIP,
		"registry.example.com/chronik", `""`, "…", "test",
	}
	testkit.NoErr(t, os.Symlink(testkit.Must(os.Getwd()), filepath.Join(r.home, "deploy")))

	r.file("kubeconfig", string(testkit.Must(os.ReadFile(os.Getenv("CHRONIK_TEST_KUBECONFIG")))))
	r.sh("kubectl create namespace " + r.namespace)
	r.sh("kubectl label namespace " + r.namespace + " pod-security.kubernetes.io/enforce=restricted")
	r.sh("kubectl config set-context --current --namespace " + r.namespace)
	t.Cleanup(func() {
		if t.Failed() {
			state, _ := r.try(`kubectl get pods,pvc -o wide; kubectl events | tail -n 30
				for pod in $(kubectl get pods -o name); do
					kubectl logs $pod --all-containers --prefix --tail 25 || true
				done`)
			t.Log(state)
		}
		r.sh("kubectl delete statefulset --all --cascade=orphan; kubectl delete pod --all --grace-period=1")
	})

	r.addExamples("oneNodePerMachine")
	return r
}

// set adds values to values.yaml. They replace whole top-level keys.
func (r *helmRelease) set(text string) {
	r.t.Helper()
	testkit.NoErr(r.t, yaml.Unmarshal([]byte(strings.NewReplacer(r.fill...).Replace(text)), &r.values))
	r.file("values.yaml", string(testkit.Must(yaml.Marshal(r.values))))
}

// addExamples adds the blocks of the manual that begin with these keys to values.yaml.
func (r *helmRelease) addExamples(keys ...string) {
	r.t.Helper()
	for _, flag := range r.examples(keys...) {
		r.set(string(testkit.Must(os.ReadFile(strings.TrimPrefix(flag, "--values=")))))
	}
}

// try runs shell commands until one fails. It returns their output, and their messages as a part of the error.
func (r *helmRelease) try(commands string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Minute) // also in a cleanup
	defer cancel()
	var messages strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", commands)
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = r.home, &messages, time.Second
	cmd.Env = append(r.command("bash").Env, "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test")

	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s\n%w\n%s%s", commands, err, out, &messages)
	}
	return string(out), err
}

// sh is try for commands that must succeed.
func (r *helmRelease) sh(commands string) string {
	r.t.Helper()
	out, err := r.try(commands)
	testkit.NoErr(r.t, err)
	return out
}

// block returns the n-th sh block of a section, from 1, with its placeholders filled.
func (r *helmRelease) block(heading string, n int) string {
	r.t.Helper()
	if n > len(r.blocks.sections[heading]) {
		r.t.Fatalf("the section %q has no block %d", heading, n)
	}
	r.blocks.taken.Store(fmt.Sprint(heading, " ", n), true)
	return strings.NewReplacer(r.fill...).Replace(r.blocks.sections[heading][n-1])
}

// paste runs a block of the manual, which must succeed.
func (r *helmRelease) paste(heading string, n int) string {
	r.t.Helper()
	began := time.Now()
	out := r.sh(r.block(heading, n))
	r.t.Logf("%s %d: %.0f s", heading, n, time.Since(began).Seconds())
	return out
}

// chronik runs a command in the first pod.
func (r *helmRelease) chronik(args string) string {
	r.t.Helper()
	return r.sh("kubectl exec chronik-1 -- /chronik " + args)
}

const helmUpgrade = "helm upgrade chronik deploy/helm/chronik -f values.yaml "

// upgrade applies values.yaml, and waits for the rollout.
func (r *helmRelease) upgrade() {
	r.t.Helper()
	r.sh(helmUpgrade)
	r.settle()
}

// refusesUpgrade checks that Helm refuses values.yaml with these values on top.
func (r *helmRelease) refusesUpgrade(values string) {
	r.t.Helper()
	r.transcript.Mask(r.home, "<dir>")
	r.refused(upgrade("--values="+filepath.Join(r.home, "values.yaml"), "--set="+values)...)
}

// settle waits for the end of a rollout, and for a healthy cluster.
func (r *helmRelease) settle() {
	r.t.Helper()
	r.sh("kubectl rollout status statefulset/chronik")
	r.chronik("health --wait 2m")
}

// write adds ten records to the topic orders, which it creates first.
func (r *helmRelease) write() {
	r.t.Helper()
	if r.records == 0 {
		r.chronik("topic create orders --partitions 6")
	}
	r.sh(fmt.Sprintf("seq %d %d | kubectl exec -i chronik-1 -- /chronik produce orders", r.records+1, r.records+10))
	r.records += 10
}

// wantRecords checks that a healthy cluster has each record once.
func (r *helmRelease) wantRecords() {
	r.t.Helper()
	r.chronik("health --wait 2m")
	got := r.chronik("consume orders --from-beginning --exit-at-end | sort -n")
	if want := r.sh(fmt.Sprint("seq ", r.records)); got != want {
		r.t.Fatalf("read %v, want 1 to %d", strings.Fields(got), r.records)
	}
}

// wantText checks that an output has a text.
func (r *helmRelease) wantText(output, text string) {
	r.t.Helper()
	if !strings.Contains(output, text) {
		r.t.Fatalf("no %q in:\n%s", text, output)
	}
}

// awaitText repeats shell commands until their output has a text, whatever their exit code.
func (r *helmRelease) awaitText(commands, text string) {
	r.t.Helper()
	for end := time.Now().Add(3 * time.Minute); ; time.Sleep(2 * time.Second) {
		out, err := r.try(commands)
		if strings.Contains(out, text) {
			return
		}
		if time.Now().After(end) {
			r.t.Fatalf("no %q in the output of %s:\n%s%v", text, commands, out, err)
		}
	}
}

// field returns a field of an object, such as ".metadata.uid" of "pod/chronik-1".
func (r *helmRelease) field(object, path string) string {
	r.t.Helper()
	return r.sh(fmt.Sprintf("kubectl get %s -o 'jsonpath={%s}'", object, path))
}

// clusterIn returns the first cluster id in an output.
func (r *helmRelease) clusterIn(output string) string {
	r.t.Helper()
	id := regexp.MustCompile(`cluster ([\w-]{22})`).FindStringSubmatch(output)
	if id == nil {
		r.t.Fatalf("no cluster id in:\n%s", output)
	}
	return id[1]
}

// useTLS issues the certificate that the chart would ask cert-manager for, and names its secret in values.yaml. It
// returns the serial number.
func (r *helmRelease) useTLS() string {
	r.t.Helper()
	flags := []string{"--namespace=" + r.namespace, "--values=" + filepath.Join(r.home, "values.yaml"), "--set=tls.secret="}
	wish := r.render(append(flags, r.examples("tls")...)...)["Certificate chronik"].Spec
	signer := testkit.Must(tls.LoadX509KeyPair(r.ca.File, r.ca.Key()))
	c := &x509.Certificate{DNSNames: wish.DNSNames, NotBefore: time.Now(), NotAfter: signer.Leaf.NotAfter}
	for _, ip := range wish.IPAddresses {
		c.IPAddresses = append(c.IPAddresses, net.ParseIP(ip))
	}
	for name, use := range map[string]x509.ExtKeyUsage{
		"server auth": x509.ExtKeyUsageServerAuth, "client auth": x509.ExtKeyUsageClientAuth,
	} {
		if slices.Contains(wish.Usages, name) {
			c.ExtKeyUsage = append(c.ExtKeyUsage, use)
		}
	}

	key := testkit.Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	der := testkit.Must(x509.CreateCertificate(rand.Reader, c, signer.Leaf, key.Public(), signer.PrivateKey))
	write := func(name, kind string, b []byte) {
		r.file(name, string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b})))
	}
	write("tls.crt", "CERTIFICATE", der)
	write("tls.key", "EC PRIVATE KEY", testkit.Must(x509.MarshalECPrivateKey(key)))
	write("ca.crt", "CERTIFICATE", signer.Leaf.Raw)

	r.sh(`kubectl create secret generic chronik-tls --from-file=tls.crt --from-file=tls.key --from-file=ca.crt \
		--dry-run=client -o yaml | kubectl apply -f -`)
	r.set("tls: {secret: chronik-tls}")
	return testkit.Must(x509.ParseCertificate(der)).SerialNumber.String()
}
