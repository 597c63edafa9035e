//go:build integration

package cli

import (
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/testkit"
)

// TestHelpGroups checks that the table of groups and the tree have the same commands.
func TestHelpGroups(t *testing.T) {
	const mostUngrouped = 7
	walk(newRoot(), func(c *cobra.Command) {
		var grouped, listed []string
		for _, g := range helpGroups[pathOf(c)] {
			grouped = append(grouped, strings.Fields(g.names)...)
		}
		for _, sub := range visible(c) {
			listed = append(listed, sub.Name())
		}
		if (grouped != nil || len(listed) > mostUngrouped) && !slices.Equal(grouped, listed) {
			t.Errorf("%s has the commands %v, but helpGroups has %v", c.CommandPath(), listed, grouped)
		}
	})

	_, out, _ := chronik(t, "--help")
	if strings.Contains(out, "stay-stopped") {
		t.Errorf("the help of the root has a hidden command:\n%s", out)
	}
	testkit.Golden(t, "the root", out)

	_, out, _ = chronik(t, "help", "cluster", "status")
	testkit.Golden(t, "a duplicate", linesWith(out, "chronik status"))
}

// TestNames checks that the usual synonyms lead to their commands, and that none is ambiguous.
func TestNames(t *testing.T) {
	root := newRoot()
	for _, c := range [][3]string{
		{"acl", "remove", "delete"},
		{"acl", "rm", "delete"},
		{"cert", "show", "describe"},
		{"cluster", "health", "health"},
		{"cluster", "status", "status"},
		{"dev", "start", "restart"},
		{"mirror", "list", "status"},
		{"quota", "remove", "delete"},
		{"schema", "show", "describe"},
		{"snapshot", "show", "describe"},
		{"topic", "ls", "list"},
	} {
		if found, _, err := root.Find(c[:2]); err != nil || pathOf(found) != c[0]+" "+c[2] {
			t.Errorf("%v leads to %q: %v", c, pathOf(found), err)
		}
	}
	walk(root, func(c *cobra.Command) {
		for _, alias := range c.Aliases {
			others := slices.DeleteFunc(slices.Clone(c.Parent().Commands()), func(other *cobra.Command) bool {
				return other == c || (other.Name() != alias && !other.HasAlias(alias))
			})
			if len(others) > 0 {
				t.Errorf("%s shares the name %s with %s", c.CommandPath(), alias, others[0].Name())
			}
		}
	})
}

// TestNamesOfRelease010 checks that a script with a name that is gone gets a usage error, and runs nothing.
func TestNamesOfRelease010(t *testing.T) {
	t.Setenv("CHRONIK_BOOTSTRAP", testkit.Addr(t))
	for name, rest := range map[string]string{
		"restore": "--from file:///backup --node-id 1", "topic restore": "orders --at last",
		"snapshot forget": "orders --yes", "snapshot verify": "--all", "acl add": "--user anna --produce orders",
		"cluster release": "--yes", "cluster remove-node": "4", "group retry": "jobs --all", "schema level": "--set NONE",
	} {
		words := strings.Fields(name)
		for _, line := range []string{name, name + " " + rest} {
			var out, errs strings.Builder
			code := Run(t.Context(), strings.Fields(line), strings.NewReader(""), &out, &errs)
			if code != 2 || out.Len() > 0 || !strings.Contains(errs.String(), `has no command "`+words[len(words)-1]) {
				t.Errorf("%s: exit code %d: %s%s", line, code, &out, &errs)
			}
		}
	}
}

// TestReferenceListsHiddenCommandsOnce checks that a duplicate has a row with its replacement, and no section.
func TestReferenceListsHiddenCommandsOnce(t *testing.T) {
	_, out, _ := chronik(t, "reference")
	for _, h := range hiddenCommands {
		if strings.Count(out, "\n| `"+h.path+"` | ") != 1 || strings.Contains(out, "# chronik "+h.path+"\n") {
			t.Errorf("%s: want one row and no section", h.path)
		}
	}
	if strings.Index(out, "## chronik dev\n") > strings.Index(out, "## chronik acl\n") {
		t.Error("the sections do not follow the groups")
	}
}

// TestOutputJSON checks that -o json works in every command that has the switch --json.
func TestOutputJSON(t *testing.T) {
	walk(newRoot(), func(c *cobra.Command) {
		json := c.Flag("json")
		if json == nil || json.Value.Type() != "bool" {
			return
		}
		if err := c.ParseFlags([]string{"-o", "json"}); err != nil {
			t.Errorf("%s: %v", c.CommandPath(), err)
			return
		}
		// ui.Listing reads -o itself. So does consume, where it is also the offset.
		readsItself := strings.Contains(c.Flag("output").Usage, "wide") || pathOf(c) == "consume"
		if !readsItself && (!json.Changed || json.Value.String() != "true") {
			t.Errorf("%s: -o json does not set --json", c.CommandPath())
		}
	})
	for _, command := range []string{"version", "config check", "config print"} {
		_, want, _ := chronik(t, strings.Fields(command+" --json")...)
		if code, got, errs := chronik(t, strings.Fields(command+" -o json")...); code != 0 || got != want {
			t.Errorf("%s -o json: exit code %d, %.100q, %s", command, code, got, errs)
		}
	}
}

