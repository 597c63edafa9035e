//go:build long

package production

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"
	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/manual"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestGuides follows all guides in their order, while an application writes. The hosts begin with the last release, so
// that the upgrade is a real one. They also begin with this build, which the other guides describe. One run
// decommissions the added node, as printed, and the other one of the first nodes.
func TestGuides(t *testing.T) {
	t.Run("LastRelease", func(t *testing.T) { followGuides(t, harness.BinaryOf(t, harness.LastRelease), 4) })
	t.Run("ThisBuild", func(t *testing.T) { followGuides(t, harness.Binary(t), 1) })
}

// followWithout follows a section. While the hosts run the last release, it leaves out the block with a command
// that this release lacks.
func (o *operator) followWithout(heading, command string) {
	o.t.Helper()
	for _, b := range o.section(heading) {
		b.Used = true
		if o.exe == harness.Binary(o.t) || !strings.Contains(b.Text, command) {
			o.run(b)
		}
	}
}

func followGuides(t *testing.T, exe string, retired int) {
	t.Parallel()
	harness.Slot(t)
	o := newOperator(t)
	o.exe = exe

	o.open("production.md")
	o.follow("1. Create a certificate authority")
	o.download(exe)
	o.follow("2. Install the package", "3. Configure the nodes")
	o.followWithout("4. Start the cluster", "cluster init")
	o.createSuperuser()
	o.losePassword()
	o.tryWrongInput()
	o.follow("6. Connect an application")
	app := startApplication(o)
	o.follow("7. Monitor the cluster", "8. Run a restore drill")
	o.checkPrometheus()
	o.checkSecrets()

	o.open("security.md")
	o.manageAccess()
	app.goesOn()

	o.open("maintenance.md")
	removeNode := func() { o.removeNode(retired) }
	for _, task := range []func(){o.restart, o.addNode, o.replaceNode, removeNode, o.manageTopics} {
		task()
		app.goesOn()
	}

	o.open("upgrades.md")
	o.upgrade(exe, app)
	o.close()

	app.check()
	o.checkPrometheus()
	o.must("chronik security check\nchronik verify\nchronik backup now\nchronik backup drill")
}

// createSuperuser follows its section. The last release has one more step there, which turns the ACLs on.
func (o *operator) createSuperuser() {
	for _, b := range o.section("5. Create the superuser") {
		b.Used = true
		if o.exe != harness.Binary(o.t) && strings.Contains(b.Text, "security check") {
			o.must("chronik health --wait 1m\nchronik acl mode on")
		}
		o.run(b)
	}
}

// losePassword gets a new password for the superuser, as the guide says.
func (o *operator) losePassword() {
	create := o.page.Section(o.t, "5. Create the superuser")[0].Text
	o.must("rm admin.properties")
	o.must(strings.Replace(create, "user create admin --superuser", "user password admin", 1))
}

// mustFail types commands that have to fail into a shell that, like the reader's, goes on after a failure.
func (o *operator) mustFail(commands string) string {
	o.t.Helper()
	out, err := o.try("set +e +o pipefail; unset -f break\n" + commands)
	if err == nil {
		o.t.Fatalf("this has succeeded:\n%s\n%s", commands, out)
	}
	return out
}

// tryWrongInput creates the superuser twice, which gives one error, and writes a wrong setting, which reaches no host.
func (o *operator) tryWrongInput() {
	out := o.mustFail(o.page.Section(o.t, "5. Create the superuser")[0].Text)
	if strings.Count(out, "error:") != 1 {
		o.t.Errorf("want one error:\n%s", out)
	}

	o.must("echo 'unknown = 1' >>template.toml")
	o.mustFail("sh configure.sh 2")
	o.must("sed -i /^unknown/d template.toml")
	if bytes.Contains(testkit.Must(os.ReadFile(o.hosts[2].path("etc/chronik/chronik.toml"))), []byte("unknown")) {
		o.t.Error("the host has the wrong setting")
	}
}

