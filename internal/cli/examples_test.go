package cli

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// words splits a command line at blanks that are not in single quotes.
func words(line string) []string {
	var out []string
	for _, w := range regexp.MustCompile(`(?:[^ ']|'[^']*')+`).FindAllString(line, -1) {
		out = append(out, strings.ReplaceAll(w, "'", ""))
	}
	return out
}

// TestExamples checks that every command has an example with valid flags and arguments. test/cli runs them.
func TestExamples(t *testing.T) {
	visit(newRoot(), func(c *cobra.Command) {
		if c.Example == "" {
			t.Errorf("%s has no example in examples.go", c.CommandPath())
		}
	})
	for line := range strings.Lines(examples) {
		at := strings.Index(line, "chronik ")
		root := newRoot()
		c, rest, err := root.Find(words(strings.TrimRight(line[at+len("chronik "):], ")\n")))
		if err == nil {
			err = c.ParseFlags(rest)
		}
		if err == nil {
			err = c.ValidateArgs(c.Flags().Args())
		}
		if err != nil || c.HasSubCommands() && c.Name() != "dev" {
			t.Errorf("%s: %v", line, err)
		}
	}
}

// TestCompletion checks that each kind of value is completed.
func TestCompletion(t *testing.T) {
	for line, want := range map[string]string{
		"__complete produce t --compression z":              "zstd\n",
		"__complete group reset g --to e":                   "earliest\n",
		"__complete topic list -o ":                         "wide\njson\n",
		"__complete start --set node.":                      "node.id=\n",
		"__complete topic create t --config ":               "retention.ms=\n",
		"__complete topic alter t --config cleanup.policy=": "cleanup.policy=compact\n",
		"__complete topic alter t --delete-config ":         "retention.ms\n",
		"__complete completion f":                           "fish\n",
		"completion bash":                                   "__start_chronik",
		"completion zsh --no-descriptions":                  "#compdef chronik",
		"--version":                                         "chronik " + version + " go",
	} {
		args := strings.Fields(line)
		if strings.HasSuffix(line, " ") {
			args = append(args, "")
		}
		if code, out, errs := chronik(t, args...); code != 0 || !strings.Contains(out, want) {
			t.Errorf("%s: exit code %d, %.300q, %s", line, code, out, errs)
		}
	}
}

// visit calls f with every visible command. It leaves out commands that only group others.
func visit(c *cobra.Command, f func(*cobra.Command)) {
	if !c.HasSubCommands() || c.Name() == "dev" {
		f(c)
	}
	for _, sub := range visible(c) {
		visit(sub, f)
	}
}
