package cli

import (
	"fmt"
	"io"
	"regexp"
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
usually with a hint in the next line. You may write 'ls' for 'list', 'show' for 'describe', and 'rm' for 'delete'.
'-o json' is the same as '--json', and '-o wide' adds columns to many tables.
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
			writeHidden(w)
		},
	}
}

// writeContents writes a table for each group of the commands below c, with links to them.
func writeContents(w io.Writer, c *cobra.Command) {
	for _, s := range sectionsOf(c) {
		fmt.Fprintf(w, "\n| %s | purpose |\n|---|---|\n", strings.ToLower(s.title))
		for _, sub := range s.commands {
			fmt.Fprintf(w, "| %s | %s |\n", commandLink(pathOf(sub)), markdown(sub.Short))
		}
	}
}

func commandLink(path string) string {
	return fmt.Sprintf("[`%s`](#chronik-%s)", path, strings.ReplaceAll(path, " ", "-"))
}

// writeHidden writes the section about the commands that the help does not list.
func writeHidden(w io.Writer) {
	fmt.Fprint(w, "\n## Hidden commands\n\nThese commands work, and `--help` describes their flags.\n")
	fmt.Fprint(w, "\n| command | use instead |\n|---|---|\n")
	for _, h := range hiddenCommands {
		if h.replacement != "" {
			fmt.Fprintf(w, "| `%s` | `%s` |\n", h.path, h.replacement)
		}
	}

	fmt.Fprint(w, "\n| command | called by |\n|---|---|\n")
	for _, h := range hiddenCommands {
		if h.caller != "" {
			fmt.Fprintf(w, "| `%s` | %s |\n", h.path, h.caller)
		}
	}
}

// writeCommand writes the sections of c and of the commands below it.
func writeCommand(w io.Writer, c *cobra.Command, heading string, shared *pflag.FlagSet) {
	fmt.Fprintf(w, "\n%s %s\n\n%s\n", heading, c.CommandPath(), markdown(description(c)))
	writeContents(w, c)
	if !isNoun(c) {
		fmt.Fprintf(w, "\nUsage: `%s`\n\n```sh%s\n```\n", c.UseLine(), strings.ReplaceAll("\n"+c.Example, "\n  ", "\n"))
	}
	if others := writeFlags(w, c, shared); !isNoun(c) && len(others) > 0 {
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
		case same != nil && (same.Usage == f.Usage || f.Name == "output"):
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
