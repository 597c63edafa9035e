package cli

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
)

const referenceIntro = `# Commands

<!-- Generated from internal/cli. Change the commands there, and run make docs. -->

This page has every command with its flags and an example. 'chronik COMMAND --help' prints the same for one command.

The exit code is 0 after success, 1 after an error, and 2 after a wrong command line. An error goes to standard error,
usually with a hint in the next line. You may write 'ls' for 'list', and 'rm' for 'delete'.
`

// newReference returns the command that prints docs/reference/commands.md.
func newReference() *cobra.Command {
	return &cobra.Command{
		Use: "reference", Short: "print the reference of all commands", Hidden: true, Args: cobra.NoArgs,
		Run: func(c *cobra.Command, _ []string) {
			w, shared := c.OutOrStdout(), &cobra.Command{}
			(&connect.Bootstrap{}).RegisterLocal(shared)
			(&ui.Listing{}).Register(shared)
			(&ui.Consent{}).Register(shared)
			fmt.Fprint(w, strings.ReplaceAll(referenceIntro, "'", "`"))
			writeContents(w, c.Root())
			fmt.Fprint(w,
				"\n## Shared flags\n\nMany commands have these flags. Each command names those that it has.\n")
			writeFlags(w, shared, &pflag.FlagSet{})
			for _, noun := range visible(c.Root()) {
				writeCommand(w, noun, "##", shared.LocalFlags())
			}
		},
	}
}

// visible returns the commands below c that its help lists.
func visible(c *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(c.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
}

// writeContents writes a table with links to the commands below c.
func writeContents(w io.Writer, c *cobra.Command) {
	for i, sub := range visible(c) {
		path := sub.CommandPath()
		fmt.Fprintf(w, "%s| [`%s`](#%s) | %s |\n", ui.Either(i == 0, "\n| command | purpose |\n|---|---|\n", ""),
			strings.TrimPrefix(path, "chronik "), strings.ReplaceAll(path, " ", "-"), markdown(sub.Short))
	}
}

// writeCommand writes the sections of c and of the commands below it.
func writeCommand(w io.Writer, c *cobra.Command, heading string, shared *pflag.FlagSet) {
	text := cmp.Or(c.Long, strings.ToUpper(c.Short[:1])+c.Short[1:]+".")
	fmt.Fprintf(w, "\n%s %s\n\n%s\n", heading, c.CommandPath(), markdown(text))
	writeContents(w, c)
	if c.Example != "" {
		fmt.Fprintf(w, "\nUsage: `%s`\n\n```sh%s\n```\n", c.UseLine(), strings.ReplaceAll("\n"+c.Example, "\n  ", "\n"))
	}
	if others := writeFlags(w, c, shared); c.Example != "" && len(others) > 0 {
		fmt.Fprintf(w, "\nShared flags: %s.\n", strings.Join(others, ", "))
	}
	for _, sub := range visible(c) {
		writeCommand(w, sub, heading+"#", shared)
	}
}

// writeFlags writes a table of the flags that c defines. It returns the names of those that are described elsewhere.
func writeFlags(w io.Writer, c *cobra.Command, shared *pflag.FlagSet) (others []string) {
	header, local := "\n| flag | value | default | meaning |\n|---|---|---|---|\n", c.LocalFlags()
	c.Flags().VisitAll(func(f *pflag.Flag) {
		switch same := shared.Lookup(f.Name); {
		case f.Hidden || f.Name == "help":
		case same != nil && same.Usage == f.Usage:
			others = append(others, "`--"+f.Name+"`")
		case local.Lookup(f.Name) == nil:
			noun := c.Parent().CommandPath()
			others = append(others, fmt.Sprintf("[`--%s`](#%s)", f.Name, strings.ReplaceAll(noun, " ", "-")))
		default:
			fmt.Fprint(w, header, flagRow(f))
			header = ""
		}
	})
	return others
}

// valueKinds are the reader's words for the types of flags, without their sizes.
var valueKinds = map[string]string{
	"string": "text", "stringArray": "text", "stringSlice": "list", "intSlice": "list",
	"int": "number", "uint": "number", "float": "number", "duration": "duration", "format": "text",
}

// flagRow returns the row of a flag. A flag without a value has an empty cell there.
func flagRow(f *pflag.Flag) string {
	meaning, byDefault, _ := strings.Cut(markdown(f.Usage), "; default: ")
	if value := strings.Trim(f.DefValue, "[]"); byDefault == "" && value != "" && value != "false" {
		byDefault = "`" + value + "`"
	}
	return fmt.Sprintf("| `%s--%s` | %s | %s | %s |\n", ui.Either(f.Shorthand == "", "", "-"+f.Shorthand+", "), f.Name,
		valueKinds[strings.TrimRight(f.Value.Type(), "12346")], byDefault, meaning)
}

// special matches the parts of a help text that are code already, those that become code, and the characters that have
// a meaning in Markdown.
var special = regexp.MustCompile("(?m)^    .*|`[^`]*`|'chronik [^']*'|\\B--[a-z][a-z-]*|[*<|\\\\]|\\b_")

// markdown returns a help text as Markdown.
func markdown(text string) string {
	return special.ReplaceAllStringFunc(text, func(s string) string {
		switch s[0] {
		case ' ', '`':
			return s
		case '\'', '-':
			return "`" + strings.Trim(s, "'") + "`"
		}
		return `\` + s
	})
}
