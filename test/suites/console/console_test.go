//go:build long

package console

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/clientconfig"
	"chronik/test/lib/harness"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// markup is a text that would change a page that does not show it as text.
const markup = "<img src=x onerror=alert(1)>\x1b[31m\u202e"

// shown is how the console shows markup.
const shown = `<img src=x onerror=alert(1)>\u001b[31m\u202e`

const bigBytes = 10_000_000

// cluster starts three nodes with two topics, and a consumer group that has read one record.
func cluster(t *testing.T) *harness.Cluster {
	t.Helper()
	c := harness.Start(t, harness.Options{})
	c.CreateTopic("orders", 3, "max.message.bytes=20000000")
	c.CreateTopic("empty", 1)
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(2*bigBytes))
	headers := []kgo.RecordHeader{{Key: markup, Value: []byte{0xff, 0}}}
	err := cl.ProduceSync(
		ctx,
		&kgo.Record{Topic: "orders", Key: []byte("json"), Value: []byte(`{"total":12345678901234567890}`)},
		&kgo.Record{Topic: "orders", Key: []byte(markup), Value: []byte(markup), Headers: headers},
		&kgo.Record{Topic: "orders", Key: []byte("big"), Value: []byte(strings.Repeat("0", bigBytes))},
		&kgo.Record{Topic: "orders", Key: []byte("deleted")},
	).FirstErr()
	if err != nil {
		t.Fatal(err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 1, -1)
	if err := kadm.NewClient(cl).CommitAllOffsets(ctx, markup, offsets); err != nil {
		t.Fatal(err)
	}
	return c
}

// noProblems checks that the browser reported no problems but those that match expected.
func noProblems(t *testing.T, b *browser, expected ...string) {
	t.Helper()
	for _, problem := range b.takeProblems() {
		matches := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(problem) }
		if !slices.ContainsFunc(expected, matches) {
			t.Errorf("the browser reports: %s", problem)
		}
	}
}

// TestOperator does the work of an operator: it finds a killed node, watches it return, and resets a consumer
// group.
func TestOperator(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	p := b.open("http://" + c.Node(1).Admin + "/")
	p.awaitVerdict("good")
	p.waitFor("Throughput")
	c.Kill(3)
	p.awaitVerdict("incident")
	p.waitFor("Node 3 is down", "What to do", "unreachable")
	c.Restart(3)
	p.awaitVerdict("good")
	p.click("Groups")
	p.waitFor(shown)
	p.click(shown)
	p.ask("Reset the offsets")
	p.fill("To", "latest")
	p.waitFor("chronik group reset", "--topic orders --to latest", "Records to read")
	p.choose("Reset")
	p.succeeds()
	noProblems(t, b)
	expectOffset(c, markup, "orders", 4, 0)
}

// pages has the address of each page after "#/", and texts that it shows.
var pages = map[string][]string{
	"":                         {"Nodes", "Throughput", "Latency of producers", "Consumer groups that lag"},
	"topics":                   {"orders", "empty"},
	"topics/orders":            {shown, "10 MB"},
	"topics/orders/partitions": {"First offset", "node 1", "node 2"},
	"topics/orders/storage":    {"not tiered", "in all replicas"},
	"topics/orders/settings":   {"max.message.bytes", "20000000", "this topic"},
	"topics/empty":             nil,
	"topics/missing":           {"missing"},
	"groups":                   {shown, "Empty", "Lag", "3"},
	"schemas":                  nil,
	"mirrors":                  {"chronik mirror create"},
	"transfers":                {"Drain"},
	"snapshots":                {"Write checkpoints"},
	"transactions":             nil,
	"security":                 {"Protection of node 1"},
	"nowhere":                  nil,
}

// pageNotes has the selectors for the sentences of these pages. None of them finds an element of another page.
var pageNotes = map[string]string{
	"topics/orders":         searchDone + ":has(.records) .records-progress [role=status]",
	"topics/orders/storage": onPage("topics") + "section > dl + p.quiet",
	"topics/empty":          searchDone + " .empty strong",
	"schemas":               onPage("schemas") + ".empty strong",
	"mirrors":               onPage("mirrors") + ".empty strong",
	"transfers":             onPage("transfers") + "section:nth-last-of-type(2) > p.quiet",
	"transactions":          onPage("transactions") + ".empty strong",
	"nowhere":               notFound,
}

// checkPage takes a picture of the page. It must fit the window, and a screen reader must find names for its controls.
func (p *page) checkPage(path, state string) {
	p.tb.Helper()
	if bad := p.nameless(); len(bad) > 0 {
		p.tb.Errorf("%s: controls without a name: %q", path, bad)
	}
	p.picture(state + "-" + strings.ReplaceAll(path, "/", "-"))
	var width int
	if err := p.eval("document.documentElement.scrollWidth - innerWidth", &width); err != nil || width > 0 {
		p.tb.Errorf("%s, %s: the page is %d pixels wider than the window, %v", path, state, width, err)
	}
}

