//go:build integration

package deploy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
)

// TestKubelet runs the chart and the sh blocks of its manual in a real Kubernetes. The parts mostly wait.
func TestKubelet(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_KUBECONFIG") == "" {
		t.Skip("needs a Kubernetes of its own: run 'make compat WHAT=kubelet'")
	}
	parts := map[string]func(*helmRelease){
		"routine": routine, "repairs": repairs, "recovery": recovery, "restore": restoreAll, "security": security,
		"upgrade": upgradeLastRelease, "rollout": wrongAddress,
	}
	blocks := readBlocks()
	var passed atomic.Int32
	t.Cleanup(func() {
		// These need a registry, or three machines.
		want := []string{"Install 1", "Install without Helm 1", "Install without Helm 2"}
		if left := blocks.left(); int(passed.Load()) == len(parts) && !slices.Equal(left, want) {
			t.Errorf("no test runs the blocks %q, want only %q", left, want)
		}
	})

	for name, part := range parts {
		t.Run(name, func(t *testing.T) {
			r := newHelmRelease(t, blocks)
			if name != "routine" { // which has the chart's own request
				r.set("cpu: 50m")
			}
			part(r)
			passed.Add(1)
		})
	}
}

// routine restarts, grows and shrinks the cluster for one machine, and replaces a volume.
func routine(r *helmRelease) {
	r.addExamples("image", "oneNodePerMachine")
	r.paste("Install", 2)
	r.write()
	r.chronik("schema list")
	rollingRestart(r)

	r.set("replicas: 4")
	r.upgrade()
	r.paste("Scale out", 1)
	r.sh("kubectl delete pod chronik-4") // the peers know this node by its IP address
	r.settle()
	wantQuickStart(r, 4)
	r.refusesUpgrade("replicas=3")
	r.refusesUpgrade("replicas=3,removedNodes={4}")
	r.paste("Scale in", 1)
	r.set("replicas: 3")
	r.wantRecords()

	r.paste("Resize or replace a volume", 1)
	r.settle()
	r.wantRecords()

	// All volumes are lost. The pods wait, until the operator gives the old cluster up.
	r.sh("kubectl delete pvc --all --wait=false; kubectl delete pod -l app.kubernetes.io/name=chronik --grace-period=1")
	r.awaitText("kubectl logs chronik-1", "chronik cluster init")
	r.wantText(r.paste("Found the cluster yourself", 1), "founded cluster")
}

// rollingRestart restarts the pods beside a producer. Each gets a new IP address, while DNS caches have the old one.
func rollingRestart(r *helmRelease) {
	r.whileProducing(func() {
		r.paste("Rolling upgrade and restart", 1)
		r.settle()
	})
	for id := 3; id >= 1; id-- {
		wantQuickStart(r, id)
	}
}

// whileProducing runs the steps beside a producer, which must get no error and lose no record.
func (r *helmRelease) whileProducing(steps func(), opts ...kgo.Opt) {
	t := r.t
	client := testkit.Must(kgo.NewClient(append(opts, kgo.SeedBrokers("chronik."+r.namespace+".svc:9092"),
		kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))...))
	defer client.Close()
	writing, stop := context.WithCancel(t.Context())
	defer stop()
	var longest time.Duration
	ended := make(chan error, 1)
	go func() {
		var err error
		for ; err == nil && writing.Err() == nil; time.Sleep(200 * time.Millisecond) {
			began := time.Now()
			r.records++
			err = client.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(r.records))).FirstErr()
			longest = max(longest, time.Since(began))
		}
		ended <- err
	}()

	steps()
	stop()
	testkit.NoErr(t, <-ended)
	t.Logf("the producer has waited for at most %v", longest)
	r.wantRecords()
}

// wantQuickStart checks that a restarted pod has not waited for a DNS cache.
func wantQuickStart(r *helmRelease, id int) {
	pod := fmt.Sprint("pod/chronik-", id)
	at := func(path string) time.Time { return testkit.Must(time.Parse(time.RFC3339, r.field(pod, path))) }
	took := at(`.status.conditions[?(@.type=="Ready")].lastTransitionTime`).Sub(at("..state.running.startedAt"))
	r.t.Logf("%s is ready after %v", pod, took)
	if log := r.sh("kubectl logs " + pod); took > 12*time.Second || strings.Contains(log, "level=ERROR") {
		r.t.Errorf("%s is slow, or logs an error:\n%s", pod, log)
	}
}

