package apply

import (
	"fmt"
	"testing"

	"chronik/internal/base/testkit"
)

func TestFileOfValues(t *testing.T) {
	open := func(string) ([]byte, error) { return []byte("{\"id\": 1, \"value\": 2}\r\n\r\n\"a\""), nil }
	f, err := parse("f", []byte("topics: {a: {records: {values: x}}}"), true, open)
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, s := range f.topics[0].records {
		got = append(got, s.origin+string(s.Value))
	}
	if fmt.Sprint(got) != `[x:1: {"id":1,"value":2} x:3: "a"]` {
		t.Errorf("the values are %s", got)
	}
	_, err = parse("f", []byte("topics: {a: {records: x}}"), true, open)
	testkit.GoldenErr(t, "values in place of records", err)
}
