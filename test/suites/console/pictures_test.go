//go:build long

package console

import (
	"errors"
	"net/url"
	"os"
	"testing"
	"time"

	"chronik/test/lib/harness"
)

// TestPictures writes the pictures of the documentation anew. It takes five minutes, in which the charts fill.
// With CHRONIK_TEST_PICTURES, it also writes pictures of all pages into that folder.
func TestPictures(t *testing.T) {
	if os.Getenv("CHRONIK_TEST_UPDATE") == "" {
		t.Skip("writes docs/images: set CHRONIK_TEST_UPDATE=1")
	}
	b := start(t)
	c := harness.Start(t, harness.Options{})
	shop{t, c.Client, c.Must, "http://" + c.Node(1).Registry}.open()
	p := b.open("http://" + c.Node(1).Admin + "/console/#/topics") // the list draws the rates that it has seen
	c.Eventually(10*time.Minute, "the charts are filled", func() error {
		var h struct{ Groups map[string][]*float64 }
		err := c.Get(1, "/v1/groups/history", &h)
		if lag := h.Groups["billing"]; err == nil && (len(lag) == 0 || lag[4] == nil) {
			err = errors.New("the lag has no value of four minutes ago")
		}
		time.Sleep(time.Second)
		return err
	})
	p.manual()
	if os.Getenv("CHRONIK_TEST_PICTURES") != "" {
		p.gallery()
	}
	noProblems(t, b)
}

// manual writes the pictures of the documentation. It begins on the list of topics.
func (p *page) manual() {
	p.document("topics", 600, "orders", "Protobuf", "/s")
	p.goTo("groups")
	p.document("groups", 600, "billing", "shipping", "lag up by")
	p.goTo("schemas/orders-value")
	p.document("schemas", 1100, "coupon", "lines added")
	p.goTo("topics/orders?" + url.Values{
		"where": {"status = PAID and total > 900"}, "columns": {"status,total,customer.name,items[0].sku"},
	}.Encode())
	p.document("console-search", 640, "o-1", "PAID", "50 shown")
	p.goTo("")
	p.document("console", 800, "The cluster is healthy", "Throughput")
}

// document waits for the texts, and writes the top of the page into docs/images.
func (p *page) document(name string, height int, texts ...string) {
	p.tb.Helper()
	p.size(1280, height)
	p.waitFor(texts...)
	p.settle()
	p.screenshot("../../../docs/images/"+name+".png", false)
}

// settle waits until the page has loaded its data and drawn it.
func (p *page) settle() {
	p.tb.Helper()
	time.Sleep(500 * time.Millisecond)
	p.await(`!document.body.innerText.includes('Loading')`)
	p.run("new Promise(drawn => requestAnimationFrame(() => requestAnimationFrame(drawn)))")
}

// gallery takes pictures of each page of the shop: in light, in dark, and on a phone.
func (p *page) gallery() {
	for name, path := range map[string]string{
		"overview": "", "topics": "topics", "records": "topics/orders", "record": "topics/orders?record=2:212",
		"payments": "topics/payments", "send": "topics/orders?send=new", "partitions": "topics/orders/partitions",
		"settings": "topics/orders/settings", "topic-groups": "topics/orders/groups", "groups": "groups",
		"stuck": "groups/billing", "queue": "groups/mailer", "schemas": "schemas", "schema": "schemas/orders-value",
		"create": "topics?action=create", "mirrors": "mirrors", "transfers": "transfers", "backups": "snapshots",
		"transactions": "transactions", "security": "security",
	} {
		p.goTo("nowhere")
		p.waitFor("This page does not exist")
		p.goTo(path)
		p.threeLooks(name)
	}
}

func (p *page) threeLooks(name string) {
	for _, look := range []struct {
		name, colors  string
		width, height int
	}{{"phone", "light", 390, 844}, {"dark", "dark", 1280, 800}, {"light", "light", 1280, 800}} {
		p.size(look.width, look.height)
		p.colors(look.colors)
		p.settle()
		p.screenshot(os.Getenv("CHRONIK_TEST_PICTURES")+"/"+look.name+"-"+name+".png", false)
	}
}