// checkContrast compares each color of text with the backgrounds on which it stands, by the formula of WCAG 2.
func (p *page) checkContrast() {
	p.tb.Helper()
	weak := p.value(`{
		const light = name => {
			const probe = document.body.appendChild(document.createElement('i'));
			probe.style.color = 'var(--' + name + ')';
			const [r, g, b] = getComputedStyle(probe).color.match(/\d+/g)
				.map(v => v <= 10 ? v / 3294.6 : ((v / 255 + 0.055) / 1.055) ** 2.4);
			probe.remove();
			return 0.2126 * r + 0.7152 * g + 0.0722 * b + 0.05;
		};
		const json = ['key', 'string', 'number', 'literal', 'mark'].map(name => 'json-' + name);
		const tones = ['accent', 'good', 'warning', 'bad', 'added', 'removed'];
		[
			...['text', 'quiet', ...tones, ...json].flatMap(t => ['page', 'card', 'sunken', 'hover'].map(b => [t, b])),
			...tones.map(t => [t, t + '-back']), ['quiet', 'plain-back'], ['text', 'match-back'], ['on-accent', 'accent'],
		].filter(([t, b]) => Math.max(light(t) / light(b), light(b) / light(t)) < 4.5).join('; ')
	}`)
	if weak != "" {
		p.tb.Errorf("these colors have a contrast below 4.5: %s", weak)
	}
}

// TestPages opens each page on a notebook and on a phone, while all nodes run and while one is away.
func TestPages(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	p := b.open("http://" + c.Node(1).Admin + "/")
	p.awaitVerdict("good")
	visitAll := func(state string) {
		for path, texts := range pages {
			p.goTo(path)
			p.waitFor(texts...)
			if selector, ok := pageNotes[path]; ok {
				testkit.Golden(t, "#/"+path, p.textOf(selector))
			}
			if heading, ok := map[string]string{"": "Backup", "security": "Quotas"}[path]; ok {
				p.saysInSection(heading)
			}
			p.checkPage(path, state)
		}
	}
	visitAll("notebook")
	p.checkContrast()
	c.Kill(3)
	p.waitFor("Not healthy")
	visitAll("away")
	c.Restart(3)
	p.goTo("")
	p.awaitVerdict("good")
	p.size(390, 800)
	p.colors("dark")
	visitAll("phone")
	p.checkContrast()
	p.await("!document.querySelector('nav a[href$=security]').checkVisibility()")
	p.click("More pages")
	p.await("document.querySelector('nav a[href$=security]').checkVisibility()")
	p.click("Security")
	p.await("!document.querySelector('nav a[href$=security]').checkVisibility()")
	noProblems(t, b, "404.*/v1/topics/missing")
}

// TestRecords opens records that would break a careless page.
func TestRecords(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	p := b.open("http://" + c.Node(1).Admin + "/console/#/topics/orders")
	open := func(offset int, texts ...string) {
		p.lists(4, atTheEnd)
		p.click(fmt.Sprint(offset))
		p.waitFor(texts...)
		testkit.Golden(t, "above the command", p.textOf("dialog[open] p:has(+ .command)"))
		p.click("Close")
	}
	open(0, `"total": 12345678901234567890`)
	open(1, "Header "+shown, "000000  ff 00")
	open(2, "Part 1 of 100")
	open(3, "Value: tombstone")
	p.search("key = json")
	p.lists(1, atTheEnd)
	p.enter("Options")
	p.textOf("#range-help")
	p.fill("From", "yesterday")
	p.click("Show")
	p.waitFor("yesterday")
	noProblems(t, b, "400.*from=yesterday")
}

// TestSilence uses the console of a node that is killed. The page stays usable and leads to the other nodes.
func TestSilence(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	p := b.open("http://" + c.Node(1).Admin + "/")
	p.awaitVerdict("good")
	p.waitFor("Throughput")
	c.Kill(1)
	testkit.Golden(t, "the silent node", p.textOf("main > div.failure > p"),
		testkit.MaskPattern(`\d+:\d\d:\d\d`, "<time>"))
	p.awaitImpact(adminapi.AffectedUnknown)
	p.awaitRows("Nodes", "^Node 1 unknown")
	p.click("node 2")
	p.waitFor("Node 1 is down", "Throughput")
	p.picture("silence")
}

