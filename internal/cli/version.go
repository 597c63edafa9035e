package cli

import (
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"chronik/internal/cli/ui"
)

// version is the latest release, or the next one, of this source tree.
const version = "0.11.0"

func versionText() string {
	return fmt.Sprintf("chronik %s %s %s/%s", version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

// addVersionFlag adds --version. Cobra's own flag needs a template for our text. With text/template in use, the linker
// keeps all exported methods, and the program grows by megabytes.
func addVersionFlag(root *cobra.Command) {
	asked := root.Flags().BoolP("version", "v", false, "version for chronik")
	root.RunE = func(c *cobra.Command, _ []string) error {
		if !*asked {
			return c.Help()
		}
		_, err := fmt.Fprintln(c.OutOrStdout(), versionText())
		return err
	}
}

func newVersion() *cobra.Command {
	var r ui.Result
	c := &cobra.Command{
		Use: "version", Short: "print the version", Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			value := map[string]string{
				"version": version, "go": runtime.Version(), "os": runtime.GOOS, "arch": runtime.GOARCH,
			}
			return r.Print(c.OutOrStdout(), value, "%s", versionText())
		},
	}
	r.Register(c)
	return c
}
