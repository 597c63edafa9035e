//go:build integration

package cli

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/testkit"
)

func TestCommandsThatASystemLacks(t *testing.T) {
	for _, name := range slices.Concat(notOnWindows, notOnMacOS) {
		if c, _, err := newRoot().Find(strings.Fields(name)); err != nil || c.CommandPath() != "chronik "+name {
			t.Errorf("there is no command %s: %v", name, err)
		}
	}
	for _, c := range []struct {
		system, line string
		runs         bool
	}{
		{"windows", "start", false},
		{"windows", "dev", false},
		{"windows", "dev kill 2", false},
		{"windows", "cluster recover", false},
		{"windows", "status", true},
		{"windows", "bench produce orders", true},
		{"darwin", "bench tier", false},
		{"darwin", "dev", true},
	} {
		root, ran := newRoot(), false
		command, _, _ := root.Find(strings.Fields(c.line))
		command.RunE = func(*cobra.Command, []string) error {
			ran = true
			return nil
		}
		refuseOn(c.system, root)
		root.SetArgs(strings.Fields(c.line))
		root.SetOut(io.Discard)
		err := root.ExecuteContext(t.Context())
		if ran != c.runs {
			t.Errorf("%s on %s: ran %v, %v", c.line, c.system, ran, err)
		}
		if !c.runs {
			testkit.GoldenErr(t, c.line+" on "+c.system, err)
		}
	}
}