// checkPrometheus scrapes the nodes as the guide's configuration says.
func (o *operator) checkPrometheus() {
	t := o.t
	read := func(name string) []byte { return testkit.Must(os.ReadFile(o.path(name))) }
	var config struct {
		Rules []string `yaml:"rule_files"`
		Jobs  []struct {
			Scheme string
			TLS    map[string]string            `yaml:"tls_config"`
			Auth   map[string]string            `yaml:"basic_auth"`
			Static []struct{ Targets []string } `yaml:"static_configs"`
		} `yaml:"scrape_configs"`
	}
	testkit.NoErr(t, yaml.Unmarshal(read("prometheus.yml"), &config))
	job := config.Jobs[0]
	if !bytes.Contains(read(config.Rules[0]), []byte("ChronikNodeDown")) || len(job.Static[0].Targets) != 3 {
		t.Errorf("rules or targets are missing: %+v", config)
	}

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(read(job.TLS["ca_file"]))
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	defer client.CloseIdleConnections()
	for _, target := range job.Static[0].Targets {
		r := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodGet, job.Scheme+"://"+target+"/metrics", nil))
		r.SetBasicAuth(job.Auth["username"], strings.TrimSpace(string(read(job.Auth["password_file"]))))
		response, err := client.Do(r)
		testkit.NoErr(t, err)
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if err != nil || !bytes.Contains(body, []byte("\nchronik_broker_disk_free_bytes")) {
			t.Errorf("%s answers %s (%v): %.300s", target, response.Status, err, body)
		}
	}

	if _, err := exec.LookPath("promtool"); err == nil { // 'make verify' has it
		o.must("promtool check config prometheus.yml")
	}
}

// checkSecrets looks for passwords and keys that other users can read, or that are on the wrong machine.
func (o *operator) checkSecrets() {
	for _, path := range []string{
		o.path("."), o.path("admin.properties"), o.path("billing.properties"), o.path("prometheus.password"),
		o.hosts[1].path("etc/chronik/environment"), o.hosts[1].path("etc/chronik/tls/node.key"),
	} {
		if mode := testkit.Must(os.Stat(path)).Mode(); mode&0o077 != 0 {
			o.t.Errorf("%s has the mode %v", path, mode)
		}
	}
	if out := o.must(`find "$HOSTS" -name ca.key -o -name '*.properties' 2>&- || true`); out != "" {
		o.t.Errorf("the hosts have %s", out)
	}
}

func (o *operator) manageAccess() {
	if _, err := o.try("chronik consume orders --group reports --max 1 --client billing.properties"); err == nil {
		o.t.Error("the application may use any group")
	}
	o.follow("Connect an application", "Users and ACLs", "Rotate certificates")

	// This cluster accepts no tokens. So it cannot enforce an ACL that denies a group, and the check would say so.
	o.must("chronik acl delete --principal Group:contractors --consume shop-cards --deny")

	// The node must use the new certificate, and do without the old one.
	o.until(`serial=$(chronik cert describe node-1/tls/node.crt --json | grep -o '"serial": *"[^"]*"' | cut -d '"' -f 4)
chronik cert describe --json | grep -F "${serial:?}"`)
	o.must("chronik cert revoke node-1/tls.old/node.crt\nchronik health --wait 1m")

	// These sections have clusters of their own, in test/suites/secure.
	for _, heading := range []string{"Secure a running cluster", "Try it on one machine", "mTLS with ACLs"} {
		for _, b := range o.page.Section(o.t, heading) {
			b.Used = true
		}
	}
}

// restarts fails the test unless f starts each of the three nodes again.
func (o *operator) restarts(f func()) {
	o.t.Helper()
	before := map[int]int{}
	for _, id := range o.nodes {
		before[id] = o.hosts[id].pid()
	}
	f()
	for id, pid := range before {
		if now := o.hosts[id].pid(); now == pid || now == 0 {
			o.t.Fatalf("node %d was not restarted", id)
		}
	}
}

