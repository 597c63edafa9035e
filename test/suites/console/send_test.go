//go:build long

package console

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The ids of these schemas follow those of the shop.
const (
	refundKey    = `{"type":"record","name":"RefundKey","fields":[{"name":"order","type":"long"}]}`
	refundSchema = `syntax = "proto3"; package shop;
		message Request { int64 order_id = 1; } message Decision { string reason = 1; int32 cents = 2; }`
)

// TestSendFormats sends JSON in the three formats, for keys and values, and compares the bytes that arrive.
func TestSendFormats(t *testing.T) {
	t.Parallel()
	d := newDeveloper(t)
	d.c.CreateTopic("refunds", 1)
	d.shop.register("refunds-key", "key.avsc", refundKey)
	d.shop.register("refunds-value", "refund.proto", refundSchema)
	d.sendProtobuf()
	d.sendJSONSchema()
	d.sendKeyAndMessage()
	d.sendWithOtherSubject()
	noProblems(t, d.browser, "400.*encode=", "404.*/returns/records")
}

// framed returns a key or value with the id of its schema.
func framed(id byte, payload string) []byte { return append([]byte{0, 0, 0, 0, id}, payload...) }

// refuses presses Send. The form must name the place of the fault, and the topic must get nothing.
func (d developer) refuses(topic, fault string) {
	d.tb.Helper()
	got := d.added(topic, func() {
		d.press("Send")
		d.says("dialog[open] .failure", fault)
	})
	if len(got) > 0 {
		d.tb.Errorf("despite %q, %s has got %s", fault, topic, contentOf(got[0]))
	}
}

// pasteSends runs the command of the form. It must send the same record as the form has.
func (d developer) pasteSends(want *kgo.Record) {
	d.tb.Helper()
	got := d.added(want.Topic, func() { d.paste(d.c) })
	if len(got) != 1 || contentOf(got[0]) != contentOf(want) {
		d.tb.Errorf("the command sends %+v, want %s", got, contentOf(want))
	}
}

func (d developer) sendProtobuf() {
	d.begin("topics/payments?send=new")
	d.waitFor("JSON as Protobuf", `"orderId": 1`)
	d.sends("Send", "payments", &kgo.Record{Value: framed(3, "\x00\x08\x01\x10\x01\x1a\x04text")})
	d.typeInto(dialogField("Value"), `{"order_id": 7, "cents": "many"}`)
	d.refuses("payments", "cents")
	d.typeInto(dialogField("Value"), "{\n\"cents\": }")
	d.refuses("payments", "line 2")
	d.typeInto(dialogField("Value"), `{"order_id": 7, "method": "card"}`)
	d.pasteSends(d.sends("Send", "payments", &kgo.Record{Value: framed(3, "\x00\x08\x07\x1a\x04card")}))
}

func (d developer) sendJSONSchema() {
	d.begin("topics/stock?send=new")
	d.waitFor("JSON as JSON Schema", `"sku": "text"`)
	d.typeInto(dialogField("Key"), "kettle")
	d.typeInto(dialogField("Value"), `{"left": 3}`)
	d.refuses("stock", "sku")
	d.typeInto(dialogField("Value"), `{"sku": "kettle", "lefft": 3}`)
	d.refuses("stock", "lefft")
	want := &kgo.Record{Key: []byte("kettle"), Value: framed(4, `{"sku":"kettle","lefft":3}`)}
	d.sends("Send anyway", "stock", want)
	d.typeInto(dialogField("Value"), `{"sku": "kettle", "left": 9007199254740993}`)
	want.Value = framed(4, `{"sku":"kettle","left":9007199254740993}`)
	d.pasteSends(d.sends("Send", "stock", want))
}

// sendKeyAndMessage sends a key in Avro with the second message of a file of Protobuf, and then a changed copy.
func (d developer) sendKeyAndMessage() {
	d.begin("topics/refunds?send=new")
	d.waitFor("JSON as Avro", "JSON as Protobuf", "--encode key,value")
	d.pick("Message of the value", "shop.Decision")
	d.waitFor(`"reason": "text"`)
	d.want("document.activeElement.ariaLabel", "Message of the value")
	d.typeInto(dialogField("Key"), `{"order": "seven"}`)
	d.refuses("refunds", "order")
	d.typeInto(dialogField("Key"), `{"order": 7}`)
	want := &kgo.Record{Key: framed(5, "\x0e"), Value: framed(6, "\x02\x02\x0a\x04text\x10\x01")}
	d.pasteSends(d.sends("Send", "refunds", want))

	d.pick("Topic", "payments") // its schema lacks the chosen message
	d.says(dialogTitle, "payments")
	d.waitFor(`"orderId": 1`)

	d.begin("topics/refunds?record=0:0")
	d.press("Change and send")
	d.waitFor("schema 6, as the record")
	d.typeInto(dialogField("Key"), `{"order": 8}`)
	d.typeInto(dialogField("Value"), strings.Replace(d.value(dialogField("Value")+".value"), "text", "late", 1))
	want = &kgo.Record{Key: framed(5, "\x10"), Value: framed(6, "\x02\x02\x0a\x04late\x10\x01")}
	d.pasteSends(d.sends("Send", "refunds", want))
}

// sendWithOtherSubject sends to a topic without subjects, and gives a copy the newest version of its schema.
func (d developer) sendWithOtherSubject() {
	d.begin("topics/returns?send=new")
	d.pick("Value as", "JSON as a schema says")
	d.typeInto(dialogField("Value"), `{"cents": 5}`)
	d.refuses("returns", "returns-value")
	d.pick("Subject of the value", "payments-value")
	d.waitFor("JSON as Protobuf")
	d.pasteSends(d.sends("Send", "returns", &kgo.Record{Value: framed(3, "\x00\x10\x05")}))

	current := newOrder(1, 100)
	old := *current
	old.Value = framed(1, string(current.Value[5:len(current.Value)-1])) // without the coupon
	d.send(&old)
	d.begin("topics/orders?record=0:0")
	d.press("Change and send")
	d.waitFor("schema 1, as the record")
	d.sends("Send", "orders", &old)
	d.pick("Subject of the value", "orders-value")
	d.waitFor("version 2")
	d.pasteSends(d.sends("Send", "orders", current))
}
