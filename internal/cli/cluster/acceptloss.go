package cluster

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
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
			result, err := connect.AskAny(c.Context(), cl, adminapi.AcceptLoss{DryRun: true})
			if err != nil {
				return err
			}

			if found := lossesIn(result); !dryRun && len(found) > 0 {
				if consent.Needed(c) {
					printLosses(c.ErrOrStderr(), "noted", found)
				}
				if err := consent.Get(c, "give up these writes"); err != nil {
					return err
				}
				if result, err = acceptOnly(c.Context(), cl, found); err != nil {
					return err
				}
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

// acceptOnly refuses if a node has noted more while the operator was asked.
func acceptOnly(ctx context.Context, cl *api.Cluster, shown []string) (adminapi.AcceptedLoss, error) {
	now, err := connect.AskAny(ctx, cl, adminapi.AcceptLoss{DryRun: true})
	if err != nil {
		return now, err
	}
	for _, text := range lossesIn(now) {
		if !slices.Contains(shown, text) {
			return now, hint.With(fmt.Errorf("nothing was accepted, because this note is new: %s", text),
				"save its records, and repeat the command")
		}
	}
	return connect.AskAny(ctx, cl, adminapi.AcceptLoss{})
}

// lossesIn returns each loss once.
func lossesIn(result adminapi.AcceptedLoss) (all []string) {
	for _, n := range result.Nodes {
		all = append(all, n.Losses...)
	}
	slices.Sort(all)
	return slices.Compact(all)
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

	switch found := lossesIn(result); {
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
