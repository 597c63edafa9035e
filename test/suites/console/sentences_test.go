//go:build long

package console

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/test/lib/harness"
)

// The helpers in this file wait for the structure of a page, so that its sentences can stay in golden files.

// topDialog is the expression for the open dialog that lies above the others.
const topDialog = "[...document.querySelectorAll('dialog[open]')].at(-1)"

// awaitText waits until an expression is a text that is not empty, and returns it. The page may still be loading.
func (p *page) awaitText(expression string) string {
	p.tb.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(20 * time.Millisecond) {
		if text := p.value("(" + expression + ") || ''"); text != "" {
			return text
		}
	}
	p.tb.Fatalf("%s has no text on this page:\n%s", expression, p.text())
	return ""
}

// Selectors for the places of sentences.
const (
	dialogTitle   = "dialog[open] h2"
	dialogText    = "dialog[open] > p:not(:has(.cluster-name))"
	dialogPreview = dialogText + " ~ p:not([class])"
	dialogWarning = "dialog[open] p.caution"
	dialogFailure = "dialog[open] .failure:not(.caution)"
	dialogRefusal = "dialog[open] > [role=alert]:not(.failure)"
	groupAtRecord = "dialog[open] .task > p > strong"
	groupKind     = "section:has(table[aria-label=Members]) > p.quiet"
	noMembers     = "main:has(.stats) section > header + p.quiet + p.quiet"
	notFound      = "main > .empty:has(a[href='#/topics']) strong"
	problemText   = ".problems p:first-child"
	searchWarning = ".records-page > [role=log] p"
	// searchDone finds a list of records that has come to rest without a failure.
	searchDone = ".records-page:has([aria-label=Refresh]):not(:has(> p.failure))"
)

var maskNumbers = testkit.MaskPattern(`\d+`, "<n>")

// onPage begins a selector that finds elements only while the navigation marks this page.
func onPage(name string) string {
	return "body:has(nav [aria-current][href='#/" + name + "']) main "
}

// textOf waits for an element whose text has all the data, such as names and numbers, and returns that text.
func (p *page) textOf(selector string, data ...string) string {
	p.tb.Helper()
	return p.awaitText(fmt.Sprintf(
		"[...document.querySelectorAll(%q)].map(e => e.innerText).find(t => (%s ?? []).every(d => t.includes(d)))",
		selector, testkit.Must(json.Marshal(data))))
}

// says compares the result of textOf with the golden file. The page before must lack such an element.
func (p *page) says(selector string, data ...string) {
	p.tb.Helper()
	testkit.GoldenStep(p.tb, selector+" "+strings.Join(data, " "), p.textOf(selector, data...), testkit.MaskPorts)
}

// saysInSection compares the note in the section with this heading. A note that ends in dots is not yet the result.
func (p *page) saysInSection(heading string) {
	p.tb.Helper()
	testkit.Golden(p.tb, heading, p.awaitText(fmt.Sprintf(`[...document.querySelectorAll('section > header + p')]
		.find(e => e.previousElementSibling.firstChild.textContent === %q && !e.innerText.endsWith('…'))?.innerText`,
		heading)))
}

// compares waits for the differences between two versions of a schema, and compares their summary.
func (p *page) compares(from, to int) {
	p.tb.Helper()
	testkit.Golden(p.tb, fmt.Sprint("versions ", from, " and ", to), p.awaitText(fmt.Sprintf(`(() => {
		const texts = [...document.querySelectorAll('section:has(> .diff) :is(h2, p[role=status])')]
			.map(e => e.innerText);
		return texts[0]?.match(/\d+/g).join() === '%d,%d' && texts.join('\n');
	})()`, from, to)))
}

// asks waits for a dialog, and compares its title with the golden file.
func (p *page) asks() {
	p.tb.Helper()
	testkit.GoldenStep(p.tb, "question", p.awaitText(topDialog+"?.querySelector('h2').innerText"))
}

// succeeds waits until the action of the dialog is done, and compares its outcome with the golden file.
func (p *page) succeeds(masks ...testkit.Mask) {
	p.tb.Helper()
	const outcome = topDialog + "?.querySelector('footer:not(:has(.primary)) > [role=status]')?.innerText"
	testkit.GoldenStep(p.tb, "outcome", p.awaitText(outcome), masks...)
}

// awaitVerdict waits until the overview shows the verdict "good" or "incident".
func (p *page) awaitVerdict(tone string) {
	p.tb.Helper()
	p.awaitText("document.querySelector('section.verdict." + tone + " h1')?.innerText")
}

// sentPlaces is the expression for the numbers in the status of each open dialog, such as ["0 7"].
const sentPlaces = `[...document.querySelectorAll('dialog[open] footer > [role=status]')]` +
	`.map(e => e.innerText.match(/\d+/g)?.join(' '))`

// awaitSent waits until a dialog names the partition and the offset of the record that it has sent.
func (p *page) awaitSent(partition int32, offset int64) {
	p.tb.Helper()
	p.await(fmt.Sprintf("%s.includes('%d %d')", sentPlaces, partition, offset))
}

// A listState has the labels of the buttons above and below a list of records, as a regular expression.
type listState string

const (
	atTheEnd listState = "Refresh,(Look for new ones)?"
	hasOlder listState = "Refresh,Older records"
	hasNewer listState = "Refresh,Newer records"
	watching listState = "Stop,"
	halted   listState = "Continue,"
)

// lists waits until the list has a state and counts so many records. It compares the status with the golden file.
func (p *page) lists(records int, state listState) {
	p.tb.Helper()
	status := p.awaitText(fmt.Sprintf(`(() => {
		const find = selector => document.querySelector(selector);
		const buttons = [find('.records-progress button')?.ariaLabel, find('.records-more button')?.innerText];
		const status = find('.records-progress [role=status]')?.innerText;
		return /^%s$/.test(buttons.join()) && status.match(/\d+/)?.[0] === '%d' && status;
	})()`, state, records))
	testkit.Golden(p.tb, fmt.Sprint(records, " records with the buttons ", state), status)
}

// expectOffset checks the offset and the lag of a group in partition 0 of a topic.
func expectOffset(c *harness.Cluster, group, topic string, offset, lag int64) {
	c.TB.Helper()
	var got struct{ Partitions []adminapi.Committed }
	testkit.NoErr(c.TB, json.Unmarshal([]byte(c.Must("group", "describe", group, "--json")), &got))
	if !slices.ContainsFunc(got.Partitions, func(p adminapi.Committed) bool {
		return p.Topic == topic && p.Partition == 0 && p.Committed == offset && p.Lag == lag
	}) {
		c.TB.Errorf("%s has %+v, want the offset %d and the lag %d in %s-0", group, got.Partitions, offset, lag, topic)
	}
}

// topicSetting returns the value that a topic has of its own, or "".
func topicSetting(c *harness.Cluster, topic, name string) string {
	c.TB.Helper()
	var got struct{ Configs map[string]string }
	c.MustJSON(&got, "topic", "describe", topic)
	return got.Configs[name]
}
