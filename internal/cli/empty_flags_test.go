//go:build integration

package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// TestEmptyFlagsAreRefused only runs the check that comes first, so a missing refusal reaches no cluster.
func TestEmptyFlagsAreRefused(t *testing.T) {
	known := map[string]bool{}
	walk(newRoot(), func(c *cobra.Command) {
		_ = c.InheritedFlags() // it adds them to Flags
		c.Flags().VisitAll(func(f *pflag.Flag) {
			known[f.Name] = true
			if !strings.HasPrefix(f.Value.Type(), "string") {
				return
			}
			if err := f.Value.Set(""); err != nil {
				return
			}
			f.Changed = true
			err := c.ValidateArgs(nil)
			c.Flags().VisitAll(func(f *pflag.Flag) { f.Changed = false }) // an alias also sets its flag
			refused := err != nil && strings.HasSuffix(err.Error(), " is empty")
			if refused == slices.Contains(mayBeEmpty, f.Name) {
				t.Errorf("%s --%s=: %v", c.CommandPath(), f.Name, err)
			}
		})
	})
	for _, name := range mayBeEmpty {
		if !known[name] {
			t.Errorf("no command has the flag --%s", name)
		}
	}
}
