//go:build long

package console

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// The steps of this file are parts of TestDeveloper. They use the topic orders of findAndSendAgain.

// want compares the text of an expression.
func (p *page) want(expression, text string) {
	p.tb.Helper()
	if got := p.value(expression); got != text {
		p.tb.Errorf("%s is %q, want %q", expression, got, text)
	}
}

// loadAgain reloads the page. Until the new one is there, it shows nothing.
func (p *page) loadAgain() {
	p.tb.Helper()
	p.run("document.body.remove()")
	p.do("Page.reload", nil)
}

// recordsFirst sees the records at the top of the page, goes back in the topic, and opens records.
func recordsFirst(p *page) {
	p.goTo("topics/orders")
	p.lists(50, hasOlder)
	for _, size := range [][2]int{{390, 844}, {1280, 800}} {
		p.size(size[0], size[1])
		var row struct{ Top, Width float64 }
		const first = `({Top: document.querySelector('.records tbody tr').getBoundingClientRect().top + scrollY,
			Width: document.querySelector('.records .value').clientWidth})`
		if err := p.eval(first, &row); err != nil || row.Top > float64(size[1]/3) || row.Width < 300 {
			p.tb.Errorf("in a window of %v, the first record and its value have %+v, %v", size, row, err)
		}
	}
	p.enter("Older records")
	p.lists(100, hasOlder)
	p.want("[0, 49, 50, 99].map(i => document.querySelectorAll('.records a')[i].textContent).join()", "203,154,153,104")

	p.run("document.querySelectorAll('.records .value')[4].click()")
	p.waitFor("Partition 0, offset 199", `"name": "Ada 199"`, "orders-value, version 1")
	p.want("location.hash", "#/topics/orders?record=0%3A199")
	p.want("document.querySelector('dialog h3 a').hash", "#/schemas/orders-value?version=1")
	p.enter("customer")
	p.waitFor(`"customer": {1 field}`)
	p.run("navigator.clipboard.writeText = async text => { window.copied = text }")
	p.enter("Copy: Value")
	p.want("window.copied", "{\n  \"id\": 199,\n  \"customer\": {\n    \"name\": \"Ada 199\"\n  }\n}")
	p.enter("Next")
	p.waitFor("Partition 0, offset 198", `"name": "Ada 198"`)
	p.key("Escape")
	p.await("location.hash === '#/topics/orders'")
	p.key("ArrowUp")
	p.want("document.activeElement.textContent", "200")

	p.goTo("topics/orders?record=0:3") // it is not in the list
	p.waitFor("Partition 0, offset 3", `"name": "Ada 3"`)
	p.goTo("topics/orders?record=0:9000")
	p.says(dialogWarning)
	p.goTo("topics/orders?record=7")
	p.says(dialogFailure, "record=7")
	p.enter("Close")
}

// completions writes a search with the keyboard, and makes an error.
func completions(p *page) {
	offered := func(texts string) {
		p.tb.Helper()
		p.await(fmt.Sprintf(`[...document.querySelectorAll('.records-search [role=option] code')]
			.map(o => o.textContent).join(' ').startsWith(%q)`, texts))
	}
	choose := func(text string) {
		p.tb.Helper()
		offered(text)
		p.key("ArrowDown")
		p.await(fmt.Sprintf("document.getElementById(%s.getAttribute('aria-activedescendant'))"+
			"?.firstChild.textContent === %q", searchField, text))
		p.key("Enter")
	}
	p.goTo("topics/orders?where=nothing+has+this") // so only the schema has the names
	p.loadAgain()
	p.says(searchDone + " .empty strong")
	p.typeSearch("nam")
	offered("customer.name")
	p.search("id >= 198")
	p.lists(2, atTheEnd)
	p.typeSearch("head")
	offered("header.trace header.null")
	p.inAllLooks("completions")
	p.typeSearch("id > 5 and nam")
	choose("customer.name")
	choose("=")
	choose(`"Ada 199"`)
	p.key("Enter")
	p.lists(1, atTheEnd)
	p.want(searchField+".value", `id > 5 and customer.name = "Ada 199"`)

	p.search(`key = "😀" and id > > 5`)
	p.says(".records-fault")
	p.want("[...document.querySelector('.records-fault code').childNodes].map(n => n.textContent).join('|')",
		`key = "😀" and id > |>| 5`)
	p.inAllLooks("fault")
}