// TestHabits checks the hints for misspelled flags, and for the command lines of other tools.
func TestHabits(t *testing.T) {
	// If a later change makes one of these lines valid, it must not reach a real cluster.
	l := testkit.Must(net.Listen("tcp", "127.0.0.1:0"))
	defer func() { _ = l.Close() }()
	t.Setenv("CHRONIK_BOOTSTRAP", l.Addr().String())

	for _, line := range []string{
		"topic create t --partitons 3",
		"topic list --bootstarp x",
		"topic delete t --dry",
		"topic delete t -dry-run",
		"topic delete t --dry-run-only",
		"topic list --nonsense",
		"topic describe --topic t",
		"group describe --group g",
		"topic --topic t --describe",
		"acl --add --allow-principal User:a",
		"group --reset-offsets --execute",
		"cluster rebalance --execute",
		"topic list --consumer.config f",
		"produce t -X acks=1",
		"-L",
		"-t t -C",
		"-P -t t",
		"topic consume t -n 3",
		"topic add-partitions t",
		"topic create t --replicas 3",
		"produce t --replication-factor 3",
		"topic list --format json",
		"topic create t --set retention.ms=1",
		"dev --config a=b",
		"decommission 4",
		"node decommission 4",
		"schema create s",
		"topic delete-records t --offset 4",
		"user foo",
		"profile set a",
		"consume t -r",
		"consume t -p 0,2",
		"consume t --partitions 0,2",
		"topic delete-records t -p 0-2",
		"health --wait",
		"health --wait --json",
		"topic compact t --wait 1m",
		"topic compact t --wait=1m",
		"backup restore t --wait",
	} {
		var out, errs strings.Builder
		code := Run(t.Context(), strings.Fields(line), strings.NewReader(""), &out, &errs)
		if code != 2 || out.Len() > 0 || !strings.Contains(errs.String(), "chronik: hint: ") {
			t.Errorf("chronik %s: exit code %d, stderr %q; want 2 and a hint", line, code, &errs)
		}
		testkit.Golden(t, line, errs.String())
	}
	golden(t, "a setting in place of a file", 1, "config", "check", "--config", "node.id=2")
}

// TestHabitsNameRealCommands checks that each row of the tables applies to a command, and advises what exists.
func TestHabitsNameRealCommands(t *testing.T) {
	root := newRoot()
	var advice []string
	for _, h := range flagHabits {
		applies := false
		walk(root, func(c *cobra.Command) { applies = applies || h.appliesTo(c) })
		if !applies {
			t.Errorf("%s: no command has %s", h.flags, h.where)
		}
		advice = append(advice, h.advice)
	}
	for _, text := range commandHabits {
		advice = append(advice, text)
	}
	for _, h := range hiddenCommands {
		advice = append(advice, "'chronik "+h.replacement+"'")
	}

	quoted := regexp.MustCompile(`'chronik ([a-z][a-z -]*?)( [A-Z-][^']*)?'`)
	for _, m := range quoted.FindAllStringSubmatch(strings.Join(advice, "\n"), -1) {
		c := lookup(root, m[1])
		if c == nil {
			t.Errorf("%s: no such command", m[0])
			continue
		}
		for word := range strings.FieldsSeq(m[2]) {
			if name, ok := strings.CutPrefix(word, "--"); ok && c.Flag(name) == nil {
				t.Errorf("%s: no flag %s", m[0], word)
			}
		}
	}
}

// TestCompletionAsksTheCluster checks that each argument gets the names of its own kind.
func TestCompletionAsksTheCluster(t *testing.T) {
	o, settings := &operator{t: t}, map[string]string{}
	o.kafka, _ = startNodeWith(t, settings)
	source, _ := startNode(t)
	o.shows("health --wait 30s")
	o.shows("health --wait 30s --bootstrap " + source)
	o.shows("topic create plain")
	o.shows("user create alice --superuser --local " + settings["node.data_dir"])
	o.shows("mirror create old --exclude __* --from " + source)

	for _, c := range []struct{ command, rest, want string }{
		{"mirror promote", "", "old\n"},
		{"mirror promote", "old", "plain\n"},
		{"mirror create", "", ""},
		{"topic clone", "plain", ""},
		{"user delete", "", "alice\n"},
		{"acl list", "--user", "alice\n"},
		{"cluster decommission", "", "1\n"},
	} {
		target := " --bootstrap " + o.kafka
		if c.want == "alice\n" { // only a superuser may list users
			target = " --local " + settings["node.data_dir"]
		}
		args := strings.Fields("__complete " + c.command + target + " " + c.rest)
		_, out, _ := chronik(t, append(args, "")...)
		if names := strings.TrimSuffix(out, ":4\n"); !strings.Contains(names, c.want) || (c.want == "" && names != "") {
			t.Errorf("%s %s: %q, want %q", c.command, c.rest, out, c.want)
		}
	}
}

// TestManualRunsNoHiddenCommand: what a user is told to run is in the help and in the reference.
func TestManualRunsNoHiddenCommand(t *testing.T) {
	for _, page := range testkit.Must(filepath.Glob("../../docs/*/*.md")) {
		if strings.Contains(page, "internals") {
			continue
		}
		text := string(testkit.Must(os.ReadFile(page)))
		for _, h := range hiddenCommands {
			if regexp.MustCompile(`chronik ` + h.path + `\b`).MatchString(text) {
				t.Errorf("%s names the hidden command %q", page, h.path)
			}
		}
	}
}
