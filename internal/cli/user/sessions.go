package user

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

// refuseLocal refuses --local for a command that needs the admin API.
func refuseLocal(b *connect.Bootstrap) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, _ []string) error {
		if b.Local != "" {
			return ui.Usagef("'user %s' asks the admin port, which --local does not reach: use --client", c.Name())
		}
		return nil
	}
}

const sessionsLong = "List the sessions of the web console on all nodes.\n\n" +
	"USER is the name for ACLs and for `chronik user disconnect`. LOGIN and EMAIL come from single sign-on, " +
	"and users may be able to change them. `chronik clients` lists the connections of Kafka clients."

func newSessions(b *connect.Bootstrap) *cobra.Command {
	var out ui.Listing
	c := &cobra.Command{
		Use: "sessions", Short: "list the sessions of the web console", Long: sessionsLong,
		Args: cobra.NoArgs, PreRunE: refuseLocal(b),
		RunE: func(c *cobra.Command, _ []string) error {
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}
			got, err := connect.AskAny(c.Context(), cl, adminapi.ListSessions{})
			if err != nil {
				return err
			}

			var rows [][]string
			for _, s := range got.Sessions {
				rows = append(rows, []string{
					s.User, ui.OrDash(s.Login), ui.OrDash(s.Email), strconv.Itoa(int(s.Node)),
					s.Since.UTC().Format(time.RFC3339), s.Until.UTC().Format(time.RFC3339),
				})
			}
			err = out.Print(c.OutOrStdout(), got, []string{"USER", "LOGIN", "EMAIL", "NODE", "SINCE", "UNTIL"}, rows)
			if err == nil && len(got.Silent) > 0 {
				err = api.Errorf(connect.ErrSilentNodes, "the list is incomplete: node %s did not answer",
					ui.NodeList(got.Silent))
			}
			return err
		},
	}
	out.Register(c)
	return c
}

// disconnected is the answer of a node that has asked all nodes to close the connections of a user.
type disconnected struct {
	User string `json:"user"`
	api.Disconnected
}

const disconnectLong = "Close all connections and console sessions of a user, for example after a leak.\n\n" +
	"NAME is the user as ACLs name it, and `chronik user sessions` shows it. The command warns if it has ended nothing. " +
	"It fails if a node does not answer, or if NAME is only a name or address in another user's session. " +
	"A valid password or token still lets the user in again."

func newDisconnect(b *connect.Bootstrap) *cobra.Command {
	var out ui.Result
	c := &cobra.Command{
		Use: "disconnect NAME", Short: "close all connections and console sessions of a user, for example after a leak",
		Long: disconnectLong, Args: cobra.ExactArgs(1), PreRunE: refuseLocal(b),
		RunE: func(c *cobra.Command, args []string) error {
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}
			answer, err := connect.AskAny(c.Context(), cl, adminapi.DisconnectUser{User: args[0]})
			if err != nil {
				return err
			}
			return disconnected{args[0], answer}.report(c, &out)
		},
	}
	out.Register(c)
	return c
}

// report prints what has ended. It returns an error if the user that was meant may still have access.
func (d disconnected) report(c *cobra.Command, out *ui.Result) error {
	ended := d.Closed + d.Sessions
	err := out.Print(c.OutOrStdout(), d, "closed %s of %s, and ended %s in the web console",
		ui.Counted(d.Closed, "connection"), d.User, ui.Counted(d.Sessions, "session"))

	const advice = "'chronik user sessions' and 'chronik clients' show the names of the connected users"
	namesakes := fmt.Sprintf("the sessions of %s go on, although they also have the name %q",
		ui.SomeOf(d.Namesakes), d.User)
	switch {
	case len(d.Namesakes) > 0 && ended == 0:
		err = errors.Join(err, hint.With(errors.New(namesakes),
			"to end them, run: chronik user disconnect "+ui.ShellWord(d.Namesakes[0])))
	case len(d.Namesakes) > 0:
		ui.Warn(c.ErrOrStderr(), namesakes)
	case ended == 0: // No error: scripts disconnect a user after each change, whether it is connected or not.
		ui.Warn(c.ErrOrStderr(), fmt.Sprintf("no connection or session of %q was found: %s", d.User, advice))
	}

	if len(d.Silent) > 0 {
		err = errors.Join(err,
			fmt.Errorf("node %s did not answer: the user may still be connected there", ui.NodeList(d.Silent)))
	}
	return err
}
