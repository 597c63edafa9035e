package user

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
)

func TestReportOfDisconnect(t *testing.T) {
	for name, c := range map[string]struct {
		answer       api.Disconnected
		warns, fails bool
	}{
		"a session":       {answer: api.Disconnected{Sessions: 1}},
		"nothing":         {answer: api.Disconnected{}, warns: true},
		"only a namesake": {answer: api.Disconnected{Namesakes: []string{"3f2a"}}, fails: true},
		"also a namesake": {answer: api.Disconnected{Sessions: 1, Namesakes: []string{"3f2a"}}, warns: true},
		"a silent node":   {answer: api.Disconnected{Sessions: 1, Silent: []int32{3}}, fails: true},
	} {
		var cmd cobra.Command
		var out, warnings strings.Builder
		cmd.SetOut(&out)
		cmd.SetErr(&warnings)

		err := disconnected{"anna", c.answer}.report(&cmd, &ui.Result{})
		if (warnings.Len() > 0) != c.warns || (err != nil) != c.fails {
			t.Errorf("%s: %q, %v", name, &warnings, err)
		}
		testkit.Golden(t, name, out.String()+warnings.String())
		if err != nil {
			testkit.GoldenErr(t, name+": error", err)
		}
	}
}