// repairs stops a node, and moves its files to another volume. Then it changes pods that are down.
func repairs(r *helmRelease) {
	r.useTLS()
	r.paste("Install", 2)
	r.write()
	r.chronik("cert describe /etc/chronik/tls.crt")

	others := func() string { return r.field("pod/chronik-1 pod/chronik-3", ".items[*].metadata.uid") }
	before := others()
	r.paste("Stop a node", 1)
	offsets := r.paste("Stop a node", 2)
	r.wantText(offsets, "orders-5")
	r.refusesUpgrade("memory=600Mi")
	moveToAnotherVolume(r)
	if again := r.paste("Stop a node", 2); again != offsets {
		r.t.Errorf("the new volume has\n%s\nand the old one had\n%s", again, offsets)
	}
	if others() != before {
		r.t.Error("another pod has restarted")
	}

	// A second pod does not stop, although it finds no node by its name. The next upgrade brings the names back.
	r.sh("kubectl delete service chronik-nodes")
	r.awaitText("getent hosts chronik-3.chronik-nodes."+r.namespace+".svc || echo gone", "gone")
	r.sh("kubectl delete pod chronik-3 --wait=false")
	r.awaitText("kubectl logs chronik-3", "the stop of this node waits")
	r.paste("Stop a node", 3)
	r.settle()
	r.wantRecords()

	r.sh(helmUpgrade + "--set updateStrategy=OnDelete --set 'stoppedNodes={1}'; kubectl delete pod chronik-1")
	r.set("memory: 600Mi")
	r.paste("Change a pod that is down", 1)
	r.wantText(r.field("pod/chronik-1", "..limits.memory"), "600Mi")
	r.settle()

	// A wrong value stops only the first pod of a rollout.
	r.sh(helmUpgrade + "--set 'settings.topic.retention=3 days'")
	r.awaitText("kubectl logs chronik-3", "chronik: error")
	r.write()
	r.upgrade()
	r.wantRecords()
}

func moveToAnotherVolume(r *helmRelease) {
	r.paste("Copy a data directory", 1)
	r.paste("Copy a data directory", 2)
	r.wantText(r.sh("chronik cluster recover --data-dir copy"), "is now node 2 of the new cluster")

	old := r.field("pvc/data-chronik-2", ".spec.volumeName")
	r.paste("Set a volume aside", 1)
	r.awaitText("kubectl get pv "+old, "Released")
	r.awaitText("kubectl logs chronik-2 -c stopped", "node 2 stays stopped")

	r.paste("Copy a data directory", 1)
	r.paste("Copy a data directory", 3)
}

// recovery loses two of three volumes of a cluster with TLS and authentication.
func recovery(r *helmRelease) {
	const section = "Recover from one volume"
	r.useTLS()
	r.paste("Authentication", 1)
	r.addExamples("logins")
	r.paste("Install", 2)
	r.write()
	for _, other := range []string{"1", "2"} { // so node 3 has each record
		r.chronik("cluster may-stop --destroy --wait 1m " + other)
	}
	r.sh("kubectl delete pvc/data-chronik-1 pvc/data-chronik-2 pod/chronik-1 pod/chronik-2 --grace-period=1")

	r.awaitText(r.block(section, 1), "node 1: another disk")
	lost := r.clusterIn(r.paste(section, 2))
	r.fill = append(r.fill, "CLUSTER", lost)
	r.wantText(r.paste(section, 3), "is now node 3 of the new cluster")
	r.wantRecords()
	r.write()

	// The value is still there.
	r.sh("kubectl delete pod chronik-3")
	r.awaitText("kubectl logs chronik-3 -c recover", "nothing is recovered: /data belongs to cluster")
	r.wantRecords()

	r.paste(section, 4)
	r.settle()
	r.wantRecords()
}

// restoreAll restores a cluster with TLS from its backup, and then leaves the value in place.
func restoreAll(r *helmRelease) {
	const section = "Restore into empty volumes"
	objects := buckettest.NewMem()
	store := &httptest.Server{
		Listener: testkit.Must(net.Listen("tcp", machineIP+":0")),
		Config:   &http.Server{Handler: buckettest.S3{Objects: objects}},
	}
	store.Start()
	defer store.Close()
	r.fill = append(r.fill, "s3://backups/chronik?region=eu-west-1", "s3://store?endpoint="+store.URL)

	r.useTLS()
	r.paste("Backups", 1)
	r.addExamples("objectStore", "volumes")
	r.paste("Install", 2)
	r.write()
	r.chronik("backup now")
	r.paste("Restore drills", 1)

	lost := r.clusterIn(r.chronik("status"))
	r.wantText(r.paste(section, 1), lost)
	began := time.Now()
	r.paste(section, 2)
	if took := time.Since(began); took > 2*time.Minute {
		r.t.Errorf("the pods have waited for each other: they stop after %v", took)
	}
	r.set(fmt.Sprintf("restore: {cluster: %q}", lost))
	steps := regexp.MustCompile(`(?m)^(next|then|last): .*`).FindAllString(r.paste(section, 3), -1)
	testkit.Golden(r.t, "the steps after the restore", strings.Join(steps, "\n"))
	r.wantRecords()
	r.chronik("cluster resume-retention")

	// Node 1 loses its volume, and joins the others.
	r.write()
	r.chronik("cluster may-stop 1 --destroy --wait 1m")
	r.sh("kubectl delete pvc/data-chronik-1 pod/chronik-1")
	r.settle()
	r.wantRecords()

	// All volumes are lost again. The value names the first cluster, whose backup lacks the newer records.
	r.chronik("backup now")
	r.paste("Uninstalling", 1)
	r.paste(section, 2)
	r.sh(helmUpgrade + "--install")
	r.awaitText("kubectl logs chronik-1 -c restore", "was restored before")
	r.sh(helmUpgrade + "--set restore.again=true,updateStrategy=OnDelete; kubectl delete pod chronik-1")
	r.awaitText("kubectl logs chronik-1 -c restore", "is now node 1 of the new cluster")
}