// columnsAndFiles shows a field as a column, and saves the records. Each file equals the output of its command.
func columnsAndFiles(c *harness.Cluster, p *page) {
	produce(c, order(9007199254740993, "=1+1"))
	p.search("id > 198")
	p.waitFor(`{"id":9007199254740993,`)
	p.lists(2, atTheEnd)
	p.enter("Columns")
	p.waitFor("Find or add a field")
	p.run("[...document.querySelectorAll('.records-columns code')]" +
		".find(e => e.textContent === 'customer.name').click()")
	p.await("document.querySelectorAll('.records td.field').length === 2")
	p.inAllLooks("columns")
	p.loadAgain()
	p.waitFor("=1+1")
	p.want("[...document.querySelectorAll('.records .field')].map(e => e.textContent).join()",
		"customer.name,=1+1,Ada 199")

	dir := c.TB.TempDir()
	p.call("", "Browser.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir}, nil)
	for _, f := range []struct{ format, flag, file, part string }{
		{"CSV", "--csv", "orders.csv", "'=1+1"},
		{"JSON lines", "--json", "orders.jsonl", `"id":9007199254740993`},
	} {
		p.enter("Save")
		p.write("Format", f.format)
		p.waitFor(f.flag)
		p.enter("Save")
		var saved []byte
		c.Eventually(time.Minute, "the download", func() (err error) {
			saved, err = os.ReadFile(filepath.Join(dir, f.file))
			if err == nil && len(saved) == 0 {
				return os.ErrNotExist // Chromium reserves the name with an empty file
			}
			return err
		})
		p.says("dialog[open] footer > [role=status]", "2")
		if printed := p.paste(c); string(saved) != printed || !strings.Contains(printed, f.part) {
			c.TB.Errorf("%s has %q, and its command prints %q: want both with %s", f.file, saved, printed, f.part)
		}
		p.enter("Close")
		p.await("!document.querySelector('dialog')")
	}
}

// sendWithSchema sends JSON as Avro: a new record, one that does not fit, and a changed copy to another topic.
func sendWithSchema(c *harness.Cluster, p *page) {
	c.CreateTopic("repaired", 1)
	p.goTo("topics/orders?send=new")
	p.waitFor("JSON as Avro", `"customer": {`, "--encode value")
	p.enter("Send")
	p.awaitSent(0, 205)
	p.write("Value", `{"id": 1, "customer": {"name": 5}}`)
	p.waitFor(`"name":5`)
	p.enter("Send")
	p.says(dialogFailure, "customer.name")
	p.inAllLooks("unfit")
	p.write("Value", `{"id": 9007199254740995, "customer": {"name": "Grace"}}`)
	p.waitFor(`"name":"Grace"`)
	p.enter("Send")
	p.awaitSent(0, 206)
	p.paste(c)
	p.enter("Open it")
	p.waitFor("Partition 0, offset 206", `"id": 9007199254740995`)

	p.enter("Change and send")
	p.await(dialogField("Topic") + "?.length > 1")
	p.write("Topic", "repaired")
	p.write("Value", strings.Replace(p.value(dialogField("Value")+".value"), "Grace", "Edsger", 1))
	p.says(dialogTitle, "repaired")
	p.waitFor(`"name":"Edsger"`, "JSON as Avro")
	p.enter("Send")
	p.awaitSent(0, 0)
	p.enter("Close")
	encoded := func(name string) string { return contentOf(&kgo.Record{Value: order(9007199254740995, name).Value}) }
	got := append(stored(c, "orders", 208)[206:], stored(c, "repaired", 1)...)
	if want := []string{encoded("Grace"), encoded("Grace"), encoded("Edsger")}; !slices.Equal(got, want) {
		c.TB.Errorf("the topics have %q, want %q", got, want)
	}
}
