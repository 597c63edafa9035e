//go:build long

package console

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// holdAnswer lets the next confirmed action reach the node, and keeps its answer back until the page's loseAnswer is
// called.
const holdAnswer = `(() => {
	const real = fetch;
	window.fetch = async (url, init) => {
		const response = await real(url, init);
		if (!url.includes('previewed=true')) return response;
		window.fetch = real;
		return new Promise((_, fail) => window.loseAnswer = () => fail(new TypeError('lost')));
	};
})()`

// TestActionsAreBoundToTheirPreviews changes the cluster behind open dialogs, and loses an answer.
func TestActionsAreBoundToTheirPreviews(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic("orders", 1)
	cl := c.Client(kgo.DefaultProduceTopic("orders"))
	produce := func(n int) {
		for range n {
			testkit.NoErr(t, cl.ProduceSync(t.Context(), kgo.StringRecord("order")).FirstErr())
		}
	}
	wantOffset := func(want int64) {
		t.Helper()
		if at := testkit.Must(kadm.NewClient(cl).FetchOffsets(t.Context(), "billing"))["orders"][0].At; at != want {
			t.Fatalf("the group is at %d, want %d", at, want)
		}
	}
	produce(10)
	c.Must(strings.Fields("group reset billing --topic orders --create --to 2")...)

	p := b.open("http://" + c.Node(1).Admin + "/#/groups/billing?action=reset")
	p.awaitRows("New offsets", "^orders 0 2 0 ")
	p.fill("To", "latest")
	p.awaitRows("New offsets", "^orders 0 2 10 ")
	produce(5)
	p.agree("Reset")
	wantOffset(10)

	p.goTo("groups/billing?action=reset")
	p.awaitRows("New offsets", "^orders 0 10 0 ")
	p.fill("Move", "by a number")
	p.awaitRows("New offsets", "^orders 0 10 9 ")
	p.run(holdAnswer)
	p.choose("Reset")
	p.await("window.loseAnswer")
	p.key("Escape")
	p.key("Escape")
	p.await("[...document.querySelectorAll('dialog[open] footer button')].filter(b => b.disabled).length === 2")
	p.run("window.loseAnswer()")
	p.says(dialogWarning)
	p.choose("Reset")
	p.awaitRows("New offsets", "^orders 0 9 8 ")
	p.says(dialogWarning)
	wantOffset(9)
	p.choose("Close")

	c.Must("group", "delete", "billing")
	p.await("document.querySelector('main .failure') && !document.querySelector('main table')")

	p.goTo("topics/orders/settings?action=delete")
	p.waitFor("Type the name to confirm")
	p.fill("Type the name to confirm", "orders")
	c.Must("topic", "delete", "orders")
	c.CreateTopic("orders", 3)
	p.choose("Delete")
	p.says("dialog[open] .failure", "orders")
	p.await("document.querySelector('dialog button.primary').disabled")
	c.Must("topic", "describe", "orders")
	p.fill("Type the name to confirm", "orders")
	p.agree("Delete")
	noProblems(t, b, "status of 412", "status of 404")
}
