package cluster

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const releaseLong = "Resume retention after a restore, or after `chronik cluster recover`.\n\n" +
	"These commands pause retention for all topics that they bring back. Such a topic loses no records by age or " +
	"size and is not compacted, and the committed offsets in it do not expire. This command resumes retention for " +
	"the named topics, or for all. It shows how many records and offsets that removes. To keep them, raise the " +
	"retention of the topic first. " + ui.ConsentLong + "\n\n" +
	"After a start of all nodes, retention also waits until the object store has shown that no disk was put back. " +
	"If the store fails, this command without topics ends that wait."

func newRelease() *cobra.Command {
	var b connect.Bootstrap
	var l ui.Listing
	var dry bool
	var consent ui.Consent
	c := &cobra.Command{
		Use: "resume-retention [TOPIC...]", Short: "resume retention after a restore or recovery", Long: releaseLong,
		RunE: func(c *cobra.Command, topics []string) error {
			cl, err := b.Cluster(c.Context())
			if err != nil {
				return err
			}
			send := func(dry bool) (api.Release, error) {
				req := adminapi.ReleaseTopics{Topics: topics, All: len(topics) == 0, DryRun: dry}
				return connect.AskAny(c.Context(), cl, req)
			}
			if !dry && consent.Needed(c) {
				_, err := ui.Confirm(c, &consent,
					func() (api.Release, error) { return send(true) },
					func(plan api.Release) (string, error) { return showRelease(c.ErrOrStderr(), plan) })
				if err != nil {
					return err
				}
			}
			done, err := send(dry)
			if err != nil {
				return err
			}
			return printRelease(c.OutOrStdout(), &l, done)
		},
	}
	b.Register(c)
	l.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "only show the records and offsets that retention would remove")
	consent.Register(c)
	return c
}

// showRelease prints a preview, and returns the question.
func showRelease(w io.Writer, plan api.Release) (string, error) {
	if len(plan.Topics) == 0 {
		return "", nil
	}
	question := fmt.Sprintf("resume retention for %s, which removes %s",
		ui.Counted(len(plan.Topics), "topic"), surplusText(plan))
	return question, printSurplus(w, plan)
}

func printRelease(w io.Writer, l *ui.Listing, r api.Release) error {
	if l.AsJSON() {
		return ui.PrintJSON(w, r)
	}
	if r.Unchecked {
		fmt.Fprintln(w, ui.Either(r.DryRun, "would end", "ended"), "the wait of retention for the object store")
	}
	if len(r.Topics) == 0 {
		if !r.Unchecked {
			fmt.Fprintln(w, "nothing to resume: retention is not paused")
		}
		return nil
	}
	err := printSurplus(w, r)
	topics := ui.Counted(len(r.Topics), "topic")
	if r.DryRun {
		fmt.Fprintf(w, "nothing was changed; retention of %s would remove %s\n", topics, surplusText(r))
	} else {
		fmt.Fprintf(w, "resumed retention for %s; it now removes %s\n", topics, surplusText(r))
	}
	return err
}

// printSurplus prints a row for each topic, and names the data that the numbers lack.
func printSurplus(w io.Writer, r api.Release) error {
	var rows [][]string
	var compacted []string
	for _, t := range r.Topics {
		rows = append(rows, []string{
			t.Topic, fmt.Sprint(t.Records), fmt.Sprint(t.RemovedRecords), ui.Size(t.RemovedBytes),
			fmt.Sprint(t.ExpiredOffsets),
		})
		if t.Compacted {
			compacted = append(compacted, t.Topic)
		}
	}
	err := ui.Table(w, []string{"TOPIC", "RECORDS", "TO REMOVE", "FREES", "EXPIRED OFFSETS"}, rows)
	fmt.Fprintln(w)
	if len(compacted) > 0 {
		fmt.Fprintf(w, "not counted: the older values and the old tombstones that compaction removes in %s\n",
			ui.SomeOf(compacted))
	}
	if len(r.Uncounted) > 0 {
		fmt.Fprintf(w, "not counted, because no leader or no source has answered: %s\n", ui.SomeOf(r.Uncounted))
	}
	return err
}

// surplusText returns the sums of all topics.
func surplusText(r api.Release) string {
	var sum api.Surplus
	for _, t := range r.Topics {
		sum.Add(t.Surplus)
	}
	return fmt.Sprintf("%s%d of %s and %s", ui.Either(len(r.Uncounted) > 0, "at least ", ""), sum.RemovedRecords,
		ui.Counted(sum.Records, "record"), ui.Counted(sum.ExpiredOffsets, "committed offset"))
}
