package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// helpGroups sorts the commands below a noun into groups, in the order of the help. The root has the empty path.
var helpGroups = map[string][]struct{ title, names string }{
	"": {
		{"Get started", "dev demo start profile"},
		{"Topics and records", "topic produce consume group schema txn apply export"},
		{"Monitoring", "status health ready clients probe verify"},
		{"Operations", "cluster backup snapshot mirror config format advertise"},
		{"Security", "user acl cert quota security"},
		{"Tools", "debug bench completion version"},
	},
	"cluster": {
		{"First start", "init"},
		{"Restarts and upgrades", "may-stop maintenance settings upgrade"},
		{"Scaling", "rebalance drain decommission readmit speed-up"},
		{"Disaster recovery", "recover confirm resume-retention accept-loss"},
	},
	"dev": {
		{"Run and inspect", "run ps assert-fired"},
		{"Inject faults", "kill wipe freeze cut-off slow-down move-leader move-coordinator fail-next"},
		{"Undo faults", "restart heal reset"},
	},
	"group": {
		{"Groups", "list describe settings alter delete"},
		{"Offsets", "reset skip delete-offsets"},
		{"Dead-letter records", "dead-letters redrive dismiss"},
	},
	"mirror": {
		{"Mirrors", "create status alter delete"},
		{"Replication", "pause resume recopy verify"},
		{"Cutover and failover", "check promote forward revert failover"},
	},
	"schema": {
		{"Schemas", "register check list describe delete"},
		{"Settings", "compatibility mode"},
		{"Migration", "import verify takeover"},
	},
	"topic": {
		{"Topics", "create list describe alter clone delete"},
		{"Records", "delete-records empty compact erase erasures"},
	},
	"user": {
		{"Users", "create list password alter delete import"},
		{"Sessions", "sessions disconnect"},
	},
}

// commonVerbs come first, in this order, below a noun that has no groups.
const commonVerbs = "create set list status describe alter use delete"

// helpSection is a group of commands in the help and in the reference.
type helpSection struct {
	title    string
	commands []*cobra.Command
}

// sectionsOf returns the visible commands below c in their groups. Those without a group come last.
func sectionsOf(c *cobra.Command) []helpSection {
	rest := slices.Clone(c.Commands())
	rest = slices.DeleteFunc(rest, func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
	take := func(names string) (taken []*cobra.Command) {
		for name := range strings.FieldsSeq(names) {
			if i := slices.IndexFunc(rest, func(c *cobra.Command) bool { return c.Name() == name }); i >= 0 {
				taken = append(taken, rest[i])
				rest = slices.Delete(rest, i, i+1)
			}
		}
		return taken
	}

	var sections []helpSection
	for _, g := range helpGroups[pathOf(c)] {
		sections = append(sections, helpSection{g.title, take(g.names)})
	}
	title := "Commands"
	if len(sections) > 0 {
		title = "Other commands"
	}
	others := take(commonVerbs)
	if others = append(others, rest...); len(others) > 0 {
		sections = append(sections, helpSection{title, others})
	}
	return sections
}

// visible returns the commands below c that its help lists, in that order.
func visible(c *cobra.Command) (commands []*cobra.Command) {
	for _, s := range sectionsOf(c) {
		commands = append(commands, s.commands...)
	}
	return commands
}

// isNoun reports whether c only groups other commands.
func isNoun(c *cobra.Command) bool { return c.HasSubCommands() && pathOf(c) != "dev" }

// description returns the long text of c, or else its short one as a sentence.
func description(c *cobra.Command) string {
	if c.Short == "" {
		return c.Long
	}
	return cmp.Or(c.Long, strings.ToUpper(c.Short[:1])+c.Short[1:]+".")
}

// printHelp replaces cobra's help, which can sort the commands of a group only by name.
func printHelp(c *cobra.Command, _ []string) {
	w := c.OutOrStdout()
	if text := strings.TrimSpace(description(c)); text != "" {
		fmt.Fprintf(w, "%s\n\n", text)
	}
	if replacement := replacementOf(c); replacement != "" {
		fmt.Fprintf(w, "Prefer 'chronik %s'.\n\n", replacement)
	}

	fmt.Fprintln(w, "Usage:")
	if !isNoun(c) {
		fmt.Fprintf(w, "  %s\n", c.UseLine())
	}
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(w, "  %s COMMAND [flags]\n", c.CommandPath())
	}

	writeSection(w, "Aliases", "  "+strings.Join(c.Aliases, ", "))
	width := 0
	for _, sub := range visible(c) {
		width = max(width, len(sub.Name()))
	}
	for _, s := range sectionsOf(c) {
		var list strings.Builder
		for _, sub := range s.commands {
			fmt.Fprintf(&list, "  %-*s  %s\n", width, sub.Name(), sub.Short)
		}
		writeSection(w, s.title, list.String())
	}
	writeSection(w, "Examples", c.Example)
	writeSection(w, "Flags", flagUsages(c.LocalFlags()))
	writeSection(w, "Global Flags", flagUsages(c.InheritedFlags()))
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(w, "\n'%s COMMAND --help' describes a command.\n", c.CommandPath())
	}
}

// flagUsages lists flags. It hides from pflag which ones are switches, or each of them would get "[=true|false]".
func flagUsages(flags *pflag.FlagSet) string {
	shown := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.VisitAll(func(f *pflag.Flag) {
		plain := *f
		if f.Value.Type() == "bool" {
			plain.Value = struct{ pflag.Value }{f.Value}
		}
		shown.AddFlag(&plain)
	})
	return shown.FlagUsages()
}

// writeSection writes a part of the help, unless it is empty.
func writeSection(w io.Writer, title, body string) {
	if body = strings.TrimRight(body, " \n"); body != "" {
		fmt.Fprintf(w, "\n%s:\n%s\n", title, body)
	}
}
