//go:build integration

package cli

import (
	"encoding/json"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// csvSchemas have the same fields in each format.
var csvSchemas = map[string]string{
	"AVRO": `{"type":"record","name":"Order","fields":[{"name":"order_id","type":"int"},{"name":"zip","type":"string"},
		{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":1}},
		{"name":"paid","type":["null","boolean"]},
		{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}`,
	"JSON": `{"type":"object","properties":{"order_id":{"type":"integer"},"zip":{"type":"string"},
		"price":{"type":"number"},"paid":{"oneOf":[{"type":"null"},{"type":"boolean"}]},
		"at":{"type":"string","format":"date-time"}}}`,
	"PROTOBUF": `syntax = "proto3"; import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
		message Order { int32 order_id = 1; string zip = 2; double price = 3; google.protobuf.BoolValue paid = 4;
		google.protobuf.Timestamp at = 5; }`,
}

func TestCSVGetsTheTypesOfItsSchema(t *testing.T) {
	o := newOperator(t)
	const table = "\ufeffOrder ID;ZIP;Price;Paid;At\r\n7;01067;1.234,5;TRUE;24.12.2026 18:00\r\n;;;;\r\n"
	for format, text := range csvSchemas {
		answer := string(testkit.Must(json.Marshal(map[string]any{"id": 1, "schemaType": format, "schema": text})))
		const key = `{"id":2,"schema":"\"long\""}`
		server := httptest.NewServer(&cannedRegistry{answers: map[string]string{
			"GET /subjects/" + format + "-value/versions/latest": answer, "GET /schemas/ids/1": answer,
			"GET /subjects/" + format + "-key/versions/latest": key, "GET /schemas/ids/2": key,
		}})
		defer server.Close()
		o.shows("topic create " + format + " --partitions 1")
		topic := format + " --registry " + server.URL
		line := "produce " + topic + " --input csv --encode key,value --key-column order_id --time-zone Europe/Berlin"
		if out, code := o.run(line, table); code != 0 {
			t.Fatalf("%s: %s", format, out)
		}
		o.shows("consume "+topic+" --from-beginning --exit-at-end --json", `"key_decoded":7`,
			`d":7,"zip":"01067","price":1234.5,"paid":true,"at":"2026-12-24T17:00:00`)
	}

	micros := string(testkit.Must(json.Marshal(map[string]any{"id": 1, "schema": `{"type":"record","name":"R","fields":[
		{"name":"at","type":["null",{"type":"long","logicalType":"timestamp-micros"}]}]}`})))
	server := httptest.NewServer(&cannedRegistry{answers: map[string]string{
		"GET /subjects/orders-value/versions/latest": micros, "GET /schemas/ids/1": micros,
	}})
	defer server.Close()
	o.fed("produce orders --input csv --encode value --registry "+server.URL, "at\n1798135200250\n", 1)
}

func TestCSVTellsWhatWasSent(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create t --partitions 1 --config cleanup.policy=compact")
	const table, line = "id,n\na,1\nb,2\nc,x\nd,4\n", "produce t --input csv --key-column id --column-type n=integer"
	file := writeText(t, filepath.Join(t.TempDir(), "t.csv"), table)
	o.refuses(line + " --file " + file)
	o.fed(line, table, 1)
	if out := o.shows("consume t --from-beginning --exit-at-end", `{"id":"b","n":2}`); strings.Count(out, "{") != 2 {
		t.Errorf("the topic has %s", out)
	}
	o.fed(line+" --batch-records 1", "id,n\ne,5\n,6\n", 1)
	o.misused("produce t --key-column id")
}

func TestDeliverAtSetsTheHeader(t *testing.T) {
	o := newOperator(t)
	o.misused("produce orders --deliver-at 1790000000")
	o.refuses("produce orders --deliver-at 10m")
	o.shows("topic alter orders --config share.deliver.at.enable=true")
	if out, code := o.run("produce orders --deliver-at 2020-01-01T00:00:00.0001Z", "job\n"); code != 0 {
		t.Fatal(out)
	}
	o.shows("consume orders --from-beginning --exit-at-end --json", "chronik.deliver.at", "1577836800001")
}
