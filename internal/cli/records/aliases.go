package records

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
)

// This file translates the spellings of kcat, rpk and Kafka's console tools to the flags of produce and consume. The
// translation runs before all checks, so that no other code knows these spellings.

// alias is a hidden flag that stands for another one.
type alias struct {
	name, short string
	// target is the flag that it sets. Without one, the alias has no effect.
	target string
	// fixed is the target's value, if the alias takes none.
	fixed string
}

var consumeAliases = []alias{
	{name: "count", short: "c", target: "max"},
	{name: "num", target: "max"},
	{name: "max-messages", target: "max"},
	{name: "consumer-group", short: "G", target: "group"},
	{name: "partitions", target: "partition"},
	{name: "isolation-level", target: "isolation"},
	{name: "read-committed", target: "isolation", fixed: "read_committed"},
	{name: "json-envelope", short: "J", target: "json", fixed: "true"},
	{name: "consumer", short: "C", fixed: "true"},
	{name: "no-status", short: "q", fixed: "true"},
	{name: "unbuffered", short: "u", fixed: "true"},
}

var produceAliases = []alias{
	{name: "lines-from", short: "l", target: "file"},
	{name: "producer", short: "P", fixed: "true"},
}

// registerAliases adds the aliases, and -t for the topic.
func registerAliases(c *cobra.Command, aliases []alias) {
	for _, a := range append([]alias{{name: "topic", short: "t"}}, aliases...) {
		if a.fixed != "" {
			c.Flags().BoolP(a.name, a.short, false, "")
		} else {
			c.Flags().StringArrayP(a.name, a.short, nil, "")
		}
		c.Flag(a.name).Hidden = true
	}
}

// valuesOf returns the values of a flag that is a string array.
func valuesOf(c *cobra.Command, name string) []string {
	return c.Flag(name).Value.(interface{ GetSlice() []string }).GetSlice()
}

// topicsOf returns the topics of -t and of the arguments.
func topicsOf(c *cobra.Command, args []string) []string {
	return append(valuesOf(c, "topic"), args...)
}

// withTopicFlag makes a check of the arguments count the topics of -t, too.
func withTopicFlag(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(c *cobra.Command, args []string) error { return check(c, topicsOf(c, args)) }
}

// translation sets flags on behalf of their other spellings.
type translation struct {
	c *cobra.Command
	// meanings has a sentence for each spelling, because later errors name only the flag that it stands for.
	meanings []string
}

// set sets a flag. It refuses to replace another value.
func (t *translation) set(spelling, name, value string) error {
	flag := t.c.Flag(name)
	if flag.Changed && flag.Value.String() != value {
		return ui.Usagef("%s means --%s, which already has the value %q", spelling, name, flag.Value)
	}
	if err := t.c.Flags().Set(name, value); err != nil {
		return ui.Usagef("%s: %w", spelling, ui.FlagError(err))
	}
	t.meanings = append(t.meanings, spelling+" sets --"+name)
	return nil
}

// explain adds the meanings to an error about the command line.
func (t *translation) explain(err error) error {
	if err == nil || len(t.meanings) == 0 || hint.Of(err) != "" {
		return err
	}
	return hint.With(err, strings.Join(t.meanings, "; "))
}

func (t *translation) applyAliases(aliases []alias) error {
	for _, a := range aliases {
		flag := t.c.Flag(a.name)
		if !flag.Changed || a.target == "" || flag.Value.String() == "false" {
			continue
		}
		spelling, values := ui.Either(a.short != "", "-"+a.short, "--"+a.name), []string{a.fixed}
		if a.fixed == "" {
			values = valuesOf(t.c, a.name)
		}
		for _, value := range values {
			if err := t.set(spelling, a.target, value); err != nil {
				return err
			}
		}
	}
	return nil
}

// translate applies the other spellings of the flags of consume.
func (f *consumeFlags) translate(t *translation) error {
	if err := t.applyAliases(consumeAliases); err != nil {
		return err
	}
	for _, text := range f.offsetTexts {
		if err := f.translateOffset(t, text); err != nil {
			return err
		}
	}
	if flag := t.c.Flag("output"); flag.Changed {
		if flag.Value.String() != "json" {
			return ui.Usagef("--output %q: want json; --format and --csv choose other formats", flag.Value)
		}
		f.json = true
	}
	if err := translateFormat(t); err != nil {
		return err
	}
	if f.format == "json" {
		f.json = true
	}
	return nil
}

