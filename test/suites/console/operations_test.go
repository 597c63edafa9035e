//go:build long

package console

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

// chooseNamed waits for the enabled button with this name for screen readers, and clicks it.
func (p *page) chooseNamed(label string) {
	p.tb.Helper()
	button := fmt.Sprintf("document.querySelector(%q)", fmt.Sprintf("button[aria-label=%q]:enabled", label))
	p.await(button)
	p.run(button + ".click()")
}

// refusesAction compares the reason why the open dialog offers no action, and closes it.
func (p *page) refusesAction(selector string, data ...string) {
	p.tb.Helper()
	p.says(selector, data...)
	p.await("document.querySelector('dialog button.primary').disabled")
	p.choose("Cancel")
}

// TestSecurityChecks makes the errors with users and ACLs that the commands refuse or point out.
func TestSecurityChecks(t *testing.T) {
	t.Parallel()
	b := start(t)
	m := manager{b.open("about:blank"), harness.Start(t, harness.Options{Secure: true, Nodes: 1})}
	admin := testkit.Must(clientconfig.Read(m.c.ClientFile()))
	m.shell("chronik acl create --user shop --consume '*'")
	m.logIn("https://"+m.c.Node(1).Admin+"/console/#/security", admin.User, admin.Password)
	m.waitFor("Create a user", "Refusals are known since 2")

	m.fill("Name", "Group:ops")
	m.ask("Create")
	m.refusesAction(dialogFailure, "Group:ops")
	m.fill("Name", "shop")
	m.ask("Create")
	m.says(dialogWarning, "Read Topic *")
	m.agree("Create")

	m.checkDenials(admin.User)
	m.changePassword("shop")

	m.await(fmt.Sprintf("!document.querySelector('button[aria-label$=%q]')", " "+admin.User))
	m.chooseNamed("Delete shop")
	m.awaitRows("Changed ACLs", `^User:shop Allow Read Topic \* all names anywhere$`)
	m.prints("chronik user list", "shop")
	m.fill("Type the name to confirm", "shop")
	m.agree("Delete")
	m.await(`!document.querySelector('button[aria-label="Delete shop"]')`)
	testkit.Golden(t, "the ACLs that stay", m.shell("chronik acl list --user shop"))

	// A dry run refuses what the deletion would refuse.
	dryRun := fmt.Sprintf("fetch('/v1/users/%s/delete?dry_run=true', {method: 'POST'}).then(r => r.text())", admin.User)
	testkit.Golden(t, "the last superuser", m.value(dryRun))
	m.shell("chronik user create root --superuser")
	testkit.Golden(t, "the own superuser", m.value(dryRun))
	noProblems(t, b, "401.*/v1/", "400.*/v1/(users|acls)", "409.*/v1/users")
}

// checkDenials adds ACLs that would deny nothing.
func (m manager) checkDenials(superuser string) {
	m.fill("User", "shop")
	m.fill("Topic", "pay*")
	m.tick("Deny")
	if line := m.ask("Add"); strings.Contains(line, "--literal") {
		m.tb.Errorf("nobody has asked for a literal star: %s", line)
	}
	m.refusesAction(dialogFailure, "pay*")

	m.fill("Topic", "pay")
	m.tick("Names are prefixes")
	for _, user := range []string{superuser, "shopp"} {
		m.fill("User", user)
		m.ask("Add")
		m.says(dialogWarning, user)
		m.choose("Cancel")
	}
	m.fill("User", "shop")
	m.ask("Add", "names with this prefix")
	m.agree("Add")
}

// changePassword checks that the dry run keeps the password of a user, and that the password in the dialog works.
func (m manager) changePassword(user string) {
	works := func(password string) bool {
		login := testkit.Must(clientconfig.Read(m.c.ClientFile()))
		login.User, login.Password = user, password
		client := login.HTTP()
		defer client.CloseIdleConnections()
		resp := testkit.Must(client.Get("https://" + user + ":" + password + "@" + m.c.Node(1).Admin + "/v1/login"))
		_ = resp.Body.Close()
		return resp.StatusCode == http.StatusOK
	}
	var old struct{ Password string }
	m.c.MustJSON(&old, "user", "password", user)

	m.chooseNamed("New password for " + user)
	m.says(dialogPreview)
	if !works(old.Password) {
		m.tb.Error("the preview has changed the password")
	}
	m.choose("Set a new password")
	m.succeeds()
	if fresh := m.value("document.querySelector('dialog code').textContent"); !works(fresh) || works(old.Password) {
		m.tb.Error("the password is not the one in the dialog")
	}
	m.choose("Close")
}

