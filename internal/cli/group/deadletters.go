package group

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/client/search"
)

const topicUsage = "the dead-letter topic, if it is not the group's current one"

func newDeadLetters(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	var q operate.DeadLetterQuery
	var where string
	var decode bool
	c := &cobra.Command{
		Use: "dead-letters GROUP", Short: "list the dead-letter records of a share group", Args: cobra.ExactArgs(1),
		Long: `List the dead-letter records of a share group, oldest first.

A member has rejected these records, or they have used up their delivery attempts. The group needs a dead-letter topic:

    chronik topic create dlq.jobs --config errors.deadletterqueue.group.enable=true
    chronik group alter GROUP --config errors.deadletterqueue.topic.name=dlq.jobs \
      --config errors.deadletterqueue.copy.record.enable=true

'chronik group redrive' produces them to their source topic again, and 'chronik group dismiss' takes them off the
list.`,
		RunE: func(c *cobra.Command, args []string) error {
			q.Group = args[0]
			filter, err := search.ParseConditions(search.Conditions{Where: where})
			if err != nil {
				return ui.Usagef("%w", err)
			}
			by := operate.DeadLetterSearch{Filter: filter}
			if decode || c.Flags().Changed("registry") {
				client, err := schema.OpenFor(c, b, schema.ConvertRecords)
				if err != nil {
					return err
				}
				defer client.Close()
				by.Schemas = client
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				found, err := cl.DeadLetters(ctx, q, by)
				switch {
				case err != nil:
					return err
				case found.Topic == "":
					return operate.ErrNoDeadLetterTopic(q.Group)
				case found.More:
					found.Warnings = append(found.Warnings, "These are only the oldest dead-letter records.")
				}
				ui.Warn(c.ErrOrStderr(), found.Warnings...)
				warnOfUndecoded(c.ErrOrStderr(), found.Records)
				if filter != nil && len(found.Records) == 0 && !l.AsJSON() {
					advice := ui.Either(by.Schemas == nil, "; values with a schema need --decode", "")
					_, err := fmt.Fprintf(c.OutOrStdout(), "the search finds no dead-letter record in %s%s\n",
						found.Topic, advice)
					return err
				}
				return printDeadLetters(c.OutOrStdout(), &l, found)
			})
		},
	}
	l.Register(c)
	c.Flags().StringVar(&q.Topic, "topic", "", topicUsage)
	c.Flags().BoolVar(&q.Handled, "handled", false, "also list the records that were redriven or dismissed")
	c.Flags().StringVar(&where, "where", "", "list only records with this text, or that meet conditions such as "+
		"'status = PAID and total > 990'; values with a schema need --decode")
	c.Flags().String("registry", "", "decode keys and values with the schema registry at these URLs")
	c.Flags().BoolVar(&decode, "decode", false,
		"decode keys and values with the schema registry that the schema commands use")
	return c
}

// warnOfUndecoded names the first value that could not be decoded.
func warnOfUndecoded(w io.Writer, deadLetters []adminapi.DeadLetter) {
	for i := range deadLetters {
		if d := deadLetters[i].ValueDecoded; d != nil && d.Error != "" {
			ui.Warn(w, fmt.Sprintf("the value of dead-letter record %s cannot be decoded: %s", deadLetters[i].ID, d.Error))
			return
		}
	}
}

func printDeadLetters(w io.Writer, l *ui.Listing, found *adminapi.DeadLetters) error {
	if len(found.Records) == 0 && !l.AsJSON() {
		_, err := io.WriteString(w, ui.Sprintf("no dead-letter records of %s wait in %s%s\n", found.Group, found.Topic,
			ui.Either(found.Unwritten > 0, fmt.Sprintf(", but %d could not be written yet", found.Unwritten), "")))
		return err
	}
	var rows [][]string
	for i := range found.Records {
		one := &found.Records[i]
		reason := ui.Either(one.Rejected, "rejected", "out of attempts")
		if one.Transaction != adminapi.OutcomeCommitted {
			reason += fmt.Sprintf(" (transaction %s)", one.Transaction)
		}
		rows = append(rows, []string{
			one.ID, ui.Either(one.Handled, cmp.Or(one.Outcome, "handled"), "waiting"),
			one.Time.Local().Format(time.DateTime),
			one.Topic, fmt.Sprint(one.Partition), fmt.Sprint(one.Offset),
			reason, fmt.Sprint(one.Tries),
			preview(readable(one.Value, one.ValueDecoded)), preview(readable(one.Key, one.KeyDecoded)),
		})
	}
	header := []string{"ID", "STATE", "WRITTEN", "TOPIC", "PARTITION", "OFFSET", "REASON", "ATTEMPTS", "VALUE"}
	return l.PrintWide(w, found, header, []string{"KEY"}, rows)
}

// readable returns the JSON of a key or value if it was decoded, or else its bytes.
func readable(b []byte, d *adminapi.Decoded) []byte {
	if d == nil || d.Error != "" {
		return b
	}
	return []byte(d.JSON)
}

// preview returns the beginning of a key or value, without characters that a terminal would obey.
func preview(b []byte) string {
	const shown = 40
	quoted := strconv.Quote(string(b))
	text := []rune(strings.ReplaceAll(quoted[1:len(quoted)-1], `\"`, `"`))
	if len(text) > shown {
		return string(text[:shown]) + "..."
	}
	return ui.OrDash(string(text))
}

// retryFlags are the flags of 'chronik group redrive' and 'chronik group dismiss'.
type retryFlags struct {
	ui.Listing
	operate.Retry
	all     bool
	consent ui.Consent
}

