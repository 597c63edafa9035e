//go:build long

package console

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

// manager is a page with the cluster that it shows.
type manager struct {
	*page
	c *harness.Cluster
}

// TestManage logs in as the administrator, and changes topics, groups, users and ACLs. Then the read-only user
// logs in. The page takes some of the actions, and a shell takes others with the commands that the page shows.
func TestManage(t *testing.T) {
	t.Parallel()
	b := start(t)
	m := manager{b.open("about:blank"), harness.Start(t, harness.Options{Secure: true, Nodes: 1})}
	admin, err := clientconfig.Read(m.c.ClientFile())
	if err != nil {
		t.Fatal(err)
	}
	m.logIn("https://"+m.c.Node(1).Admin+"/console/#/topics", admin.User, "wrong")
	m.says("main.login [role=alert]")
	m.inAllLooks("login")
	m.fill("Password", admin.Password)
	m.run("document.querySelector('[name=password]').focus()")
	m.key("Enter")
	m.says(".empty strong")
	m.topics()
	m.resetAll()
	m.schemas()
	m.freeGroup()
	m.emptyTopic()
	m.registerSchemas()
	password := m.createViewer()
	m.acls()
	if kept := m.value("JSON.stringify([localStorage, sessionStorage, document.cookie])"); kept != `[{},{},""]` {
		t.Errorf("scripts of the page can read %s", kept)
	}
	m.click(admin.User)
	m.waitFor("superuser")
	m.says("main h1", admin.User)
	m.inAllLooks("account")
	var before struct{ Cookies []map[string]any }
	m.call(m.session, "Network.getCookies", nil, &before)
	m.click("Sign out")
	m.says("main.login h1")
	m.do("Network.setCookie", map[string]any{ // as if somebody had copied it
		"name": before.Cookies[0]["name"], "value": before.Cookies[0]["value"], "url": m.value("location.origin"),
		"secure": true, "path": "/",
	})
	testkit.Golden(t, "the cookie after the logout", m.value("fetch('/v1/login').then(r => r.text())"))
	m.onlyReads(password)
	for _, secret := range []string{admin.Password, password} {
		if strings.Contains(m.c.Logs(), secret) {
			t.Error("the log has a password")
		}
	}
	noProblems(t, b, "401.*/v1/", "400.*/v1/topics\\?", "403.*/v1/topics/.*/delete", "404.*/v1/topics/-old$",
		"422.*/dry-run/", "404.*describe\\?group=payer$")
}

// choose waits until the button with this text is enabled, and clicks it. In an open dialog, only its buttons count.
func (p *page) choose(text string) {
	p.tb.Helper()
	button := fmt.Sprintf("[...(document.querySelector('dialog[open]') ?? document).querySelectorAll('button')]"+
		".findLast(b => b.textContent.trim() === %q && !b.disabled)", text)
	p.await(button)
	p.run(button + ".click()")
}

// ask opens the question of an action, waits for the texts, and returns the command that it shows.
func (p *page) ask(button string, texts ...string) string {
	p.tb.Helper()
	p.choose(button)
	p.waitFor(texts...)
	return p.awaitText("document.querySelector('dialog[open] .command code')?.textContent")
}

// agree answers the open question, and closes it after the action.
func (p *page) agree(button string) {
	p.tb.Helper()
	p.choose(button)
	p.succeeds()
	p.choose("Close")
}

// tick changes the checkbox with this label.
func (p *page) tick(label string) {
	p.tb.Helper()
	p.run(fmt.Sprintf("[...document.querySelectorAll('label')].find(l => l.textContent === %q).click()", label))
}

