package cli

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
)

// maxSuggestions bounds a list of guesses. A longer one helps no more than --help.
const maxSuggestions = 3

// unknownCommand returns the error for a name that is no command below c.
func unknownCommand(c *cobra.Command, name string) error {
	err := ui.Usagef("%s has no command %q", c.CommandPath(), name)
	if advice := commandHabits[strings.TrimSpace(pathOf(c)+" "+name)]; advice != "" {
		return hint.With(err, advice)
	}

	// Other tools have the same command at another place: 'rpk topic consume'.
	var elsewhere []string
	walk(c.Root(), func(other *cobra.Command) {
		if (other.Name() == name || other.HasAlias(name)) && !other.Hidden && other.HasParent() {
			elsewhere = append(elsewhere, "'"+usageOf(other)+"'")
		}
	})
	c.SuggestionsMinimumDistance = 2
	if near := c.SuggestionsFor(name); len(near) > 0 {
		err = ui.Usagef("%w; did you mean %s?", err, strings.Join(near, " or "))
	}
	if len(elsewhere) == 1 {
		return hint.With(err, "see "+elsewhere[0])
	}
	return err
}

// flagHint returns the advice for an error that the flags in args explain, or "".
func flagHint(c *cobra.Command, args []string, err error) string {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		return unknownFlagHint(c, args, unknown)
	}
	if missing, ok := errors.AsType[*pflag.ValueRequiredError](err); ok {
		return valueHint(missing.GetFlag())
	}
	if invalid, ok := errors.AsType[*pflag.InvalidValueError](err); ok {
		return valueHint(invalid.GetFlag())
	}

	// After a --wait that takes no value, a duration counts as an argument.
	if i := slices.Index(args, "--wait"); i >= 0 && i+1 < len(args) && slices.Contains(c.Flags().Args(), args[i+1]) {
		if _, err := config.ParseDuration(args[i+1]); err == nil && ui.FlagValue(c, "wait") == "true" {
			return valueHint(c.Flag("wait"))
		}
	}
	return ""
}

// valueHint returns the advice for a flag whose value is missing or invalid, or "".
func valueHint(f *pflag.Flag) string {
	switch {
	case f.Value.Type() == "duration":
		return fmt.Sprintf("--%s needs a duration, as in --%[1]s 5m", f.Name)
	case f.Name == "wait":
		return "--wait takes no duration here: the command waits until the work is done"
	}
	return ""
}

func unknownFlagHint(c *cobra.Command, args []string, unknown *pflag.NotExistError) string {
	name, shorthands := unknown.GetSpecifiedName(), unknown.GetSpecifiedShortnames()
	flag := ui.Either(shorthands == "", "--", "-") + name

	// Kafka's tools and kcat select the action with a flag, which need not be the first unknown one.
	if c.HasSubCommands() {
		flags := unknownFlags(c, args)
		for _, f := range flags {
			if sub := lookup(c, strings.TrimLeft(f, "-")); sub != nil && sub != c {
				return "the action is a command: '" + usageOf(sub) + "'"
			}
		}
		if advice := habitHint(c, flags...); advice != "" {
			return advice
		}
	}

	// A long name with one dash.
	if long, _, _ := strings.Cut(shorthands, "="); len(long) > 1 && c.Flag(long) != nil {
		return "did you mean --" + long + "?"
	}
	return cmp.Or(habitHint(c, flag), similarFlags(c, name))
}

// unknownFlags returns the flags in args that c does not have, without their values.
func unknownFlags(c *cobra.Command, args []string) (flags []string) {
	for _, arg := range args {
		flag, _, _ := strings.Cut(arg, "=")
		if strings.HasPrefix(flag, "-") && c.Flag(strings.TrimLeft(flag, "-")) == nil {
			flags = append(flags, flag)
		}
	}
	return flags
}

// similarFlags suggests the flags of c that name abbreviates, extends or misspells. It returns "" if there are none.
func similarFlags(c *cobra.Command, name string) string {
	var all, related []string
	c.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || (f.Name == "help" && len(name) == 1) {
			return
		}
		all = append(all, f.Name)
		if strings.HasPrefix(f.Name, name) || strings.HasPrefix(name, f.Name+"-") {
			related = append(related, "--"+f.Name)
		}
	})
	if len(related) > 0 && len(related) <= maxSuggestions {
		return "did you mean " + strings.Join(related, " or ") + "?"
	}
	if near, ok := strings.CutPrefix(config.DidYouMean(name, all), "; did you mean "); ok {
		return "did you mean --" + near
	}
	return ""
}