func newRetry(b *connect.Bootstrap) *cobra.Command {
	f := &retryFlags{}
	c := f.command(b, "redrive", "redrive dead-letter records to their source topic",
		`Redrive dead-letter records to their source topic. 'chronik group dead-letters' shows the ids.

Each one becomes a new record at the end of its partition, with its key, value and headers. So every group that reads
the topic gets it again. The consumer group GROUP.retried tracks the handled records. After a failure, repeat the
command: it skips the records that it has sent.

A record can be redriven twice in two cases: if retention or compaction removes the new record before the command is
repeated, and if a leader failure writes a second dead-letter record for it after the first was redriven.

In a compacted topic, a record is redriven only if it is still the current value of its key, or with --overwrite.`)
	c.Flags().BoolVar(&f.Overwrite, "overwrite", false,
		"in a compacted topic, also redrive records that overwrite a newer value or a tombstone of their key")
	c.Flags().BoolVar(&f.Uncommitted, "uncommitted", false,
		"also redrive records whose transaction is aborted or open; they then count as committed")
	c.Flags().BoolVar(&f.Handled, "again", false, "allow the ids of records that were redriven or dismissed")
	return c
}

func newDismiss(b *connect.Bootstrap) *cobra.Command {
	f := &retryFlags{Retry: operate.Retry{Dismiss: true}}
	return f.command(b, "dismiss", "take dead-letter records off the list, without redriving them",
		`Take dead-letter records off the list, without redriving them. 'chronik group dead-letters' shows the ids.

The records stay in the dead-letter topic. 'chronik group redrive --again' can still redrive them.`)
}

func (f *retryFlags) command(b *connect.Bootstrap, name, short, long string) *cobra.Command {
	c := &cobra.Command{
		Use: name + " GROUP [ID...]", Short: short, Args: cobra.MinimumNArgs(1),
		Long: long + "\n\nWith --all, the command asks first at a terminal.",
		RunE: func(c *cobra.Command, args []string) error {
			f.Group, f.IDs = args[0], args[1:]
			switch {
			case f.all == (len(f.IDs) > 0):
				return ui.Usagef("give either the ids of dead-letter records, such as 0:17, or --all")
			case f.all && f.Handled:
				return ui.Usagef("--again needs the ids of dead-letter records")
			}
			return f.run(c, b)
		},
	}
	f.Listing.Register(c)
	f.consent.Register(c)
	c.Flags().StringVar(&f.Topic, "topic", "", topicUsage)
	c.Flags().BoolVar(&f.all, "all", false, "choose all waiting dead-letter records")
	c.Flags().BoolVar(&f.DryRun, "dry-run", false, "print the records and change nothing")
	return c
}

// run has no limit of time, because there may be many large jobs.
func (f *retryFlags) run(c *cobra.Command, b *connect.Bootstrap) error {
	cl, err := b.Client(c.Context())
	if err != nil {
		return err
	}
	defer cl.Close()
	cluster := operate.New(cl, nil)
	if f.all && !f.DryRun && f.consent.Needed(c) {
		if err := f.askFirst(c, cluster); err != nil {
			return err
		}
	}

	done, err := cluster.Retry(c.Context(), &f.Retry)
	if err != nil && (done == nil || len(done.Records) == 0) {
		return err
	}
	if done.More {
		done.Warnings = append(done.Warnings,
			"These are only the oldest dead-letter records. Repeat the command for the others.")
	}
	ui.Warn(c.ErrOrStderr(), done.Warnings...)
	return cmp.Or(err, f.report(c.OutOrStdout(), done), failedDeadLetters(done))
}

// askFirst counts the pending records, and asks. The answer holds for no later ones.
func (f *retryFlags) askFirst(c *cobra.Command, cluster *operate.Cluster) (err error) {
	dry := f.Retry
	dry.DryRun = true
	f.Preview, err = ui.Confirm(c, &f.consent,
		func() (*adminapi.Retried, error) { return cluster.Retry(c.Context(), &dry) },
		func(plan *adminapi.Retried) (string, error) {
			question := fmt.Sprintf("%s %s of %s", c.Name(), ui.Counted(len(plan.Records), "dead-letter record"), f.Group)
			return ui.Either(len(plan.Records) == 0, "", question), nil
		})
	return err
}

func (f *retryFlags) report(w io.Writer, done *adminapi.Retried) error {
	did := ui.Either(f.Dismiss, "dismissed", "redriven")
	if f.DryRun {
		did = "would be " + did
	}
	var rows [][]string
	for i := range done.Records {
		one := &done.Records[i]
		result := cmp.Or(one.Error, did)
		if one.NewOffset >= 0 {
			result += fmt.Sprintf(" as offset %d", one.NewOffset)
		}
		rows = append(rows, []string{one.ID, one.Topic, fmt.Sprint(one.Partition), fmt.Sprint(one.Offset), result})
	}
	if len(rows) == 0 && !f.AsJSON() {
		_, err := io.WriteString(w, ui.Sprintf("no dead-letter records of %s wait in its dead-letter topic\n", f.Group))
		return err
	}
	return f.Print(w, done, []string{"ID", "TOPIC", "PARTITION", "OFFSET", "RESULT"}, rows)
}

func failedDeadLetters(done *adminapi.Retried) error {
	failed := 0
	for i := range done.Records {
		if done.Records[i].Error != "" {
			failed++
		}
	}
	if failed == 0 {
		return nil
	}
	return hint.With(fmt.Errorf("%s cannot be redriven", ui.Counted(failed, "record")),
		"they stay in the list of dead-letter records. 'chronik group dismiss' removes them")
}
