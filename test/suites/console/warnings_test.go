//go:build long

package console

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/harness"
)

// uncommittedRecords sees a transaction end in the live view, and needs a confirmation to send its record again.
func uncommittedRecords(c *harness.Cluster, p *page) {
	c.CreateTopic("payments", 1)
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	p.goTo("topics/payments?live=true")
	p.lists(0, watching)
	cl := c.Client(kgo.TransactionalID("payments"), kgo.TransactionTimeout(10*time.Minute))
	if err := cl.BeginTransaction(); err != nil {
		c.TB.Fatal(err)
	}
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "payments", Value: []byte("pay 5")}).FirstErr(); err != nil {
		c.TB.Fatal(err)
	}
	p.waitFor("pay 5", "open transaction")
	if err := cl.EndTransaction(ctx, kgo.TryAbort); err != nil {
		c.TB.Fatal(err)
	}
	p.waitFor("aborted")
	produce(c, &kgo.Record{Topic: "payments", Key: []byte("deleted")})
	p.waitFor("tombstone", "no key")
	p.inAllLooks("aborted")

	const refuses = "[...document.querySelectorAll('dialog .primary')].at(-1)?.disabled"
	const accept = "document.querySelector('dialog [type=checkbox]').click()"
	p.enter("0")
	p.says(dialogWarning)
	p.enter("Send again")
	p.waitFor("--uncommitted")
	p.says("dialog[open] .risk p")
	p.await(refuses)
	p.inAllLooks("aborted-again")
	p.run(accept)
	p.enter("Send again")
	p.awaitSent(0, 3)
	p.paste(c)
	p.enter("Close")
	p.await("document.querySelectorAll('dialog').length === 1")
	p.enter("Change and send")
	p.says(dialogTitle, "payments")
	p.says("dialog[open] .risk p")
	p.await(refuses)
	p.run(accept)
	p.enter("Send")
	p.awaitSent(0, 5)
	p.enter("Close")
}

// explanations searches the topic of findAndSendAgain in ways that find nothing, and sends plain JSON to it.
func explanations(p *page) {
	p.goTo("topics/orders?field=order_id%3D1&from=latest")
	p.waitFor("field: order_id=1")
	p.says(searchDone+" .empty p", "order_id")
	p.goTo("topics/orders?where=custmer.name+%3D+Ada")
	p.says(searchDone+" .empty p", "custmer.name")
	p.search("id = 7 or nme = Ada")
	p.says(searchWarning, "nme")
	p.lists(1, atTheEnd)
	p.inAllLooks("absent")
	p.enter("Send a record")
	p.waitFor("Add a header")
	p.write("Value as", "text")
	p.write("Value", `{"id":1}`)
	p.waitFor(`\"id\":1`)
	p.enter("Send")
	p.says(dialogWarning, "orders-value")
	p.says("dialog[open] footer > [role=status]")
	p.inAllLooks("plain-json")
	p.enter("Send anyway")
	p.awaitSent(0, 203)
	p.enter("Close")
}