// TestBackupsStayCurrent keeps the page open while a topic grows, another is deleted, and the store fails.
func TestBackupsStayCurrent(t *testing.T) {
	t.Parallel()
	b := start(t)
	store := filepath.Join(t.TempDir(), "store")
	testkit.NoErr(t, os.Mkdir(store, 0o700))
	c := harness.Start(t, harness.Options{Nodes: 1, Set: []string{"object_store.url=file://" + store}})
	for _, topic := range []string{"gone", "orders"} {
		c.CreateTopic(topic, 1)
		produce(c, &kgo.Record{Topic: topic})
	}
	c.Must("backup", "now")
	p := b.open("http://" + c.Node(1).Admin + "/console/#/snapshots")
	p.awaitRows("Topics with a backup", "^gone exists 1 1 .* orders exists 1 1 ")

	produce(c, &kgo.Record{Topic: "orders"})
	c.Must("topic", "delete", "gone", "--yes")
	c.Must("backup", "now")
	p.awaitRows("Topics with a backup", "^gone deleted, restorable 1 1 .* orders exists 1 2 ")
	p.waitFor("Restore a deleted topic", "Checkpoint:", "Recovery point:")
	p.inAllLooks("backups")
	p.checkNewestPointIsFirst()

	testkit.NoErr(t, os.Rename(store, store+".away"))
	testkit.NoErr(t, os.WriteFile(store, nil, 0o600))
	p.chooseNamed("Refresh Topics")
	p.textOf("section > p.failure", "topics", "unknown")
	p.await(`!document.querySelector('table[aria-label="Topics with a backup"]')`)

	testkit.NoErr(t, os.Remove(store))
	testkit.NoErr(t, os.Rename(store+".away", store))
	p.awaitRows("Topics with a backup", "^gone deleted")
	noProblems(t, b, "50.*/v1/(backup/topics|snapshots/moments)")
}

// checkNewestPointIsFirst answers in place of the node, which would need hours for two series of recovery points.
func (p *page) checkNewestPointIsFirst() {
	p.run(`{
		const ask = fetch, point = time => ({from: time, to: time, every_seconds: 0, missing_groups: 0});
		const moments = [point('2025-06-15T12:00:00Z'), point('2026-06-15T12:00:00Z')];
		window.fetch = async (url, init) => url.endsWith('/moments') ? Response.json({moments}) : ask(url, init);
	}`)
	p.chooseNamed("Refresh Recovery points")
	p.awaitRows("Recovery points", "^2026-.* 2025-")
}

// TestMoveHasOneFigure watches a slow move, and kills its target.
func TestMoveHasOneFigure(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 4, Set: []string{"snapshot.max_bytes_per_second=20KiB"}})
	c.CreateTopic("history", 1)
	cl := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 10 {
		testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "history", Value: make([]byte, 5e5)}).FirstErr())
	}
	var topic adminapi.TopicDetail
	testkit.NoErr(t, c.Get(1, "/v1/topics/history", &topic))
	from := topic.Partitions[0].Replicas
	target := 1 + 2 + 3 + 4 - int(from[0]+from[1]+from[2])

	p := b.open("http://" + c.Node(int(from[0])).Admin + "/console/#/transfers")
	p.waitFor("Reassignments")
	p.run(fmt.Sprintf("fetch('/v1/cluster/nodes/%d/drain', {method: 'POST'})", from[2]))
	p.waitFor("belong to the reassignments")
	p.awaitRows("Moves", "history-0 .* of 5 MB")
	p.await(`!document.querySelector('table[aria-label=Snapshots]')`)

	c.Kill(target)
	p.goTo("")
	p.waitFor(fmt.Sprintf("Node %d is down", target))
	if text := p.text(); strings.Contains(text, "Replica recovery") {
		t.Errorf("the overview has a transfer to a dead node:\n%s", text)
	}
	noProblems(t, b)
}

// TestDrainAndRebalance drains a node as far as the replication factors allow, and then loses the majority.
func TestDrainAndRebalance(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{})
	c.Must("topic", "create", "three", "--partitions", "1", "--replication-factor", "3")
	c.Must("topic", "create", "two", "--partitions", "1", "--replication-factor", "2")
	p := b.open("http://" + c.Node(1).Admin + "/console/#/topics/two/partitions")
	p.waitFor("witness on node", "Witness:")
	p.goTo("transfers")
	p.waitFor("1 is a witness", "Witness:")
	p.checkManualLinks()

	p.choose("Drain") // the last one is that of node 3
	p.waitFor("1 partition cannot move")
	p.picture("blocked-drain")
	p.refusesAction(dialogFailure)

	c.Must("topic", "delete", "three", "two", "--yes")
	c.Must("cluster", "drain", "3")
	c.Must("cluster", "rebalance")
	p.awaitRows("Nodes", "Node 3 up drained 0 .*nothing is left")
	p.ask("Rebalance", "Node 3: no replica moves there")
	p.refusesAction("dialog[open] p.quiet", "move")

	c.Kill(2)
	c.Kill(3)
	p.ask("Rebalance")
	p.textOf(dialogFailure + ` a[href$="#a-majority-of-the-nodes-is-down"]`)
	p.refusesAction(dialogFailure)
	noProblems(t, b, "503.*/v1/cluster/rebalance")
}

// checkManualLinks checks that the node serves each heading that the sources of the console name.
func (p *page) checkManualLinks() {
	link := regexp.MustCompile(`"(docs/[a-z/-]+\.md)#([a-z-]+)"`)
	const sources = "../../../console/src/"
	files := append(testkit.Must(filepath.Glob(sources+"pages/*.tsx")), sources+"manual.tsx")
	for _, file := range files {
		for _, found := range link.FindAllStringSubmatch(string(testkit.Must(os.ReadFile(file))), -1) {
			if !strings.Contains(p.value(fmt.Sprintf("fetch(%q).then(r => r.text())", found[1])), `id="`+found[2]+`"`) {
				p.tb.Errorf("%s links to %s, which does not exist", file, found[0])
			}
		}
	}
}
