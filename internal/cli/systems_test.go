//go:build integration

package cli

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestCommandsThatASystemLacks(t *testing.T) {
	for _, name := range slices.Concat(notOnWindows, notOnMacOS) {
		if c, _, err := newRoot().Find(strings.Fields(name)); err != nil || c.CommandPath() != "chronik "+name {
			t.Errorf("there is no command %s: %v", name, err)
		}
	}
	for _, c := range []struct{ system, line, want string }{
		{"windows", "start", "WSL"},
		{"windows", "dev", "WSL"},
		{"windows", "dev kill 2", "WSL"},
		{"windows", "cluster recover", "WSL"},
		{"windows", "status", ""},
		{"windows", "bench produce orders", ""},
		{"darwin", "bench tier", "needs Linux"},
		{"darwin", "dev", ""},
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
		if ran != (c.want == "") || !ran && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s on %s: ran %v, %v", c.line, c.system, ran, err)
		}
	}
}