// TestKeyboard uses the console without a mouse.
func TestKeyboard(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := cluster(t)
	p := b.open("http://" + c.Node(1).Admin + "/")
	p.awaitVerdict("good")
	tabTo := func(text string) {
		t.Helper()
		var focused string
		for range 100 {
			p.key("Tab")
			if err := p.eval("document.activeElement.textContent.trim()", &focused); err != nil {
				t.Fatal(err)
			}
			if focused == text {
				return
			}
		}
		t.Fatalf("the Tab key does not reach %q", text)
	}
	tabTo("Transfers")
	p.key("Enter")
	p.says(pageNotes["transfers"])
	tabTo("Rebalance")
	p.key("Enter")
	p.waitFor("chronik cluster rebalance")
	p.key("Escape")
	var open bool
	if err := p.eval("!!document.querySelector('dialog[open]')", &open); err != nil || open {
		t.Errorf("the Escape key does not close the dialog: %v", err)
	}
	usePalette(p)
	seeActivity(c, p)
	noProblems(t, b)
}

// usePalette goes to a topic, a group, a page and an action. It reads each choice as a screen reader finds it.
func usePalette(p *page) {
	const chosen = `document.getElementById(document.activeElement.getAttribute('aria-activedescendant'))
		?.closest('[aria-selected=true]').textContent.trim()`
	for _, try := range []struct{ text, keys, choice, address string }{
		{"ORD", "", "orders Topic", "#/topics/orders"},
		{"group onerror", "", shown + " Group", "#/groups/%3Cimg"},
		{"trans", "ArrowDown ArrowDown ArrowUp", "Transactions Page", "#/transactions"},
		{"orders settings", "", "Change the settings of orders Action", "#/topics/orders/settings"},
	} {
		p.shortcut("k")
		p.waitFor(" results")
		p.do("Input.insertText", map[string]any{"text": try.text})
		for key := range strings.FieldsSeq(try.keys) {
			p.key(key)
		}
		p.await(fmt.Sprintf("%s === %q", chosen, try.choice))
		p.checkPage("palette", "keyboard")
		p.key("Enter")
		p.await(fmt.Sprintf("location.hash.startsWith(%q) && !document.querySelector('dialog')", try.address))
	}
	p.run("document.querySelector('.jump').focus()")
	p.key("Enter")
	p.waitFor(" results")
	p.do("Input.insertText", map[string]any{"text": "no such name"})
	p.says("dialog.palette:not(:has([role=option])) [role=status]")
	p.key("Escape")
	p.await("document.activeElement.matches('.jump') && !document.querySelector('dialog')")
}

// seeActivity writes to one of two topics while their list is open. Then it opens that topic by a click on its row.
func seeActivity(c *harness.Cluster, p *page) {
	p.goTo("topics")
	p.waitFor("New records")
	produce(c, &kgo.Record{Topic: "empty", Value: []byte("first")})
	const row = `[...document.querySelectorAll('tbody tr')].find(r => r.cells[0].textContent.trim() === %q).cells[1]`
	p.await(fmt.Sprintf(row+".textContent.endsWith('/s') && "+row+".textContent === 'idle'", "empty", "orders"))
	p.run(fmt.Sprintf(row+".click()", "empty"))
	p.await("location.hash === '#/topics/empty'")
}

// TestLogin opens the console of a cluster that wants logins. After the login, the page shows the permissions.
func TestLogin(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Secure: true})
	admin, err := clientconfig.Read(c.ClientFile())
	if err != nil {
		t.Fatal(err)
	}
	p := b.open("about:blank")
	p.logIn("https://"+c.Node(1).Admin+"/", admin.User, admin.Password)
	p.awaitVerdict("good")
	p.waitFor("Throughput")
	for _, flags := range [][]string{
		{"--produce", "shop-", "--prefix"}, {"--produce", "shop", "--deny"}, {"--produce", "*"},
	} {
		if out, err := c.CLI(append([]string{"acl", "create", "--user", "shop"}, flags...)...); err != nil {
			t.Fatal(err, out)
		}
	}
	p.goTo("security")
	p.waitFor("Protection of node 1", admin.User, "SCRAM", "superuser", "ACLs", "User:shop")
	p.picture("login")
	const acls = `[...document.querySelectorAll('table[aria-label=ACLs] tbody tr')]
		.map(r => [r.children[3].textContent, r.children[4].textContent, r.querySelector('.badge').className].join(': '))
		.sort().join('\n')`
	want := "Topic *: all names: badge good\nTopic shop-: names with this prefix: badge good\n" +
		"Topic shop: this exact name: badge bad"
	if got := p.value(acls); got != want {
		t.Errorf("the ACLs are shown as\n%s\nwant\n%s", got, want)
	}
	p.size(390, 800)
	p.picture("login-phone")
	const small = "[...document.querySelectorAll('dd')].filter(d => d.clientWidth < 120).map(d => d.textContent).join()"
	if narrow := p.value(small); narrow != "" {
		t.Errorf("on a phone, there is too little space for %s", narrow)
	}
	p.size(1280, 900)
	b.takeProblems() // the browser logs each 401, with which a login begins
	p.goTo("topics")
	p.says(".empty strong")
	noProblems(t, b)
}
