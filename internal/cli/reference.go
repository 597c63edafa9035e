package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// newReference prints docs/cli.md.
func newReference() *cobra.Command {
	return &cobra.Command{
		Use: "reference", Short: "print docs/cli.md", Hidden: true, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			writeReference(c.OutOrStdout(), c.Root())
			return nil
		},
	}
}

const referenceIntro = `# Commands

<!-- Generated from cmd/chronik. Change the commands there and run make docs. -->

'chronik COMMAND --help' describes a command and its flags, with an example.

The exit code is 0 after success, 1 after an error and 2 after a wrong command line. Errors go to stderr as 'chronik: error: …',
usually followed by 'chronik: hint: …'. 'ls' and 'rm' mean 'list' and 'delete'.

Commands that connect to a cluster accept '--bootstrap' and '--client', those for users, ACLs and quotas also '--local': it needs no
password, and so 'chronik user password' helps after one was lost. Commands that list something accept '--json' and '-o wide'.
The ['schema' commands](schemas.md) have '--registry' instead of '--bootstrap'.

| command | purpose |
|---|---|
`

// writeReference writes a table of all commands.
func writeReference(w io.Writer, root *cobra.Command) {
	fmt.Fprint(w, strings.ReplaceAll(referenceIntro, "'", "`"))
	visit(root, func(c *cobra.Command) {
		fmt.Fprintf(w, "| `%s` | %s |\n",
			cell(strings.TrimPrefix(strings.TrimSuffix(c.UseLine(), " [flags]"), "chronik ")), cell(c.Short))
	})
}

// visit calls f with every visible command. It leaves out commands that only group others.
func visit(c *cobra.Command, f func(*cobra.Command)) {
	if c.Hidden || c.Name() == "help" {
		return
	}
	if !c.HasSubCommands() || c.Name() == "dev" {
		f(c)
	}
	for _, sub := range c.Commands() {
		visit(sub, f)
	}
}

// cell escapes text for a cell of a Markdown table.
func cell(text string) string { return strings.ReplaceAll(text, "|", "\\|") }
