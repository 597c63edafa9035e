//go:build long

package console

import (
	"encoding/json"
	"fmt"
	"slices"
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

// says waits for an element, and compares its text with the golden file. The page before must lack such an element.
func (p *page) says(selector string) {
	p.tb.Helper()
	testkit.GoldenStep(p.tb, selector, p.awaitText(fmt.Sprintf("document.querySelector(%q)?.innerText", selector)))
}

// asks waits for a dialog, and compares its title with the golden file.
func (p *page) asks() {
	p.tb.Helper()
	testkit.GoldenStep(p.tb, "question", p.awaitText(topDialog+"?.querySelector('h2').innerText"))
}

// succeeds waits until the action of the dialog is done, and compares its outcome with the golden file.
func (p *page) succeeds() {
	p.tb.Helper()
	const outcome = topDialog + "?.querySelector('footer:not(:has(.primary)) > [role=status]')?.innerText"
	testkit.GoldenStep(p.tb, "outcome", p.awaitText(outcome))
}

// awaitVerdict waits until the overview shows a "good" or a "bad" verdict.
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
