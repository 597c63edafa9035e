//go:build integration

package dev

import (
	"fmt"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/devcluster"
)

const javaSources = "testkit/java/src/main/java/chronik/junit/"

// languages has the sources of the packages for tests, and the form of a parameter NAME in them.
var languages = map[string]struct{ files, parameter string }{
	"Python": {"testkit/python/chronik/_cluster.py", `\bNAME=`},
	"Go":     {"testkit/go/chroniktest/cluster.go testkit/go/chroniktest/faults.go", `"NAME":`},
	"Java":   {javaSources + "Chronik.java " + javaSources + "Target.java", `"NAME",`},
	"Node":   {"testkit/node/src/index.ts", `[{,] "?NAME\b`},
}

var comment = regexp.MustCompile(`(?s:""".*?"""|/\*.*?\*/)|(?m:^\s*//.*)`)

// TestEachLanguageHasAll checks that each package has each option of a fixture, each field of its description, and
// each fault with its parameters. The tests of the packages check what these do.
func TestEachLanguageHasAll(t *testing.T) {
	t.Chdir("../../..")
	shared := &cobra.Command{}
	new(devFlags).register(shared)

	for name, language := range languages {
		var source string
		for file := range strings.FieldsSeq(language.files) {
			source += comment.ReplaceAllString(string(testkit.Must(os.ReadFile(file))), "")
		}
		want := func(what, pattern string) {
			if !regexp.MustCompile(pattern).MatchString(source) {
				t.Errorf("%s lacks %s in %s", name, what, language.files)
			}
		}

		want("the present API version", fmt.Sprintf(`(?i)api_?version += %d\b`, apiVersion))
		shared.Flags().VisitAll(func(f *pflag.Flag) { want("the option "+f.Name, "[\"`]--"+f.Name+`\b`) })
		for field := range reflect.TypeFor[description]().Fields() {
			if key, _, _ := strings.Cut(field.Tag.Get("json"), ","); key != "pid" {
				want("the field "+key, `("|ready\.)`+key+`\b`)
			}
		}
		for _, a := range devcluster.Actions {
			call := `"` + a.Name + `"`
			want("the fault "+a.Name, call)
			for _, p := range a.Params {
				pattern := strings.ReplaceAll(language.parameter, "NAME", p)
				// The languages have a type for the parameters that select a node. The others are in the call.
				if !slices.Contains([]string{"node", "topic", "partition", "group"}, p) {
					pattern = call + ".*" + pattern
				}
				want("the parameter "+p+" of "+a.Name, pattern)
			}
		}
	}
}