// offsetForms lists the values of --offset for its errors.
const offsetForms = "want an offset, -N for the last N records, FIRST:END, beginning, end or json"

// translateOffset applies one value of --offset, which is also -o.
func (f *consumeFlags) translateOffset(t *translation, text string) error {
	spelling := "--offset " + text
	if n, err := strconv.ParseInt(text, 0, 64); err == nil && text[0] != '-' {
		if text[0] == '+' {
			ui.Warn(t.c.ErrOrStderr(), spelling+" is an absolute offset, and not relative to the first one as in rpk")
		}
		f.offset = n
		return nil
	}

	kind, millis, isTime := strings.Cut(text, "@")
	first, end, isRange := strings.Cut(text, ":")
	switch {
	case text == "json":
		f.json = true
		return nil
	case text == "stored" && f.group == "":
		return ui.Usagef("%s needs --group", spelling)
	case text == "stored":
		return nil
	case isTime:
		return translateTime(t, spelling, kind, millis)
	case !isRange:
		return translateStart(t, spelling, text)
	}

	if first == "" {
		first = "beginning"
	}
	if err := translateStart(t, spelling, first); err != nil {
		return err
	}
	switch {
	case end == "":
		return nil
	case end == "end":
		return t.set(spelling, "exit-at-end", "true")
	case digits.MatchString(end):
		return t.set(spelling, "before", end)
	}
	return ui.Usagef("%s: %s", spelling, offsetForms)
}

var digits = regexp.MustCompile(`^\d+$`)

func translateStart(t *translation, spelling, text string) error {
	count, fromEnd := strings.CutPrefix(text, "-")
	switch {
	case text == "beginning" || text == "start" || text == "earliest":
		return t.set(spelling, "from-beginning", "true")
	case text == "end" || text == "latest":
		return t.set(spelling, "from", "latest")
	case digits.MatchString(count):
		return t.set(spelling, ui.Either(fromEnd, "last", "from"), count)
	}
	return ui.Usagef("%s: %s", spelling, offsetForms)
}

// translateTime applies kcat's s@MILLISECONDS and e@MILLISECONDS. rpk's forms with @ get a hint.
func translateTime(t *translation, spelling, kind, millis string) error {
	ms, err := strconv.ParseInt(millis, 10, 64)
	if err != nil || ms < 0 || (kind != "s" && kind != "e") {
		return hint.With(ui.Usagef("%s: %s", spelling, offsetForms),
			"--from and --before take a time such as 2026-12-24T18:00:00Z, or an age such as 2h")
	}
	return t.set(spelling, ui.Either(kind == "s", "from", "before"), time.UnixMilli(ms).UTC().Format(time.RFC3339Nano))
}

// formatToken matches the placeholders and the escapes of a format.
var formatToken = regexp.MustCompile(`[%\\].`)

// translateFormat applies -K and -f. In kcat and rpk, a format includes its newline, and kcat calls the value %s.
func translateFormat(t *translation) error {
	if flag := t.c.Flag("key-delimiter"); flag.Changed {
		if err := t.set("-K", "format", "%k"+strings.ReplaceAll(flag.Value.String(), "%", "%%")+"%v"); err != nil {
			return err
		}
	}
	flag := t.c.Flag("format-string")
	if !flag.Changed {
		return nil
	}

	var err error
	format := formatToken.ReplaceAllStringFunc(flag.Value.String(), func(token string) string {
		switch token {
		case "%s":
			return "%v"
		case "%S":
			return "%V"
		case `\n`:
			return "\n"
		case "%T":
			err = ui.Usagef("-f: %%T differs between kcat and rpk; %%d is the timestamp")
		}
		return token
	})
	if err != nil {
		return err
	}
	return t.set("-f", "format", strings.TrimSuffix(format, "\n"))
}
