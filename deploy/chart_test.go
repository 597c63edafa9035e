//go:build integration

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
)

const chart = "helm/chronik"

// tools runs the programs of Kubernetes. They get a home directory of their own, so they know no cluster of the user.
type tools struct {
	t    *testing.T
	home string

	transcript testkit.Transcript
}

// newTools skips the test, unless a make target has installed Helm.
func newTools(t *testing.T) *tools {
	t.Helper()
	if os.Getenv("CHRONIK_TEST_HELM") == "" {
		t.Skip("needs Helm: run 'make chart' or 'make compat WHAT=kubernetes'")
	}
	t.Parallel()
	k := &tools{t: t, home: t.TempDir()}
	k.file("kubeconfig", "{apiVersion: v1, kind: Config}")
	return k
}

func (k *tools) file(name, content string) string {
	k.t.Helper()
	path := filepath.Join(k.home, name)
	testkit.NoErr(k.t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

func (k *tools) command(name string, args ...string) *exec.Cmd {
	cmd := exec.Command(name, args...)
	cmd.Env = []string{"HOME=" + k.home, "KUBECONFIG=" + filepath.Join(k.home, "kubeconfig"), "PATH=" + os.Getenv("PATH")}
	return cmd
}

// run returns the output of a command that must succeed.
func (k *tools) run(name string, args ...string) string {
	k.t.Helper()
	out, err := k.command(name, args...).CombinedOutput()
	if err != nil {
		k.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// refused runs Helm, which must fail. Its error is in the golden file, without the place in the templates.
func (k *tools) refused(args ...string) {
	k.t.Helper()
	out, err := k.command("helm", args...).CombinedOutput()
	if err == nil {
		k.t.Errorf("helm %v succeeds:\n%.500s", args, out)
	}
	step := strings.NewReplacer("chronik "+chart+" ", "", "--kube-version=1.33.0 ", "").Replace(strings.Join(args, " "))
	k.transcript.Golden(k.t, step, string(out), testkit.MaskPattern(`\(chronik/templates/\S+\)`, "(<template>)"),
		testkit.MaskPattern(`(?m)^(level=|\s*Use --debug).*\n`, ""),
		testkit.MaskPattern(`Chronik \d[\w.-]*`, "Chronik <version>"))
}

// manual returns the guide to Kubernetes, and the last part of the reference of platforms, which continues it.
func manual() string {
	platforms := string(testkit.Must(os.ReadFile("../docs/reference/platforms.md")))
	_, details, _ := strings.Cut(platforms, "\n## Kubernetes\n")
	return string(testkit.Must(os.ReadFile("../docs/operate/kubernetes.md"))) + details
}

// examples returns Helm's flags for the blocks of the manual that begin with these keys. Without keys it takes all.
func (k *tools) examples(keys ...string) (flags []string) {
	k.t.Helper()
	for _, m := range regexp.MustCompile("(?s)```yaml\n( *(\\w+):.*?)```").FindAllStringSubmatch(manual(), -1) {
		if len(keys) == 0 || slices.Contains(keys, m[2]) {
			flags = append(flags, "--values="+k.file(m[2]+".yaml", m[1]))
		}
	}
	if len(flags) < max(len(keys), 1) {
		k.t.Fatalf("the manual has only the examples %v of %v", flags, keys)
	}
	return flags
}

var template = []string{"template", "chronik", chart, "--kube-version=1.35.0"}

func (k *tools) render(flags ...string) map[string]object {
	k.t.Helper()
	return objectsOf(k.t, k.run("helm", slices.Concat(template, flags)...))
}

const manifestHead = `# A Chronik cluster of three nodes on Kubernetes 1.28 or later. See docs/operate/kubernetes.md.
# 'make chart WHAT=write' makes this file from the Helm chart in deploy/helm/chronik.
#
#   kubectl apply -f kubernetes.yaml
#   kubectl exec chronik-1 -- /chronik cluster init    # only for a new cluster, once the pod runs
#   kubectl rollout status statefulset/chronik
#
# Clients in the cluster connect to chronik:9092. 'make release' builds the image: push it to your registry, and write its
# name below. The storage class is the default of your cluster: local SSDs are best.
#
# For more nodes, raise replicas, and run 'chronik cluster rebalance'. Leave CHRONIK_CLUSTER_PEERS as it is. Before you
# lower replicas, remove the node with the highest number: chronik cluster decommission 5.
`

// generated compares a file with the content that it must have. With CHRONIK_TEST_UPDATE it writes the file.
func generated(t *testing.T, path, want string) {
	t.Helper()
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		testkit.NoErr(t, os.WriteFile(path, []byte(want), 0o644))
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("%s is out of date: run 'make chart WHAT=write'", path)
	}
}

// TestChartSettings checks the list by which the chart refuses unknown settings.
func TestChartSettings(t *testing.T) {
	want := "# The settings of a node. 'make chart WHAT=write' makes this file.\n"
	for _, s := range config.Default().List() {
		want += "- " + s.Name + "\n"
	}
	generated(t, chart+"/settings.yaml", want)
}

// TestChartManifest compares kubernetes.yaml with the chart.
func TestChartManifest(t *testing.T) {
	k := newTools(t)
	out := k.run("helm", slices.Concat(template, []string{"--set=image.repository=chronik"})...)
	generated(t, "kubernetes.yaml", manifestHead+regexp.MustCompile(`(?m)^(# Source: .*)?\n`).ReplaceAllString(out, ""))
}

// TestChartAlerts checks that the rules of a release see only its metrics, and that its alerts name it.
func TestChartAlerts(t *testing.T) {
	k := newTools(t)
	out := k.run("helm", "template", "east", chart, "--namespace=data", k.examples("monitoring")[0])
	groups := objectsOf(t, out)["PrometheusRule east"].Spec.Groups
	if len(groups) != 1 || len(groups[0].Rules) < 20 {
		t.Fatalf("the rules are %v", groups)
	}
	scoped := regexp.MustCompile(`[\w:]+\{job="east",namespace="data"` +
		`(,(state|kind|result|cause|action|role|peer|alertname|alertstate)(=|=~|!=)"[^"]*")*\}`)
	unscoped := regexp.MustCompile(`[{}]|\b(up|[a-z]+_\w+)\b([^(]|$)`) // only functions are followed by a parenthesis
	for _, r := range groups[0].Rules {
		if unscoped.MatchString(scoped.ReplaceAllString(r.Expr, "")) {
			t.Errorf("a metric is not limited to the release: %s", r.Expr)
		}
		if r.Labels["job"] != "east" || r.Labels["namespace"] != "data" || (r.Record == "" && r.Labels["severity"] == "") {
			t.Errorf("%s has the labels %v", r.Expr, r.Labels)
		}
	}
}

// TestChartManualDeletes checks that no command of the manual deletes volumes if it is pasted unchanged.
func TestChartManualDeletes(t *testing.T) {
	for _, line := range regexp.MustCompile(`kubectl delete pvc.*`).FindAllString(manual(), -1) {
		if !regexp.MustCompile(`^kubectl delete pvc([ /]data-RELEASE-\d)+( pod/RELEASE-\d)?$`).MatchString(line) {
			t.Errorf("this may delete the volumes of another release: %s", line)
		}
	}
}

// TestChartPacesRollouts: versions of Kubernetes differ in what minReadySeconds does, so it only replaces a hook that
// cannot wait for DNS caches.
func TestChartPacesRollouts(t *testing.T) {
	k := newTools(t)
	for values, want := range map[string]int{
		"stopWaitSeconds=null": 0, "stopWaitSeconds=30": 0,
		"stopWaitSeconds=29": 30, "stopWaitSeconds=0": 30,
	} {
		if got := k.render("--set=" + values)["StatefulSet chronik"].Spec.MinReady; got != want {
			t.Errorf("with %s, minReadySeconds is %d, want %d", values, got, want)
		}
	}
}

// TestChartKeepsTheFilesOfAPod: the hook of a node waits if its file is gone, or does not fit its environment. So new
// values must not reach a running pod, as they would through a ConfigMap.
func TestChartKeepsTheFilesOfAPod(t *testing.T) {
	k := newTools(t)
	flags := append(k.examples("outside"), "--set=tls.secret=a,outside.withoutLogins=true")
	pod := k.render(flags...)["StatefulSet chronik"].Spec.Template

	files := map[string]string{}
	for _, source := range pod.Spec.Volumes[0].Projected.Sources {
		if source.ConfigMap != nil {
			t.Errorf("the pods read the ConfigMap %v", source.ConfigMap)
		}
		for _, item := range source.DownwardAPI.Items {
			key := strings.TrimSuffix(strings.TrimPrefix(item.FieldRef.FieldPath, "metadata.annotations['"), "']")
			files[item.Path] = pod.Metadata.Annotations[key]
		}
	}
	if len(files) != 4 || !strings.HasSuffix(files["node-2.toml"], ":31092\"\n") ||
		!strings.HasPrefix(files["client.properties"], "security.protocol=SSL\n") {
		t.Errorf("the pods have the files %q", files)
	}
}

// TestChartSteps checks what the tests with three pods on one machine do not reach.
func TestChartSteps(t *testing.T) {
	k := newTools(t)
	spec := func(values string) podSpec {
		return k.render("--set=" + values)["StatefulSet chronik"].Spec.Template.Spec
	}

	pod := spec("replicas=5,updateStrategy=OnDelete,recover.node=4,recover.cluster=a")
	peers := func(c container) string { return strings.Join(c.environment(t, 1, "10.244.0.1"), " ") }
	if asked := peers(pod.InitContainers[0]); !strings.Contains(asked, "5@") {
		t.Errorf("the recovery does not ask each node: %s", asked)
	}
	if founders := peers(pod.Containers[0]); !strings.Contains(founders, "4@") {
		t.Errorf("the empty nodes would found a cluster without the survivor: %s", founders)
	}

	staging := spec("updateStrategy=OnDelete,recover.node=1,recover.cluster=a,recover.staging=true")
	if args := staging.InitContainers[0].Args; !slices.Contains(args, "--staging") {
		t.Errorf("the step for a staging cluster has %v", args)
	}

	for step, values := range map[string]string{
		"recover": "updateStrategy=OnDelete,recover.node=1,recover.cluster=a",
		"restore": "restore.from=s3://backups,restore.cluster=a",
	} {
		for _, accepts := range []bool{false, true} {
			args := spec(fmt.Sprintf("%s,%s.acceptLoss=%v", values, step, accepts)).InitContainers[0].Args
			if slices.Contains(args, "--accept-loss") != accepts {
				t.Errorf("with %s.acceptLoss=%v, the step has %v", step, accepts, args)
			}
		}
	}

	// With --reuse-values, the values of an earlier chart have no steps.
	if steps := spec("stoppedNodes=null,recover=null").InitContainers; len(steps) > 0 {
		t.Errorf("the pods have the steps %v", steps)
	}

	for values, want := range map[string]string{
		"oneNodePerMachine=true": "1", "oneNodePerMachine=false": "250m", "oneNodePerMachine=false,cpu=2": "2",
	} {
		if got := spec(values).Containers[0].Resources.Requests.CPU; got != want {
			t.Errorf("with %s, a node requests %s CPUs, want %s", values, got, want)
		}
	}
}

func TestChartExamples(t *testing.T) {
	k := newTools(t)
	all := k.examples()
	k.run("helm", "lint", "--strict", chart)
	k.run("helm", append([]string{"lint", "--strict", chart, "--kube-version=1.35.0"}, all...)...)
	if objects := k.render(all...); len(objects) != 11 {
		t.Errorf("the examples of the manual make %d objects", len(objects))
	}
	numbers := k.file("numbers.yaml", "settings: {topic: {retention_bytes: 5000000000}, kafka.mechanisms: [A, B]}")
	c := k.render("--values=" + numbers)["StatefulSet chronik"].Spec.Template.Spec.Containers[0]
	if got := fmt.Sprint(c.Args); got != "[start --set=kafka.mechanisms=A,B --set=topic.retention_bytes=5000000000]" {
		t.Errorf("the arguments are %s", got)
	}
	k.render("--set=global.storageClass=a,storage.class=b,global.imageRegistry=a.b,image.repository=c.d/chronik")
	restoring := k.render("--set=restore.cluster=a,restore.from=s3://a,restore.newest=true")["StatefulSet chronik"]
	if args := restoring.Spec.Template.Spec.InitContainers[0].Args; !slices.Contains(args, "--newest") {
		t.Errorf("the arguments of the restore are %s", args)
	}
	monitor := k.render("--set=monitoring.serviceMonitor=true,monitoring.partitions=false")["ServiceMonitor chronik"]
	if got := fmt.Sprint(monitor.Spec.Endpoints[0].Params); got != "map[partitions:[false]]" {
		t.Errorf("without the metrics of partitions, Prometheus asks with %s", got)
	}
	for value, want := range map[string]string{"null": "--wait=180s]", "600": "--wait=600s]", "0": "[]"} {
		pod := k.render("--set=stopWaitSeconds=" + value)["StatefulSet chronik"].Spec.Template.Spec
		if got := fmt.Sprint(pod.Containers[0].Lifecycle.PreStop.Exec.Command); !strings.HasSuffix(got, want) {
			t.Errorf("with stopWaitSeconds=%s, the command before a stop is %s", value, got)
		}
	}
	if c.ImagePullPolicy != "Never" {
		t.Errorf("by default the pods pull %s, which is not our image", c.Image)
	}
}

// TestChartOnOpenShift checks that the pods can leave their ids to the platform, and still do not run as root.
func TestChartOnOpenShift(t *testing.T) {
	k := newTools(t)
	fixed := regexp.MustCompile(`\b(runAsUser|runAsGroup|fsGroup):`)
	for value, want := range map[string]int{"null": 3, "false": 3, "true": 0} {
		out := k.run("helm", slices.Concat(template, k.examples(), []string{"--set=platformAssignsUser=" + value})...)
		if got := fixed.FindAllString(out, -1); len(got) != want || !strings.Contains(out, "runAsNonRoot: true") {
			t.Errorf("with platformAssignsUser=%s, the pods have %v, or may run as root", value, got)
		}
	}
}

func TestChartRefuses(t *testing.T) {
	k := newTools(t)
	const one = "replicas=1,outside.addresses[0].host=a,outside.addresses[0].port=1"
	const secure = "tls.secret=a,logins.secret=b"
	for _, values := range []string{
		"replica=5",
		"tls.secretName=a",
		"zones.enabled=yes",
		"memory=2GB",
		"image.repository=example.com/chronik:1",
		"objectStore.url=gs://a",
		"restore.cluster=a,restore.from=s3://a,restore.at=1h",
		"tls=null",
		"replicas=2",
		"removedNodes={3}",
		"zones.enabled=true",
		"tls.secret=a,tls.issuer.name=b",
		"logins.secret=a",
		"tls.keepPlaintext=true",
		one,
		one + ",tls.secret=a",
		one + ",replicas=3," + secure,
		secure + ",outside.withoutLogins=true",
		"outside.sourceRanges={10.0.0.0/8}",
		"restore.from=s3://a",
		"restore.cluster=a",
		"recover.node=3",
		"recover.cluster=a",
		"recover.node=3,recover.cluster=a",
		"recover.node=4,recover.cluster=a,updateStrategy=OnDelete",
		"recover.node=3,recover.cluster=a,restore.cluster=a,restore.from=s3://a",
		"stoppedNodes={2}",
		"stoppedNodes={2,4},updateStrategy=OnDelete",
		"image.tag=0.9.1",
		"objectStore.secret=a",
		"objectStore.url=file:///data/backups",
		secure + ",monitoring.serviceMonitor=true",
		"monitoring.alerts=true",
		"memory=4G",
		"memory=64Mi",
		"replicaCount=5",
		"persistence.size=1Gi",
		"resources.limits.memory=1Gi",
		"global.storageClass=fast",
		"global.defaultStorageClass=fast",
		"global.imageRegistry=example.com",
		"global.imageRegistry=a.b,image.repository=a/chronik",
		"settings.topic.autocreate=false",
		"settings.auto.create.topics.enable=false",
		"settings.kafka.listeners=a",
		"env[0].name=CHRONIK_KAFKA_SECURITY",
		"serviceAccount.name=a,serviceAccount.annotations.b=c",
	} {
		k.refused("template", "chronik", chart, "--kube-version=1.33.0", "--set="+values)
	}
	twice := k.file("twice.yaml", "outside: {addresses: [{host: a, port: 1}, {host: b, port: 2}, {host: c, port: 1}]}")
	k.refused("template", "chronik", chart, "--set="+secure, "--values="+twice)

	// Without quotes, YAML reads this tag as the number 0.1.
	k.refused("template", "chronik", chart, "--values="+k.file("number.yaml", "image: {tag: 0.10}"))
}
