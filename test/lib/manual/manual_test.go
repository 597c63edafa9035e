package manual

import (
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	page := strings.ReplaceAll(`## One

1. Save this, with your names,
   as ~a.yml~:

   ~~~yaml
   a:
     b: 1
   ~~~

### Below

~~~sh
## no heading
~~~

~~~text
ok
~~~

## Two

~~~sh
true
~~~

Otherwise it prints:

~~~text
no output of the block
~~~
`, "~", "`")
	want := []*Block{
		{Section: "One", Language: "yaml", Text: "a:\n  b: 1\n", File: "a.yml"},
		{Section: "One", Language: "sh", Text: "## no heading\n", Output: "ok\n"},
		{Section: "Two", Language: "sh", Text: "true\n"},
	}
	if got := parse("page", page).Blocks; !reflect.DeepEqual(got, want) {
		for _, b := range got {
			t.Errorf("%+v", *b)
		}
		t.Fail()
	}
}

func TestMissing(t *testing.T) {
	const output = "NODE   STATE\n12     up\nhealthy: 12 nodes (all)\n"
	for sample, want := range map[string]string{
		"NODE STATE\n…\nhealthy: 3 nodes (…)\n": "",
		"healthy: …\nNODE STATE\n":              "NODE STATE\n",
		"healthy\n":                             "healthy\n",
		"1 down\n":                              "1 down\n",
	} {
		if got := Missing(sample, output); got != want {
			t.Errorf("%q lacks %q, want %q", sample, got, want)
		}
	}
}
