//go:build long

package console

import (
	"fmt"
	"testing"

	"chronik/test/lib/harness"
)

// TestLostHistoryIsAGap gives the page the history of two nodes, of which the second one lacks values.
func TestLostHistoryIsAGap(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	p := b.open("http://" + c.Node(1).Admin + "/#/topics")
	p.waitFor("Create a topic")
	p.run(`{
		const real = fetch;
		window.fetch = async (url, init) => url.includes('/v1/history') ? Response.json(window.made) : real(url, init);
	}`)
	for second, want := range map[string]string{
		`series: {records_in: [null, 2, 3]}`: "written: now 3, highest 3",
		`error: 'it is down'`:                "written: now 1, highest 9",
	} {
		p.run(`window.made = {times: [10, 20, 30], nodes: [{node: 1, series: {records_in: [9, 1, 0]}}, {node: 2, ` +
			second + `}]}`)
		p.goTo("")
		p.await(fmt.Sprintf("document.querySelector('[aria-label*=%q]') != null", want))
		p.goTo("topics")
		p.waitFor("Create a topic")
	}
}
