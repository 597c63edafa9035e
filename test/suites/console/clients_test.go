//go:build long

package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestClients goes from a topic to its writer, and gives that a quota.
func TestClients(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic("orders", 1)
	write := func(id string) *kgo.Client {
		cl := c.Client(kgo.ClientID(id))
		testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())
		return cl
	}
	write("shop")
	c.Must("consume", "orders", "--group", "billing", "--from-beginning", "--max", "1")
	p := b.open("http://" + c.Node(1).Admin + "/console/#/clients")
	p.waitFor("shop")
	write("<b>bold</b>")
	for i := range 15 {
		write(fmt.Sprint("producer-", i)).Close()
	}
	p.waitFor("<b>bold</b>", "producer-*", "many ids", "closed")
	p.checkPage("clients", "flood")
	p.goTo("topics/orders/clients")
	p.waitFor("Writers", "shop", "billing")
	p.checkPage("topics/orders/clients", "flood")
	p.click("shop")
	p.waitFor("1 client", "chronik clients --client-id shop")
	p.click("shop")
	p.waitFor("Last error", "Produce", "Writes", "Quota: none")
	p.checkPage("clients", "details")
	p.click("Close")
	p.click("Quota")
	c.Must("quota", "set", "--user", "ada", "--produce", "50MB")
	p.asks()
	p.fill("Produced bytes a second", "1MB")
	p.waitFor("chronik quota set --client-id shop --produce 1MB", "user ada", "producer_byte_rate")
	p.checkPage("clients", "quota")
	p.click("Set the quota")
	p.succeeds()
	if out := c.Must("quota", "list"); !strings.Contains(out, "shop") || !strings.Contains(out, "1000000") {
		t.Errorf("the quotas: %s", out)
	}
	noProblems(t, b)
}
