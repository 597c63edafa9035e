package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"chronik/internal/base/hint"
	"chronik/internal/cli/ui"
)

// mayBeEmpty has the flags for which an empty text is a value of its own, and selects no default.
var mayBeEmpty = []string{
	// Parts of records, and how they are printed.
	"key", "key-separator", "null-marker", "delimiter", "format", "output",
	// Lists that may have no member.
	"groups", "exclude", "resolve", "prune",
	// Settings of a node, which override its file.
	"peers", "kafka-addr", "raft-addr", "admin-addr", "advertised-addr",
}

// refuseEmptyFlags makes an empty flag of c a usage error. A script with an unset variable passes such a flag, and the
// command would act on a default: on the cluster of the current profile, or on all topics.
func refuseEmptyFlags(c *cobra.Command) {
	// Cobra checks the arguments before it runs any other hook.
	checkArgs := c.Args
	c.Args = func(c *cobra.Command, args []string) error {
		if name := firstEmptyFlag(c.Flags()); name != "" {
			return hint.With(ui.Usagef("--%s is empty", name),
				"give it a value, or leave it out; in a script, a variable may be unset")
		}
		if checkArgs == nil {
			return nil
		}
		return checkArgs(c, args)
	}
}

func firstEmptyFlag(flags *pflag.FlagSet) (name string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if !f.Changed {
			return
		}
		values := []string{f.Value.String()}
		if list, ok := f.Value.(pflag.SliceValue); ok {
			values = list.GetSlice()
		}
		isEmpty := len(values) == 0 || slices.Contains(values, "")
		if isEmpty && name == "" && !slices.Contains(mayBeEmpty, f.Name) {
			name = f.Name
		}
	})
	return name
}
