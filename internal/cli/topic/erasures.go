package topic

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/task"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const (
	waitUsage = "wait until the records have left the disks of all nodes"
	// receiptPatience is how long --wait goes on while no node answers.
	receiptPatience = 2 * time.Minute
	barWidth        = 20
)

const erasuresLong = `List the erasures of the last 90 days, or print the receipt of one.

An erasure is pending until its records have left the disks of all nodes. Its state is backups while the object store
still has them, and then done. A receipt also names the places that Chronik cannot reach.`

func newErasures(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	var topic string
	var wait bool
	c := &cobra.Command{
		Use: "erasures [ID]", Short: "list the erasures, or print the receipt of one", Long: erasuresLong,
		Args: cobra.MaximumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			if (wait && len(args) == 0) || (topic != "" && len(args) > 0) {
				return ui.Usagef("--wait needs the id of an erasure, and --topic excludes it")
			}
			cl, err := b.Outline(c.Context())
			if err != nil {
				return err
			}
			if len(args) == 0 {
				list, err := connect.AskAny(c.Context(), cl, adminapi.ListErasures{Topic: topic})
				if err != nil {
					return err
				}
				return printErasures(c.OutOrStdout(), &l, list)
			}

			e, err := connect.AskOneNode(c.Context(), cl, adminapi.GetErasure{ID: args[0]}, connect.AdminTimeout)
			if err != nil {
				return err
			}
			if wait {
				err = awaitErasure(c, cl, &e)
			}
			return cmp.Or(printReceipt(c, l.AsJSON(), &e), err)
		},
	}
	l.Register(c)
	c.Flags().StringVar(&topic, "topic", "", "list only the erasures of this topic")
	c.Flags().BoolVar(&wait, "wait", false, waitUsage)
	return c
}

func printErasures(w io.Writer, l *ui.Listing, list api.Erasures) error {
	var rows [][]string
	for _, e := range list.Erasures {
		rows = append(rows, []string{
			e.ID, timeText(e.At), e.State, fmt.Sprint(e.Records), ui.OrDash(e.Reference), strings.Join(e.Topics, ","),
			choiceText(&e), e.Principal,
		})
	}
	return l.PrintWide(w, list, []string{"ID", "BEGAN", "STATE", "RECORDS", "REFERENCE", "TOPICS"},
		[]string{"OF", "BY"}, rows)
}

func timeText(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}

// awaitErasure renews a receipt until the erasure is no longer pending.
func awaitErasure(c *cobra.Command, cl *api.Cluster, e *api.Erasure) error {
	line := ui.NewProgressLine(c.ErrOrStderr())
	defer line.End()
	advice := "the erasure goes on; 'chronik topic erasures " + e.ID + " --wait' follows it"
	var pause time.Duration
	for began, answered := time.Now(), time.Now(); e.State == api.ErasurePending; {
		if time.Since(began) > time.Second {
			line.Show(progressText(e))
		}
		pause = task.NextBackoff(pause, 50*time.Millisecond, time.Second)
		if !task.Sleep(c.Context(), pause) {
			return hint.With(ui.ErrInterrupted, advice)
		}
		if now, err := connect.AskAny(c.Context(), cl, adminapi.GetErasure{ID: e.ID}); err == nil {
			*e, answered = now, time.Now()
		} else if time.Since(answered) > receiptPatience {
			return hint.With(err, advice)
		}
	}
	return nil
}

// progressText has a bar for the work of the leaders, and the first place that is pending.
func progressText(e *api.Erasure) string {
	at := slices.IndexFunc(e.Places, func(p api.ErasurePlace) bool { return p.State == api.ErasurePending })
	if at < 0 {
		return ""
	}
	text := e.Places[at].Place + ": " + e.Places[at].Detail
	if at > 0 || e.TotalBytes == 0 {
		return text
	}
	done := e.TotalBytes - e.LeftBytes
	bar := strings.Repeat("#", int(barWidth*done/e.TotalBytes))
	return fmt.Sprintf("[%-*s] %s of %s, %s", barWidth, bar, ui.Size(done), ui.Size(e.TotalBytes), text)
}

func printReceipt(c *cobra.Command, asJSON bool, e *api.Erasure) error {
	defer warnOfKeys(c.ErrOrStderr(), e)
	w := c.OutOrStdout()
	switch {
	case asJSON:
		return ui.PrintJSON(w, e)
	case e.DryRun:
		ui.Printf(w, "would erase %s\n", erasedText(e))
	default:
		ui.Printf(w, "erasure:   %s\nstate:     %s\nbegan:     %s, by %s\nreference: %s\n", e.ID, stateTexts[e.State],
			timeText(e.At), e.Principal, ui.OrDash(e.Reference))
		if e.Origin != "" {
			ui.Printf(w, "origin:    erasure %s of another cluster\n", e.Origin)
		}
		isCounted := len(e.Places) > 0 && e.Places[0].State == api.ErasureDone
		ui.Printf(w, "%s %s\n", ui.Either(isCounted, "erased:   ", "so far:   "), erasedText(e))
	}
	if err := printErasedPartitions(w, e); err != nil {
		return err
	}

	var rows [][]string
	for _, p := range e.Places {
		rows = append(rows, []string{p.Place, p.State, cmp.Or(p.Detail, timeText(p.At))})
	}
	_, _ = fmt.Fprintln(w)
	return ui.Table(w, []string{"PLACE", "STATE", "TIME, CAUSE OR NEXT STEP"}, rows)
}

// warnOfKeys names the keys without a record, as far as they are known.
func warnOfKeys(w io.Writer, e *api.Erasure) {
	const advice = ". A key must be equal byte for byte: 'chronik consume --json' shows keys, " +
		"and a binary one as key_base64"
	var positions []string
	for _, k := range e.Unmatched {
		positions = append(positions, fmt.Sprint(k))
	}
	switch {
	case e.Records == 0 && e.Keys > 0 && (e.DryRun || e.State != api.ErasurePending):
		ui.Warn(w, "no record has one of these keys"+advice)
	case len(positions) > 0:
		ui.Warn(w, "no record has the keys at these positions: "+ui.SomeOf(positions)+advice)
	}
}

var stateTexts = map[string]string{
	api.ErasurePending:   "pending: consumers no longer get the records, but disks may still have them",
	api.ErasureInBackups: "backups: the records have left all disks, but the object store may still have them",
	api.ErasureDone:      "done: the records have left all places that Chronik reaches",
}

// printErasedPartitions lists the partitions in which records were found.
func printErasedPartitions(w io.Writer, e *api.Erasure) error {
	var rows [][]string
	for _, p := range e.Partitions {
		if p.Records > 0 {
			rows = append(rows, []string{p.Topic, fmt.Sprint(p.Partition), fmt.Sprint(p.Records)})
		}
	}
	if len(rows) == 0 {
		return nil
	}
	_, _ = fmt.Fprintln(w)
	return ui.Table(w, []string{"TOPIC", "PARTITION", "RECORDS"}, rows)
}
