//go:build long

package console

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

const orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
	{"name":"customer","type":{"type":"record","name":"Customer","fields":[{"name":"name","type":"string"}]}}]}`

// order returns a record as a serializer writes it with orderSchema, if that has the id 1.
func order(id int64, customer string) *kgo.Record {
	value := binary.AppendVarint([]byte{0, 0, 0, 0, 1}, id)
	value = append(binary.AppendVarint(value, int64(len(customer))), customer...)
	return &kgo.Record{
		Topic: "orders", Key: fmt.Appendf(nil, "order-%d", id), Value: value,
		Headers: []kgo.RecordHeader{{Key: "trace", Value: []byte{0xff, byte(id)}}, {Key: "null"}},
	}
}

// paste runs the last command that the page shows in a shell, and returns its output.
func (p *page) paste(c *harness.Cluster) string {
	p.tb.Helper()
	return p.runLine(c, p.value("[...document.querySelectorAll('.command code')].at(-1).textContent"))
}

// runLine runs a command line in a shell, and returns its output.
func (p *page) runLine(c *harness.Cluster, line string) string {
	p.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-o", "pipefail", "-c", `chronik() { "$0" "$@"; }; `+line, c.Exe)
	var errs bytes.Buffer
	cmd.Stderr, cmd.WaitDelay = &errs, time.Second
	out, err := cmd.Output()
	if err != nil {
		p.tb.Fatalf("%s: %v\n%s", line, err, errs.String())
	}
	return string(out)
}

// write types a value into the field of the open dialog that has this label.
func (p *page) write(label, value string) {
	p.tb.Helper()
	p.await(dialogField(label))
	p.run(fmt.Sprintf(`{
		const field = %s;
		field.value = %q;
		field.dispatchEvent(new Event(field.options ? 'change' : 'input', { bubbles: true }));
	}`, dialogField(label), value))
}

// dialogField returns an expression for the field of the open dialog that has this label.
func dialogField(label string) string {
	return fmt.Sprintf(`[...document.querySelectorAll('dialog :is(input, select, textarea)')]
		.find(f => (f.ariaLabel ?? f.labels[0]?.firstChild.textContent) === %q)`, label)
}

const searchField = "document.querySelector('.records-search input')"

// typeSearch replaces the text in the search field of a topic.
func (p *page) typeSearch(text string) {
	p.tb.Helper()
	p.await(searchField)
	p.run(searchField + ".focus(), " + searchField + ".select()")
	p.do("Input.insertText", map[string]any{"text": text})
}

// search searches the records of the open topic.
func (p *page) search(text string) {
	p.tb.Helper()
	p.typeSearch(text)
	p.key("Enter")
}

// enter moves the focus to the button or link with this name, in the uppermost dialog if any, and presses Enter.
func (p *page) enter(text string) {
	p.tb.Helper()
	p.await(fmt.Sprintf(`(() => {
		const top = [document, ...document.querySelectorAll('dialog')].at(-1);
		const button = [...top.querySelectorAll('button, a')]
			.find(e => [e.textContent, e.ariaLabel].includes(%q));
		button?.focus();
		return document.activeElement === button;
	})()`, text))
	p.key("Enter")
}

// await waits until an expression is true.
func (p *page) await(expression string) {
	p.tb.Helper()
	p.run(fmt.Sprintf(`(async () => {
		for (const end = Date.now() + 55000; !(%s); await new Promise(r => setTimeout(r, 10)))
			if (Date.now() > end) throw Error('it stays false on this page:\n' + document.body.innerText)
	})()`, expression))
}

// inAllLooks checks the page on a notebook, and on a phone with dark colors.
func (p *page) inAllLooks(name string) {
	p.tb.Helper()
	p.size(390, 800)
	p.colors("dark")
	p.checkPage(name, "phone")
	p.size(1280, 900)
	p.colors("light")
	p.checkPage(name, "notebook")
}

// stored returns the key, the value and the headers of the records in the first partition of a topic.
func stored(c *harness.Cluster, topic string, n int) []string {
	c.TB.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	cl := c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	var all []string
	for len(all) < n && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { all = append(all, contentOf(r)) })
	}
	return all
}

func contentOf(r *kgo.Record) string {
	return fmt.Sprintf("%#v %#v %#v", r.Key, r.Value, append([]kgo.RecordHeader{}, r.Headers...))
}

// TestDeveloper does the work of a developer with records. It also runs each command that the page shows.
func TestDeveloper(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{})
	p := b.open("about:blank")
	address := "http://" + c.Node(1).Admin + "/console/#/topics/"
	p.visit(address)
	p.says(".empty strong")
	findAndSendAgain(c, p)
	explanations(p)
	recordsFirst(p)
	completions(p)
	columnsAndFiles(c, p)
	sendWithSchema(c, p)
	sendAndWatch(c, p)
	uncommittedRecords(c, p)
	badInput(c, p)
	noProblems(t, b, "400.*where=", "400.*encode=")
}

// findAndSendAgain finds a record by a field of its Avro value, sends it again, and sees it arrive.
func findAndSendAgain(c *harness.Cluster, p *page) {
	t := c.TB
	c.CreateTopic("orders", 1)
	file := filepath.Join(t.TempDir(), "order.avsc")
	if err := os.WriteFile(file, []byte(orderSchema), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := c.CLI("schema", "register", "orders-value", file, "--registry", "http://"+c.Node(1).Registry)
	if err != nil {
		t.Fatal(err, out)
	}
	var orders []*kgo.Record
	for id := range int64(200) {
		orders = append(orders, order(id, fmt.Sprint("Ada ", id)))
	}
	orders[70] = order(70, "Ada")
	produce(c, orders...)

	const decoded = `{"id":70,"customer":{"name":"Ada"}}`
	p.goTo("topics/orders")
	p.waitFor("50 shown", `{"id":199,`)
	p.search("customer.name = Ada")
	p.waitFor(decoded, "Read 200 records")
	p.lists(1, atTheEnd)
	p.enter("Command")
	p.waitFor("--where 'customer.name = Ada'")
	p.inAllLooks("search")
	if out := p.paste(c); out != decoded+"\n" {
		t.Errorf("the command of the search prints %q", out)
	}
	p.enter("70")
	p.waitFor(`"name": "Ada"`, "schema 1: orders-value, version 1", "Change and send")
	p.inAllLooks("decoded")
	p.enter("Send again")
	p.waitFor("--timestamp now", "Cancel")
	p.enter("Send again")
	p.awaitSent(0, 200)
	p.lists(2, atTheEnd)
	p.inAllLooks("sent-again")
	p.paste(c)
	p.enter("Close")
	p.await("document.querySelectorAll('dialog').length === 1")

	p.enter("Change and send")
	p.says(dialogTitle, "orders")
	p.waitFor(`"name": "Ada"`, "JSON as Avro", "--encode value")
	p.inAllLooks("send")
	p.enter("Send")
	p.awaitSent(0, 202)
	p.lists(4, atTheEnd)
	p.enter("Close")
	got, want := stored(c, "orders", 203)[200:], contentOf(orders[70])
	if !slices.Equal(got, []string{want, want, want}) {
		t.Errorf("the copies are %q, want three times %s", got, want)
	}
}

// sendAndWatch sends records from the form, and sees them in the live view.
func sendAndWatch(c *harness.Cluster, p *page) {
	c.CreateTopic("notes", 1)
	old := &kgo.Record{Topic: "notes", Value: []byte("an old record")}
	produce(c, old)
	p.goTo("topics/notes")
	p.waitFor("an old record")
	p.enter("Watch live")
	p.lists(0, watching)
	p.enter("Send a record")
	p.waitFor("Add a header")
	p.write("Key", "it's")
	p.write("Value", markup+"\n%s\\n")
	p.enter("Add a header")
	p.write("Name of header 1", "h")
	p.write("Value of header 1 as", "hex")
	p.write("Value of header 1", "0")
	p.says(dialogFailure, "hex")
	p.write("Value of header 1", "00 FF")
	p.waitFor("AP8=")
	p.enter("Send")
	p.awaitSent(0, 1)
	p.paste(c)
	p.write("Value as", "none")
	p.says("dialog[open] .send > .editor ~ p:not([class], :has(button))")
	p.enter("Send")
	p.awaitSent(0, 3)
	p.enter("Close")
	p.waitFor(shown, "h=00 ff")
	p.lists(3, watching)
	p.inAllLooks("live")

	note := &kgo.Record{
		Key: []byte("it's"), Value: []byte(markup + "\n%s\\n"),
		Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0, 255}}},
	}
	want := []string{contentOf(old), contentOf(note), contentOf(note)}
	note.Value = nil
	if got := stored(c, "notes", 4); !slices.Equal(got, append(want, contentOf(note))) {
		c.TB.Errorf("the topic has %q", got)
	}
	p.enter("Stop")
	p.lists(3, halted)
	produce(c, &kgo.Record{Topic: "notes", Value: []byte("while it was stopped")})
	p.key("Enter") // the same button continues
	p.waitFor("while it was stopped")
	p.lists(4, watching)
}

// badInput shows large records that cannot be decoded, and stops a search that would take minutes.
func badInput(c *harness.Cluster, p *page) {
	c.CreateTopic("large", 1, "max.message.bytes=20000000")
	broken := slices.Concat(order(1, "x").Value, bytes.Repeat([]byte{'a'}, bigBytes), []byte("the end"))
	records := []*kgo.Record{{Topic: "large", Value: broken}}
	for range 100 {
		records = append(records, &kgo.Record{Topic: "large", Value: bytes.Repeat([]byte{'a'}, 100_000)})
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := c.Client(kgo.ProducerBatchMaxBytes(bigBytes+1000)).ProduceSync(ctx, records...).FirstErr(); err != nil {
		c.TB.Fatal(err)
	}
	p.goTo("topics/large?contains=the+end")
	p.textOf(searchWarning, "schema 1")
	p.lists(1, atTheEnd)
	p.says(".records-page > [role=log]")
	p.enter("0")
	p.waitFor("Part 1 of 306")
	p.says("dialog[open] .reason")
	p.enter("Previous part")
	p.waitFor("Part 306 of 306", "the end")
	p.inAllLooks("large")
	p.enter("Close")

	p.enter("Remove contains: the end")
	p.waitFor("50 shown")
	p.search(`value matches "(a"`)
	p.waitFor("missing closing )")
	p.goTo("topics/large?order=oldest&regex=" + strings.Repeat("a{1,1000}", 2) + "[bc]")
	p.waitFor("The record at offset 0 of partition 0 was left out", "Searching… 0 found")
	p.await("document.querySelector('progress').max === 101")
	p.inAllLooks("progress")
	p.enter("Stop")
	p.lists(0, hasNewer)
	p.says(".records-page .empty strong")
}