// restart rolls out a new setting, and with it the repair of one about which 'chronik health' complains.
func (o *operator) restart() {
	o.restartWithWrongAddress()

	o.must(`ssh node-3 sudo sed -i "'/^url =/s,?,/wrong?,'" /etc/chronik/chronik.toml
ssh node-3 sudo systemctl restart chronik
ssh node-3 sudo chronik ready --wait 1m --data-dir /var/lib/chronik`)
	o.until(`chronik health --json >health.json && exit 1; grep '"object_store"' health.json`)

	o.must(`sed -i 's/^\[node\]/&\nrack = "eu-1a"/' template.toml`)
	o.restarts(func() { o.followWithout("Rolling restart", "cluster settings") })
	o.follow("Check before you stop a node", "Maintenance mode")
}

// restartWithWrongAddress checks that the loop ends after the first node, and that it can repair that one.
func (o *operator) restartWithWrongAddress() {
	blocks := o.page.Section(o.t, "Rolling restart")
	configure, restart := blocks[0].Text, blocks[1].Text
	o.must("sed -i '/^advertised/s/:9092/:9093/' template.toml\n" + configure)
	second := o.hosts[2].pid()
	out := o.mustFail(strings.ReplaceAll(restart, "10m", "30s"))
	if !strings.Contains(out, "node 1 runs, but Kafka clients here do not reach it") || o.hosts[2].pid() != second {
		o.t.Fatalf("the loop has not ended at the wrong address:\n%s", out)
	}
	o.must("sed -i s/:9093/:9092/ template.toml\n" + configure + restart)
}

// replicasOn returns how many of the application's replicas a node has.
func (o *operator) replicasOn(node int32) (n int) {
	cl := kadm.NewClient(o.client("admin.properties"))
	defer cl.Close()
	for _, p := range testkit.Must(cl.ListTopics(o.t.Context(), topic))[topic].Partitions {
		if slices.Contains(p.Replicas, node) {
			n++
		}
	}
	return n
}

func (o *operator) addNode() {
	o.follow("Add a node", "Rebalance partitions")
	if o.replicasOn(4) == 0 {
		o.t.Error("the new node has no replicas")
	}

	// Here the node listens on one address. On a real host, it would not be found without the advertised ones.
	config := string(testkit.Must(os.ReadFile(o.hosts[4].path("etc/chronik/chronik.toml"))))
	if strings.Count(config, `advertised = "`+o.subnet+"4:") != 2 {
		o.t.Errorf("the new node lacks an advertised address:\n%s", config)
	}
}

// replaceNode replaces a working disk, and then a machine that has died.
func (o *operator) replaceNode() {
	steps := o.section("Replace a node")
	check, disable, newMachine, start := steps[0], steps[1], steps[2], steps[3]
	o.run(check, disable)
	o.hosts[3].newDisk()
	o.run(start)

	o.hosts[3].newMachine()
	o.run(check, newMachine)
	o.run(steps[3:]...)
}

func (o *operator) removeNode(id int) {
	o.follow("Drain a node")
	if n := o.replicasOn(4); n > 0 {
		o.t.Errorf("the drained node has %d replicas", n)
	}
	o.must("chronik cluster drain 4 --cancel\nchronik cluster rebalance")

	forNode := strings.NewReplacer("4", fmt.Sprint(id)).Replace
	steps := o.section("Decommission a node")
	for _, b := range steps {
		b.Text = forNode(b.Text)
	}
	last := len(steps) - 1
	o.run(steps[:last]...)

	// The node stays away after a reboot. Even if somebody starts it on an empty disk, it does not get in.
	removed := o.hosts[id]
	o.must(forNode("ssh node-4 sudo systemctl reboot"))
	if removed.pid() != 0 {
		o.t.Error("the removed node has started again")
	}
	removed.newDisk()
	o.must(forNode("ssh node-4 sudo systemctl restart chronik"))
	if _, err := o.try(forNode("ssh node-4 sudo chronik ready --wait 10s --data-dir /var/lib/chronik")); err == nil {
		o.t.Error("the removed node has joined again")
	}
	o.must(forNode("ssh node-4 sudo systemctl disable --now chronik"))

	o.run(steps[last])
	o.must("chronik health --wait 1m | grep '^healthy: 3 nodes'")
	if id == 1 {
		o.goOnWithoutNode1()
	}
}

