package ui

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// AddOutputFlag makes -o json a synonym of --json, if c has that switch and no -o of its own.
func AddOutputFlag(c *cobra.Command) {
	flags := c.Flags()
	if f := flags.Lookup("json"); f == nil || f.Value.Type() != "bool" {
		return
	}
	if flags.Lookup("output") != nil || flags.ShorthandLookup("o") != nil {
		return
	}
	flags.VarP(&jsonOutput{flags: flags}, "output", "o", "json: the same as --json")
}

// jsonOutput is the value of -o in a command that has no wide table.
type jsonOutput struct {
	flags *pflag.FlagSet
	value string
}

func (o *jsonOutput) String() string { return o.value }

func (o *jsonOutput) Type() string { return "format" }

func (o *jsonOutput) Set(s string) error {
	if s != "json" {
		return errors.New("want json")
	}
	o.value = s
	return o.flags.Set("json", "true") // also marks --json as given, for the checks of flags that exclude it
}

// OutputFormats returns the values of an -o flag.
func OutputFormats(f *pflag.Flag) []string {
	if _, ok := f.Value.(*jsonOutput); ok {
		return []string{"json"}
	}
	return []string{"wide", "json"}
}
