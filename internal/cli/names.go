package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/cli/cluster"
)

// aliases are the other names of a verb below every noun, or of one command.
var aliases = map[string][]string{
	"list":     {"ls"},
	"delete":   {"rm", "remove"},
	"describe": {"show"},

	"cluster status": {"describe", "info"},
	"config print":   {"describe", "show"},
	"mirror status":  {"list", "ls", "describe"},
	"quota set":      {"alter"},
}

// hiddenCommand is a command that works, but that neither the help nor the completion lists.
type hiddenCommand struct {
	path string
	// replacement is the command line to use instead. Without one, caller says who runs the command.
	replacement, caller string
}

var hiddenCommands = []hiddenCommand{
	{path: "cluster status", replacement: "status"},
	{path: "cluster health", replacement: "health"},
	{path: "stay-stopped", caller: "the Helm chart, for its value stoppedNodes"},
	{path: "config reference", caller: "the build, for the reference of node settings"},
}

// applyNames gives the commands below root their aliases, and hides the duplicates.
func applyNames(root *cobra.Command) {
	lookup(root, "cluster").AddCommand(cluster.Status(), cluster.Health()) // where rpk has them

	walk(root, func(c *cobra.Command) {
		addAliases(c, aliases[c.Name()]...)
		addAliases(c, aliases[pathOf(c)]...)
	})
	for _, h := range hiddenCommands {
		lookup(root, h.path).Hidden = true
	}
}

func addAliases(c *cobra.Command, names ...string) {
	for _, name := range names {
		if !c.HasAlias(name) {
			c.Aliases = append(c.Aliases, name)
		}
	}
}

// replacementOf returns the command line that replaces a hidden duplicate, or "".
func replacementOf(c *cobra.Command) string {
	if i := slices.IndexFunc(hiddenCommands, func(h hiddenCommand) bool { return h.path == pathOf(c) }); i >= 0 {
		return hiddenCommands[i].replacement
	}
	return ""
}

// lookup returns the command at a path of names or aliases below c, or nil.
func lookup(c *cobra.Command, path string) *cobra.Command {
	for name := range strings.FieldsSeq(path) {
		subs := c.Commands()
		i := slices.IndexFunc(subs, func(sub *cobra.Command) bool { return sub.Name() == name || sub.HasAlias(name) })
		if i < 0 {
			return nil
		}
		c = subs[i]
	}
	return c
}

// walk calls f with c and all commands below it, also the hidden ones.
func walk(c *cobra.Command, f func(*cobra.Command)) {
	f(c)
	for _, sub := range c.Commands() {
		walk(sub, f)
	}
}

// pathOf returns the path of c without the name of the binary, such as "topic create". That of the root is empty.
func pathOf(c *cobra.Command) string {
	_, path, _ := strings.Cut(c.CommandPath(), " ")
	return path
}

// usageOf returns the path of c with its arguments, such as "chronik topic create TOPIC".
func usageOf(c *cobra.Command) string { return strings.TrimSuffix(c.UseLine(), " [flags]") }
