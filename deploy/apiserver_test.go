//go:build integration

package deploy

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/security/certs/certstest"
)

// until waits until check returns no error.
func until(t *testing.T, check func() error) {
	t.Helper()
	began := time.Now()
	for err := check(); err != nil; err = check() {
		if time.Since(began) > 2*time.Minute {
			t.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// serve runs a program until the test ends. It returns the file with its log.
func (k *tools) serve(name string, args ...string) string {
	k.t.Helper()
	log := testkit.Must(os.Create(filepath.Join(k.home, name+".log")))
	cmd := k.command(name, args...)
	cmd.Stdout, cmd.Stderr = log, log
	testkit.NoErr(k.t, cmd.Start())
	k.t.Cleanup(func() { _, _, _ = cmd.Process.Kill(), cmd.Wait(), log.Close() }) // Wait reports the signal
	return log.Name()
}

// startAPIServer starts etcd and the API server on free ports of this machine. No controller runs.
func (k *tools) startAPIServer() {
	k.t.Helper()
	etcd, peer, addr := "http://"+testkit.Addr(k.t), "http://"+testkit.Addr(k.t), testkit.Addr(k.t)
	k.serve("etcd", "--data-dir="+filepath.Join(k.home, "etcd"), "--listen-client-urls="+etcd,
		"--advertise-client-urls="+etcd, "--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer,
		"--initial-cluster=default="+peer)
	ca, token := certstest.New(k.t), rand.Text()
	cert, key := ca.Node(1)
	_, port, _ := net.SplitHostPort(addr)
	log := k.serve("kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--secure-port="+port,
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
		"--tls-cert-file="+cert, "--tls-private-key-file="+key, "--authorization-mode=RBAC",
		"--token-auth-file="+k.file("tokens", token+",test,test,system:masters"),
		"--service-account-issuer=test", "--service-account-key-file="+cert, "--service-account-signing-key-file="+key,
		"--disable-admission-plugins=ServiceAccount")
	k.file("kubeconfig", fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: test,
clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: %q}}],
users: [{name: test, user: {token: %s}}], contexts: [{name: test, context: {cluster: test, user: test}}]}`,
		addr, ca.File, token))
	until(k.t, func() error {
		if out, err := k.command("kubectl", "get", "--raw=/readyz").CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s\n%s", err, out, testkit.Must(os.ReadFile(log)))
		}
		return nil
	})
	k.run("kubectl", "label", "namespace", "default", "pod-security.kubernetes.io/enforce=restricted")
}

// addCRDs takes the definitions of cert-manager and of the Prometheus Operator from their Go modules.
func (k *tools) addCRDs() {
	k.t.Helper()
	const prometheus = "example/prometheus-operator-crd/monitoring.coreos.com_"
	for module, files := range map[string][]string{
		"github.com/cert-manager/cert-manager@v1.21.3": {"deploy/crds/cert-manager.io_certificates.yaml"},
		"github.com/prometheus-operator/prometheus-operator@v0.85.0": {
			prometheus + "servicemonitors.yaml", prometheus + "prometheusrules.yaml",
		},
	} {
		download := exec.Command("go", "mod", "download", "-json", module)
		download.Dir = k.home
		out, err := download.Output()
		var m struct{ Dir string }
		if err != nil || json.Unmarshal(out, &m) != nil {
			k.t.Fatalf("%s: %v\n%s", module, err, out)
		}
		for _, file := range files {
			k.run("kubectl", "create", "-f", filepath.Join(m.Dir, file))
		}
	}
	k.run("kubectl", "wait", "--for=condition=Established", "--timeout=2m", "crd", "--all")
}

// TestAPIServer installs and upgrades the chart in a real API server, with the values and objects that need more
// than one machine or an operator. No pod runs.
func TestAPIServer(t *testing.T) {
	k := newTools(t)
	k.startAPIServer()
	k.addCRDs()
	k.fromReleasedManifest()
	k.besidePodsThatServe()
	k.run("helm", "uninstall", "chronik")
	k.installExamples()
	k.foundsOnce()
}

// foundsOnce checks which runs of Helm make the job that founds a cluster.
func (k *tools) foundsOnce() {
	k.t.Helper()
	wantJob := func(want bool, args ...string) {
		k.t.Helper()
		k.run("helm", append(args, "--namespace=first")...)
		if jobs := k.run("kubectl", "get", "jobs", "--namespace=first", "-o", "name"); (jobs == "job.batch/chronik-init\n") != want {
			k.t.Errorf("after helm %v, the jobs are %q", args, jobs)
		}
	}
	install, uninstall := []string{"install", "chronik", chart}, []string{"uninstall", "chronik"}

	wantJob(true, append(install, "--create-namespace")...)
	wantJob(false, upgrade()...)
	wantJob(false, uninstall...)

	// Its pod has the rights and the secret of the nodes.
	k.run("kubectl", "label", "namespace", "first", "pod-security.kubernetes.io/enforce=restricted")
	wantJob(true, append(install, "--set=tls.secret=a,logins.secret=b,priorityClassName=c,image.pullSecrets={d}")...)
	job := k.run("kubectl", "get", "job/chronik-init", "--namespace=first", "-o", "yaml")
	if out := k.run("kubectl", "replace", "--namespace=first", "--dry-run=server", "--warnings-as-errors", "-f",
		k.file("job.yaml", job)); !strings.Contains(job, "--before=") || !strings.Contains(job, "key: tls.key") {
		k.t.Errorf("%s\n%s", out, job)
	}
	wantJob(false, uninstall...)

	for _, values := range []string{
		"restore.cluster=a,restore.from=s3://a", "settings.node.require_format=true", "image.tag=0.10.0",
	} {
		wantJob(false, append(install, "--set="+values)...)
		wantJob(false, uninstall...)
	}

	k.run("kubectl", "create", "--namespace=first", "-f", k.file("claim.yaml", `{apiVersion: v1, kind: PersistentVolumeClaim,
metadata: {name: data-chronik-2}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}`))
	wantJob(false, install...)
}

// upgrade returns the arguments of 'helm upgrade'.
func upgrade(flags ...string) []string {
	return append([]string{"upgrade", "chronik", chart}, flags...)
}

// fromReleasedManifest applies the new file over the released one, and then goes on with Helm.
func (k *tools) fromReleasedManifest() {
	k.t.Helper()
	k.run("kubectl", "apply", "--validate=strict", "-f", "testdata/kubernetes-0.6.yaml")
	k.run("kubectl", "apply", "--validate=strict", "-f", "kubernetes.yaml")
	k.run("helm", "install", "chronik", chart, "--take-ownership", "--server-side=false")
	k.refused(upgrade("--set=tls.secret=a")...)
	k.run("helm", upgrade("--set=tls.secret=a,tls.keepPlaintext=true")...)
	k.run("helm", upgrade("--set=tls.secret=a")...)
	k.refused(upgrade("--reset-values")...)
	k.refused(upgrade(k.examples("tls", "objectStore", "restore")...)...)
}

// besidePodsThatServe refuses a rollout in which Kubernetes 1.37 would delete several running pods at once.
func (k *tools) besidePodsThatServe() {
	k.t.Helper()
	pods := []string{"chronik-1", "chronik-2", "chronik-3"}
	report := func(ready string, since time.Time, pods ...string) {
		status := fmt.Sprintf(`{"status": {"conditions": [{"type": "Ready", "status": %q, "lastTransitionTime": %q}],
			"containerStatuses": [{"name": "a", "image": "a", "imageID": "", "ready": false, "restartCount": 0,
			"started": true}]}}`, ready, since.UTC().Format(time.RFC3339))
		for _, pod := range pods {
			k.run("kubectl", "patch", "pod", pod, "--subresource=status", "--type=merge", "--patch", status)
		}
	}
	for _, pod := range pods {
		k.run("kubectl", "create", "-f", k.file("pod.yaml", `{apiVersion: v1, kind: Pod, metadata: {name: `+pod+`},
spec: {containers: [{name: a, image: a, securityContext: {runAsNonRoot: true, capabilities: {drop: [ALL]},
allowPrivilegeEscalation: false, seccompProfile: {type: RuntimeDefault}}}]}}`))
	}
	longAgo, justNow := time.Now().Add(-time.Hour), time.Now().Add(time.Hour) // however slow the test is

	report("False", longAgo, pods...)
	k.refused(upgrade("--set=tls.secret=a,memory=1Gi")...)
	k.run("helm", upgrade("--set=tls.secret=a,updateStrategy=OnDelete")...)

	report("True", justNow, pods...)
	k.run("helm", upgrade("--set=tls.secret=a")...)
	k.refused(upgrade("--set=tls.secret=a,stopWaitSeconds=0")...)

	report("True", longAgo, pods[:2]...)
	k.run("helm", upgrade("--set=tls.secret=a,stopWaitSeconds=0")...)
	k.run("kubectl", append([]string{"delete", "pod"}, pods...)...)
}

// installExamples installs all examples of the manual, and then changes the values that they leave out.
func (k *tools) installExamples() {
	k.t.Helper()
	all := append(k.examples(), "--set=storage.class=fast")
	others := slices.Concat(all, []string{"--values=testdata/other-values.yaml"})
	for _, flags := range [][]string{all, others} { // Helm 3 only warns of unknown fields
		objects := k.file("objects.yaml", k.run("helm", slices.Concat(template, flags)...))
		k.run("kubectl", "create", "--dry-run=server", "--validate=strict", "-f", objects)
	}
	k.run("helm", upgrade(append(all, "--install")...)...)
	k.run("helm", upgrade(others...)...)
}
