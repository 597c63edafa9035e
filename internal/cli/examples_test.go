//go:build integration

package cli

import (
	"errors"
	"regexp"
	"slices"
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

// exampleArgs returns the arguments of the first call of chronik in a line for a shell.
func exampleArgs(line string) []string {
	_, call, _ := strings.Cut(line, "chronik ")
	args := words(strings.TrimRight(call, ")\n"))
	if end := slices.IndexFunc(args, func(arg string) bool { return strings.ContainsAny(arg[:1], "|<>#") }); end >= 0 {
		return args[:end]
	}
	return args
}

// TestExamples checks that every command has a description, and examples with its current name and with valid flags
// and arguments. test/suites/cli runs them.
func TestExamples(t *testing.T) {
	walk(newRoot(), func(c *cobra.Command) {
		if !c.Hidden && (c.Short == "" || strings.TrimSpace(c.Example) == "") {
			t.Errorf("%s lacks a description, or an example in examples.go", c.CommandPath())
		}
		for line := range strings.Lines(c.Example) {
			if !strings.HasPrefix(line, "  ") || !strings.Contains(line, c.CommandPath()) {
				t.Errorf("%s: the example %q is not indented, or has another name", c.CommandPath(), line)
			}
			if err := parseExample(line); err != nil {
				t.Errorf("%s: %v", line, err)
			}
		}
	})
}

func parseExample(line string) error {
	c, rest, err := newRoot().Find(exampleArgs(line))
	if err != nil {
		return err
	}
	if isNoun(c) {
		return errors.New("no such command")
	}
	if err := c.ParseFlags(rest); err != nil {
		return err
	}
	return c.ValidateArgs(c.Flags().Args())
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
		"__complete topic create t -o ":                     "json\n:4",
		"__complete produce t --input ":                     "csv\n",
		"__complete group alter g --delete-config ":         "share.auto.offset.reset\n",
		"__complete group alter g --config ":                "share.auto.offset.reset=\n",
		"__complete mirror forward old ":                    "on\noff\n",
		"__complete schema register s --format ":            "protobuf\n",
		"__complete dev fail-next --request ":               "Produce\n",
		"__completeNoDesc produce t --acks ":                "all\n",
		"__complete acl mode ":                              "audit\n",
		"__complete cert revoke a.pem ":                     ":0\n",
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
	if !isNoun(c) {
		f(c)
	}
	for _, sub := range visible(c) {
		visit(sub, f)
	}
}
