//go:build integration

package deploy

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
)

// upgradeLastRelease is a part of TestKubelet. A secured cluster from the last release's chart gets this chart, with the
// same values, while an application writes.
func upgradeLastRelease(r *helmRelease) {
	r.useTLS()
	r.paste("Authentication", 1)
	r.addExamples("logins")
	r.set("{schemaRegistry: {enabled: true}, settings: {topic.retention: 90d}}")
	r.sh("helm install chronik " + os.Getenv("CHRONIK_TEST_LAST_RELEASE") + "/deploy/helm/chronik -f values.yaml")
	r.settle()
	r.write()
	r.chronik("acl mode on")
	password := strings.TrimSpace(r.chronik("user create shop --print password"))
	r.chronik("acl create --user shop --produce orders")
	cluster, release := r.clusterIn(r.chronik("status")), r.chronik("version")

	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(testkit.Must(os.ReadFile(r.ca.File)))
	r.whileProducing(r.upgrade, kgo.DialTLSConfig(trust),
		kgo.SASL(scram.Auth{User: "shop", Pass: password}.AsSha512Mechanism()))

	if r.chronik("version") == release || r.clusterIn(r.chronik("status")) != cluster {
		r.t.Errorf("node 1 has not left %s, or is not in the cluster %s", release, cluster)
	}
	r.awaitText("kubectl exec chronik-1 -- /chronik cluster upgrade status --json | tr -d ' '",
		fmt.Sprintf(`"cluster_version":%d`, feature.Latest))
	r.awaitText("kubectl exec chronik-1 -- /chronik cluster settings", "topic.retention")
	r.chronik("security check")
	if jobs := r.sh("kubectl get jobs -o name"); jobs != "" {
		r.t.Errorf("the upgrade has a job that could found a cluster: %s", jobs)
	}
}

// wrongAddress is a part of TestKubelet. An upgrade gives all nodes an address that leads clients to their own machine.
func wrongAddress(r *helmRelease) {
	advertise := func(host string) {
		r.set(strings.ReplaceAll(`outside: {withoutLogins: true, addresses:
  [{host: HOST, port: 31191}, {host: HOST, port: 31192}, {host: HOST, port: 31193}]}`, "HOST", host))
	}
	advertise(machineIP)
	r.sh(helmUpgrade + "--install --wait")
	r.write()
	others := func() string { return r.field("pod/chronik-1 pod/chronik-2", ".items[*].metadata.uid") }
	before := others()

	advertise("127.0.0.1")
	r.sh(helmUpgrade)
	r.awaitText("kubectl logs chronik-3", "this node is not ready for a rolling restart")
	time.Sleep(time.Minute) // twice the time after which the rollout leaves a ready pod
	if others() != before || r.field("pod/chronik-2", ".metadata.deletionTimestamp") != "" {
		r.t.Error("the rollout has gone on")
	}
	r.write()

	advertise(machineIP)
	r.sh(helmUpgrade + "; kubectl delete pod chronik-3 --ignore-not-found")
	r.settle()
	r.wantRecords()
}
