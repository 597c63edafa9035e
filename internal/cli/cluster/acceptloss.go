package cluster

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

const acceptLossLong = "Remove the notes of acknowledged writes that may be lost, which 'chronik health' shows as an " +
	"error. The nodes then replace the replicas that differ from their leaders, and 'chronik cluster may-stop " +
	"--destroy' can agree again. So first save the records that only these disks have.\n\n" +
	"The command needs no majority. A node that does not respond keeps its notes, and the exit code is 1. " +
	ui.ConsentLong

func newAcceptLoss() *cobra.Command {
	var t target
	var l ui.Listing
	var dryRun bool
	consent := ui.Consent{Verb: "accepted"}
	c := &cobra.Command{
		Use: "accept-loss", Short: "give up acknowledged writes that the cluster has noted as lost",
		Long: acceptLossLong, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			cl, err := t.outline(c.Context())
			if err != nil {
				return err
			}
			send := func(dry bool) (adminapi.AcceptedLoss, error) {
				return connect.AskAny(c.Context(), cl, adminapi.AcceptLoss{DryRun: dry})
			}
			result, err := ui.Confirm(c, &consent,
				func() (adminapi.AcceptedLoss, error) { return send(true) },
				func(noted adminapi.AcceptedLoss) (string, error) {
					if dryRun || len(noted.Losses()) == 0 || !consent.Needed(c) {
						return "", nil
					}
					printLosses(c.ErrOrStderr(), "noted", noted.Losses())
					return "give up these writes", nil
				})
			if err == nil && !dryRun && len(result.Losses()) > 0 {
				result, err = send(false)
			}
			if err != nil {
				return err
			}
			return printAccepted(c.OutOrStdout(), result, ui.Either(dryRun, "noted", "accepted"), l.AsJSON())
		},
	}
	t.register(c)
	l.Register(c)
	consent.Register(c)
	c.Flags().BoolVar(&dryRun, "dry-run", false, "only print the notes")
	return c
}

func printLosses(w io.Writer, verb string, losses []string) {
	for _, text := range losses {
		ui.Printf(w, "%s: %s\n", verb, text)
	}
}

// printAccepted returns an error if a node has not answered.
func printAccepted(w io.Writer, result adminapi.AcceptedLoss, verb string, asJSON bool) error {
	var errs []error
	for _, n := range result.Nodes {
		if n.Error != "" {
			errs = append(errs, fmt.Errorf("node %d: %s", n.Node, n.Error))
		}
	}

	switch found := result.Losses(); {
	case asJSON:
		if err := ui.PrintJSON(w, result); err != nil {
			return err
		}
	case len(found) == 0 && errs == nil:
		ui.Printf(w, "no loss is noted\n")
	default:
		printLosses(w, verb, found)
	}
	if errs == nil {
		return nil
	}
	return hint.With(kafkaerr.Join(errs), "such a node keeps its notes; repeat the command when it responds")
}
