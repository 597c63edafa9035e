// Package profile has the commands that manage profiles. Package connect stores them, and decides when one is used.
package profile

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
)

const long = "A profile is a name for a cluster: its bootstrap addresses, a client properties file with its " +
	"credentials, and optionally its schema registry. The profiles are in `chronik/profiles.toml` in your " +
	"configuration directory, such as `~/.config`.\n\n" +
	"A command takes its brokers from the first of these:\n\n" +
	"1. `--bootstrap` or `--profile`\n" +
	"2. `bootstrap.servers` in the file of `--client`, or else of CHRONIK_CLIENT\n" +
	"3. CHRONIK_BOOTSTRAP\n" +
	"4. the profile of CHRONIK_PROFILE, or else the current one\n" +
	"5. " + connect.DefaultBootstrap + "\n\n" +
	"A profile is used as a whole or not at all, so its credentials go only to its own cluster. `--profile` " +
	"overrides all environment variables. Without it, no profile is used if `--bootstrap`, `--client`, `--admin`, " +
	"`--local`, CHRONIK_BOOTSTRAP or CHRONIK_CLIENT is set, or if CHRONIK_PROFILE is empty."

// Command returns 'chronik profile' with the commands below it.
func Command() *cobra.Command {
	c := &cobra.Command{
		Use: "profile", Short: "name clusters, and switch between them", Long: long, Args: cobra.NoArgs,
		// These commands connect to no cluster, and must work while the current profile is broken.
		PersistentPreRunE: func(*cobra.Command, []string) error { return nil },
	}
	c.AddCommand(newCreate(), newList(), newDescribe(), newUse(), newDelete())
	return c
}

// completeName completes the only argument of a command.
func completeName(c *cobra.Command, args []string, text string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return connect.CompleteProfiles(c, args, text)
}

func newUse() *cobra.Command {
	var out ui.Result
	var none bool
	c := &cobra.Command{
		Use: "use [PROFILE]", Short: "make a profile the current one", Args: cobra.MaximumNArgs(1),
		Long: "Make a profile the current one, in all your shells. Commands use it unless a flag or an environment " +
			"variable selects a cluster. For one shell, set CHRONIK_PROFILE instead.",
		Example: "  chronik profile use staging\n  chronik profile use --none", ValidArgsFunction: completeName,
		RunE: func(c *cobra.Command, args []string) error {
			if none == (len(args) == 1) {
				return ui.Usagef("want either the name of a profile or --none")
			}
			name := ""
			err := connect.UpdateProfiles(func(all *connect.Profiles) (err error) {
				if !none {
					name = args[0]
					_, err = all.Get(name)
				}
				all.Current = name
				return err
			})
			if err != nil {
				return err
			}
			warnOfEnvironment(c, name)
			return out.Print(c.OutOrStdout(), map[string]string{"current": name}, "%s",
				ui.Either(none, "no profile is current", ui.Sprintf("the current profile is %s", name)))
		},
	}
	c.Flags().BoolVar(&none, "none", false, "make no profile current")
	out.Register(c)
	return c
}

// warnOfEnvironment warns if commands in this shell do not use the current profile.
func warnOfEnvironment(c *cobra.Command, current string) {
	if name, set := os.LookupEnv("CHRONIK_PROFILE"); set && name != current {
		ui.Warn(c.ErrOrStderr(), fmt.Sprintf("CHRONIK_PROFILE=%q overrides the current profile", name))
	} else if current != "" {
		ui.Warn(c.ErrOrStderr(), connect.DefaultProfileWarnings()...)
	}
}

func newDelete() *cobra.Command {
	var out ui.Result
	c := &cobra.Command{
		Use: "delete PROFILE", Short: "delete a profile", Args: cobra.ExactArgs(1),
		Long:    "Delete a profile. Its cluster and its client properties file stay as they are.",
		Example: "  chronik profile delete staging", ValidArgsFunction: completeName,
		RunE: func(c *cobra.Command, args []string) error {
			name, wasCurrent := args[0], false
			err := connect.UpdateProfiles(func(all *connect.Profiles) error {
				if err := all.Missing(name); err != nil {
					return err
				}
				delete(all.ByName, name)
				wasCurrent = all.Current == name
				if wasCurrent {
					all.Current = ""
				}
				return nil
			})
			if err != nil {
				return err
			}
			return out.Print(c.OutOrStdout(), map[string]any{"name": name, "was_current": wasCurrent},
				"deleted profile %s%s", name, ui.Either(wasCurrent, "; no profile is current now", ""))
		},
	}
	out.Register(c)
	return c
}
