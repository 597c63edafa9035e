//go:build integration

package cli

import (
	"net/http/httptest"
	"testing"
)

func TestSearchDeadLetters(t *testing.T) {
	o := withDeadLetters(t)
	registry := httptest.NewServer(&cannedRegistry{answers: map[string]string{
		"GET /schemas/ids/7": `{"schema":"{\"type\":\"record\",\"name\":\"J\",` +
			`\"fields\":[{\"name\":\"total\",\"type\":\"int\"}]}"}`,
	}})
	defer registry.Close()
	avro := func(total byte) []byte { return []byte{0, 0, 0, 0, 7, 2 * total} }
	o.produce(madeDeadLetter("jobs", "orders", 0, avro(5)), madeDeadLetter("jobs", "orders", 1, avro(9)),
		madeDeadLetter("others", "orders", 2, avro(20)))
	list := "group dead-letters jobs --registry " + registry.URL
	o.shows(list, `{"total":5}`, `{"total":9}`)
	o.shows(list+" --where total>6", "VALUE\n0:1 waiting")
	o.says(list + " --where total>10")
	o.says(list+" --where totl>6", "totl")
	o.says("group dead-letters jobs --where total>6")
	if got := o.waiting(); got != "0:0 0:1" {
		t.Errorf("after the searches, these wait: %s", got)
	}
}
