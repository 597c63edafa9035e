package clientconfig

import (
	"maps"
	"strings"
	"testing"
)

func TestProperties(t *testing.T) {
	got, err := parse(strings.Join([]string{
		`# comment \`, `a = x\`, `   y`, `b:${a}`, `c\ d \u00e4\ud83d\ude00\\ud83d\t\q`, `=no name`, `sasl.password=\u`, `e`,
	}, "\r\n"))
	want := properties{
		"a": {"xy", 2}, "b": {"${a}", 4}, "c d": {"ä😀\\ud83d\tq", 5}, "sasl.password": {`\u`, 7}, "e": {"", 8},
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := parse("\n" + `a=hunter2\u12`); err == nil || strings.Contains(err.Error(), "hunter2") {
		t.Error(err)
	}
}