// goOnWithoutNode1 does the last step of a decommission. The loops must then skip node 1, and include node 4.
func (o *operator) goOnWithoutNode1() {
	o.nodes = []int{2, 3, 4}
	o.must("sed -i 's/1@/4@/; s/kafka-1.example.com:/kafka-4.example.com:/' template.toml prometheus.yml *.properties")
	o.restarts(func() { o.followWithout("Rolling restart", "cluster settings") })

	o.mustFail("sh configure.sh 1")
	for _, path := range []string{o.path("node-1"), o.hosts[1].path("etc/chronik/environment")} {
		if _, err := os.Stat(path); err == nil {
			o.t.Errorf("the removed node has keys again: %s", path)
		}
	}

	// With a wrong list, or without one, the restart must not look like a success.
	restart := o.page.Section(o.t, "Rolling restart")[1].Text
	o.must("mv nodes nodes.right")
	for _, list := range []string{"", "seq 3 >nodes\n"} {
		if out := o.mustFail(list + restart); strings.Contains(out, "healthy") {
			o.t.Errorf("no node was restarted, but the output is:\n%s", out)
		}
	}
	o.must("mv nodes.right nodes")
}

func (o *operator) manageTopics() {
	o.follow("Rack awareness")
	o.must("chronik topic alter orders --replication-factor 1")
	o.follow("Change the replication factor")
	if n := o.replicasOn(1) + o.replicasOn(2) + o.replicasOn(3) + o.replicasOn(4); n != 9 {
		o.t.Errorf("three partitions have %d replicas", n)
	}
	o.follow("Change topic settings", "Compact a topic", "Check consumer lag", "Reset consumer offsets",
		"Change group settings")

	// Other pages have these sections. Their samples are of other clusters.
	o.leaveTransactionOpen()
	for page, heading := range map[string]string{
		"monitoring.md": "Check cluster health", "runbooks.md": "A transaction hangs",
	} {
		for _, b := range manual.Read(o.t, "operate/"+page).Section(o.t, heading) {
			o.must(b.Text)
		}
	}
}

func (o *operator) leaveTransactionOpen() {
	o.must("chronik topic create paid")
	cl := o.client("admin.properties", kgo.TransactionalID("payments"), kgo.TransactionTimeout(blockLimit))
	defer cl.Close()
	testkit.NoErr(o.t, cl.BeginTransaction())
	testkit.NoErr(o.t, cl.ProduceSync(o.t.Context(), &kgo.Record{Topic: "paid"}).FirstErr())
}

// upgrade goes from the program old to this build, back, and forward for good.
func (o *operator) upgrade(old string, app *application) {
	o.follow("Hold the upgrade")
	if early := o.mustFail("chronik cluster upgrade finalize"); !strings.Contains(early, "--without-upgrade") {
		o.t.Errorf("before the upgrade, finalize says:\n%s", early)
	}
	o.must("mv chronik.deb chronik-old.deb")
	o.download(harness.Binary(o.t))

	install := func(heading, exe string) {
		o.restarts(func() { o.follow(heading) })
		for _, id := range o.nodes {
			o.must(fmt.Sprintf("cmp /proc/%d/exe %s", o.hosts[id].pid(), exe))
		}
		app.goesOn()
	}
	install("Rolling upgrade", harness.Binary(o.t))
	install("Roll back", old)
	install("Rolling upgrade", harness.Binary(o.t))

	if old == harness.Binary(o.t) { // like a patch release, this upgrade has no newer formats
		o.must("chronik cluster upgrade finalize --without-upgrade")
	}
	o.follow("Finalize the upgrade")
	o.must("chronik health --wait 2m")
}