// shell runs lines as the administrator would paste them, and returns their output with single blanks.
func (m manager) shell(lines string) string {
	m.tb.Helper()
	cmd := exec.Command("bash", "-ec", `chronik() { "$EXE" "$@"; }`+"\n"+lines)
	cmd.Env = append(os.Environ(), "EXE="+m.c.Exe, "CHRONIK_BOOTSTRAP="+m.c.Node(1).Kafka)
	if _, err := os.Stat(m.c.ClientFile()); err == nil {
		cmd.Env = append(cmd.Env, "CHRONIK_CLIENT="+m.c.ClientFile())
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		m.tb.Fatalf("%s: %v\n%s", lines, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

// prints checks that the output of lines contains each text.
func (m manager) prints(lines string, texts ...string) {
	m.tb.Helper()
	out := m.shell(lines)
	for _, text := range texts {
		if !strings.Contains(out, text) {
			m.tb.Errorf("%s prints %q, want %q in it", lines, out, text)
		}
	}
}

func (m manager) topics() {
	m.choose("Create a topic")
	m.says(dialogText)
	m.fill("Name", markup)
	m.waitFor("INVALID_TOPIC_EXCEPTION")
	m.fill("Name", "orders")
	m.fill("Partitions", "2")
	m.await(`document.querySelector('dialog option[value="retention.bytes"]')`)
	m.fill("Setting 1", "retention.ms")
	m.fill("Value 1", "1d")
	m.waitFor("Setting 2")
	m.says("dialog[open] .meaning")
	m.says(dialogPreview, "2")
	m.pictures("create-topic")
	m.fill("Name", "-old")
	m.waitFor("-- -old")
	line := m.value("document.querySelector('dialog .command code').textContent")
	m.fill("Name", "orders")
	m.agree("Create")
	m.shell(line)
	m.inAllLooks("topics")
	m.prints("chronik topic describe -- -old", "retention.ms=86400000")

	m.goTo("topics/orders/partitions")
	m.ask("Add partitions", "chronik topic alter orders --partitions 3")
	m.says(dialogPreview)
	m.agree("Add")
	m.prints("chronik topic list; chronik topic describe orders", "orders 3 1", "retention.ms=86400000")

	m.goTo("topics/-old/settings")
	m.ask("Delete the topic", "chronik topic delete ")
	m.says(dialogPreview)
	m.pictures("delete-topic")
	m.await("document.querySelector('dialog button.primary').disabled")
	m.fill("Type the name to confirm", "-old")
	m.agree("Delete")
	m.waitFor("1 topic", "Create a topic")
}

// resetAll resets a group that has offsets on two of three topics.
func (m manager) resetAll() {
	m.shell("chronik topic create refunds -p 1; chronik topic create unread -p 1")
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cl := m.c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	var offsets kadm.Offsets
	for _, topic := range []string{"orders", "refunds"} {
		if err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic}, &kgo.Record{Topic: topic}).FirstErr(); err != nil {
			m.tb.Fatal(err)
		}
		offsets.AddOffset(topic, 0, 1, -1)
	}
	if err := kadm.NewClient(cl).CommitAllOffsets(ctx, "constructor", offsets); err != nil {
		m.tb.Fatal(err)
	}
	m.goTo("groups")
	m.waitFor("constructor", "Last 5 minutes")
	m.click("constructor")
	m.waitFor("Lag\n2", "The last hour")
	m.ask("Reset the offsets")
	m.tick("All topics")
	m.waitFor("--all-topics --to earliest", "Records to read")
	m.asks()
	back := m.value("document.querySelector('dialog .command code').textContent")
	m.pictures("reset-all")
	expectOffset(m.c, "constructor", "orders", 1, 1)
	expectOffset(m.c, "constructor", "refunds", 1, 1)
	m.fill("To", "latest")
	m.waitFor("--all-topics --to latest")
	m.agree("Reset")
	expectOffset(m.c, "constructor", "orders", 2, 0)
	expectOffset(m.c, "constructor", "refunds", 2, 0)
	testkit.Golden(m.tb, "the command resets all topics", m.shell(back))
}

// schemas compares versions of a subject whose name has a slash and markup.
func (m manager) schemas() {
	const subject = "shop/<b>order</b> 100%"
	const first = `{"name":"id","type":"long","default":9007199254740993}`
	for i, fields := range []string{
		first + `,{"name":"note","type":"string"}`,
		first + `,{"name":"note","type":"string"},{"name":"paid","type":"boolean","default":false}`,
		first + `,{"name":"paid","type":"boolean","doc":"<img src=x>\u202e","default":false}`,
	} {
		file := filepath.Join(m.tb.TempDir(), fmt.Sprint(i, ".avsc"))
		if err := os.WriteFile(file, []byte(`{"type":"record","name":"Order","fields":[`+fields+`]}`),
			0o600); err != nil {
			m.tb.Fatal(err)
		}
		m.shell(fmt.Sprintf("chronik schema register '%s' %s --registry https://%s", subject, file,
			m.c.Node(1).Registry))
	}
	changed := func(want string) {
		m.tb.Helper()
		const lines = "[...document.querySelectorAll('ins, del')].map(e => e.textContent).join(' ')"
		if got := strings.Join(strings.Fields(m.value(lines)), " "); got != want {
			m.tb.Errorf("the differences are\n%s\nwant\n%s", got, want)
		}
	}
	m.click("Schemas")
	m.waitFor("1 subject", subject)
	m.click(subject)
	m.waitFor("9007199254740993")
	m.says("main p", "BACKWARD")
	m.compares(2, 3)
	changed(`− "name": "note", − "type": "string" − }, − { + "doc": "<img src=x>\u202e",`)
	m.inAllLooks("subject")
	m.prints(m.value("document.querySelector('.command code').textContent")+" || test $? = 1", `- "name": "note",`)
	// Only without --text does the command print the id, the references and the rules.
	m.prints(m.value("document.querySelector('.command code').textContent")+" || test $? = 1", "+id:")
	m.fill("Version", "2")
	m.compares(1, 2)
	m.fill("Compare with", "3")
	m.compares(3, 2)
}

// createViewer creates a user with the role of docs/operate/security.md, and returns its password.
func (m manager) createViewer() string {
	m.goTo("security")
	m.waitFor("Create a user")
	m.saysInSection("ACLs")
	m.fill("Name", "viewer")
	m.ask("Create", "chronik user create viewer")
	m.says(dialogPreview)
	m.choose("Create")
	m.succeeds()
	m.says(dialogPreview)
	password := m.value("document.querySelector('dialog code').textContent")
	m.pictures("create-user")
	m.choose("Close")
	if strings.Contains(m.value("document.body.innerHTML"), password) {
		m.tb.Error("the page keeps the password")
	}
	m.fill("User", "viewer")
	m.fill("Access", "read everything, change nothing")
	lines := m.ask("Add", "TransactionalId *")
	m.pictures("role")
	m.choose("Cancel")
	documented := roleOfTheDocs(m.tb)
	if lines = strings.ReplaceAll(lines, " --bootstrap "+m.c.Node(1).Kafka, ""); lines != documented {
		m.tb.Errorf("the console shows the role as\n%s\nand the documentation as\n%s", lines, documented)
	}
	m.shell(documented)
	return password
}

// acls adds two ACLs, and removes one with the page and the other with its command.
func (m manager) acls() {
	m.fill("User", "shop's")
	m.fill("Access", "consume")
	m.await("document.querySelectorAll('[aria-describedby=acl-help]').length")
	m.fill("Topic", "shop-")
	m.fill("Group", "-a*")
	m.fill("From the address", "127.0.0.1")
	m.tick("Names are prefixes")
	m.tick("Deny")
	m.tick("The star is literal")
	add := m.ask("Add", "Group -a*")
	m.asks()
	m.agree("Add")
	const list = `chronik acl list --user "shop's"`
	added := m.shell(list)
	for _, want := range []string{
		"Deny Read Topic shop- Prefixed 127.0.0.1", "Deny Read Group -a* Prefixed 127.0.0.1",
	} {
		if !strings.Contains(added, want) {
			m.tb.Errorf("no ACL %s: %s", want, added)
		}
	}
	m.inAllLooks("security")
	remove := func(resource string) string {
		row := fmt.Sprintf("[...document.querySelectorAll('table[aria-label=ACLs] tr')].find(r => "+
			"r.textContent.includes(%q))", resource)
		m.await(row)
		m.run(row + ".querySelector('button').click()")
		m.asks()
		return m.value("document.querySelector('dialog code').textContent")
	}
	remove("Topic shop-")
	m.agree("Remove")
	testkit.Golden(m.tb, "the command removes an ACL", m.shell(remove("Group -a*")))
	m.choose("Cancel")
	if left := m.shell(list); strings.Contains(left, "Deny") {
		m.tb.Errorf("after the removal: %s", left)
	}
	m.shell(add)
	if again := m.shell(list); again != added {
		m.tb.Errorf("the page adds\n%s\nand its command\n%s", added, again)
	}
}