// security grows a single node with a rack to a cluster, and secures that while it runs.
func security(r *helmRelease) {
	r.set("{replicas: 1, zones: {enabled: true, atLeast: 1}, schemaRegistry: {enabled: true}}")
	r.paste("Install", 2)
	r.wantText(r.chronik("status -o wide"), "zone-a")
	r.write()
	r.set("replicas: 3")
	r.upgrade()
	r.awaitText("kubectl exec chronik-1 -- /chronik cluster may-stop 1 --destroy", "may be destroyed")
	r.wantRecords()

	r.paste("Authentication", 1)
	r.addExamples("logins", "outside")
	r.useTLS()
	r.set("tls: {secret: chronik-tls, keepPlaintext: true}")
	r.upgrade()
	r.sh("chronik topic list --bootstrap chronik." + r.namespace + ".svc:9092")
	r.set("tls: {secret: chronik-tls}")
	r.upgrade()
	r.paste("Authentication", 2)
	r.chronik("schema list")

	connectFromOutside(r)
	r.wantRecords()
	scrape(r)
}

// connectFromOutside writes through the node ports, and tries the same without credentials.
func connectFromOutside(r *helmRelease) {
	bootstrap := " --bootstrap " + machineIP + ":31091 --client "
	r.sh(`kubectl get secret chronik-admin -o 'jsonpath={.data.client\.properties}' | base64 -d |
		sed "s|/etc/chronik|$PWD|" >admin.properties`)
	for partition := range 6 {
		r.records++
		produce := fmt.Sprintf("echo %d | chronik produce orders --partition %d", r.records, partition)
		r.sh(produce + bootstrap + "admin.properties")
	}

	for _, protocol := range []string{"PLAINTEXT", "SSL\nssl.ca.location=" + r.ca.File} {
		properties := "security.protocol=" + protocol
		if _, err := r.try("chronik topic list" + bootstrap + r.file("other.properties", properties)); err == nil {
			r.t.Errorf("a client from outside gets in with %q", properties)
		}
	}
}

// scrape asks a node as the ServiceMonitor tells Prometheus to, before and after a renewal of the certificate.
func scrape(r *helmRelease) {
	t := r.t
	flags := append(r.examples("monitoring"), "--namespace="+r.namespace, "--values="+filepath.Join(r.home, "values.yaml"))
	endpoint := r.render(flags...)["ServiceMonitor chronik"].Spec.Endpoints[0]
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: endpoint.TLSConfig.ServerName}
	trust.RootCAs.AppendCertsFromPEM(testkit.Must(os.ReadFile(r.ca.File)))
	client := http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
	user := r.sh("kubectl get secret chronik-admin -o 'jsonpath={.data.first-user}' | base64 -d") + "@"
	host := r.field("pod/chronik-1", ".status.podIP")
	get := func(user, target string) (status int, serial string) {
		answer, err := client.Get(endpoint.Scheme + "://" + user + host + target)
		testkit.NoErr(t, err)
		_ = answer.Body.Close()
		return answer.StatusCode, answer.TLS.PeerCertificates[0].SerialNumber.String()
	}

	for _, target := range []string{":9292/metrics", ":8081/subjects"} {
		with, _ := get(user, target)
		if without, _ := get("", target); with != http.StatusOK || without == http.StatusOK {
			t.Errorf("%s: %d with credentials, and %d without", target, with, without)
		}
	}

	// The kubelet replaces the files at once if the pod changes, and otherwise after a minute or two.
	renewed := r.useTLS()
	r.sh("kubectl annotate pod chronik-1 renewed=true")
	until(t, func() error {
		if _, serial := get("", ":9292/healthz"); serial != renewed {
			return fmt.Errorf("node 1 has the certificate %s, want %s", serial, renewed)
		}
		return nil
	})
}
