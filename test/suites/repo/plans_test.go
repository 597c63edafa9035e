package repo

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestGuardsOfCIExist keeps a renamed test from leaving CI unnoticed: 'go test -run' passes if nothing matches.
func TestGuardsOfCIExist(t *testing.T) {
	t.Chdir(root)
	plan := readFile(t, ".ci/run")

	var tests []string
	suites := regexp.MustCompile(`(?m)^suites=\(\./test/suites/\{(.*)\}\)$`).FindStringSubmatch(plan)
	if suites == nil {
		t.Fatal(".ci/run has no list of suites")
	}
	for suite := range strings.SplitSeq(suites[1], ",") {
		for _, file := range testkit.Must(filepath.Glob("test/suites/" + suite + "/*_test.go")) {
			tests = append(tests, regexp.MustCompile(`(?m)^func Test\w+`).FindAllString(readFile(t, file), -1)...)
		}
	}

	lists := regexp.MustCompile(`(?m)^(?:durability|transactions|authorization)\+?='(.*)'$`).FindAllStringSubmatch(plan, -1)
	if len(lists) < 3 {
		t.Fatalf(".ci/run has %d lists of guards", len(lists))
	}
	for _, list := range lists {
		for name := range strings.SplitSeq(strings.TrimPrefix(list[1], "|"), "|") {
			if !slices.ContainsFunc(tests, regexp.MustCompile("^func Test"+name+"$").MatchString) {
				t.Errorf(".ci/run names Test%s, which its suites do not have", name)
			}
		}
	}
}
