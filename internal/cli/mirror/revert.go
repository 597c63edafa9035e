package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
)

const revertLong = "Give promoted topics back to the source, without a loss.\n\n" +
	"The topics stop taking writes here. The source gets the rest of their records, and the offsets of all consumer " +
	"groups and share groups. Then restart the clients with the source's addresses. The records stay readable " +
	"here.\n\n" +
	"After `chronik mirror promote --keep-source` this takes seconds. Without it, all records since the cutover are " +
	"copied first, and a source that was closed is opened.\n\n" +
	"If the command does not succeed within `--timeout`, the topics take writes here again. The cluster continues if " +
	"the command is interrupted. `chronik mirror resume` cancels it."

func newRevert(b *connect.Bootstrap) *cobra.Command {
	a := &topicsAction{b: b}
	var timeout time.Duration
	var dry bool
	var consent ui.Consent
	c := a.command("revert", "give promoted topics back to the source", revertLong,
		func(c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics) error {
			revert := step{"revert", func(t adminapi.MirrorTopics, dry bool) change {
				return adminapi.RevertMirror{MirrorTopics: t, TimeoutSeconds: new(wholeSeconds(timeout)), DryRun: dry}
			}}
			a.unchanged = m.topicsIn(c.Context(), chosen, api.MirrorStateReverted)
			if dry || !consent.Needed(c) {
				m.warn(c.ErrOrStderr(), []string{"a reverted topic takes no more writes here"})
			}
			if dry {
				would, err := m.dryRun(c.Context(), revert, chosen)
				m.warn(c.ErrOrStderr(), would.Warnings)
				if err != nil {
					return err
				}
				return a.print(c, "would revert", would)
			}
			question := func(topics []string) string {
				return "stop all writes to " + ui.SomeOf(topics) + " here, and go back to the source"
			}
			if err := m.confirm(c, &consent, revert, chosen, question); err != nil {
				return err
			}
			topics, err := m.cutOverTopics(c, revert, timeout+cutoverGrace, chosen)
			if topics == nil {
				return err
			}
			for i := range topics {
				if t := &topics[i]; t.State == api.MirrorStateReverted && t.Problem != "" {
					m.warn(c.ErrOrStderr(), []string{t.Topic + ": " + t.Problem})
				}
			}
			text, failed := a.revertedText(m.name, topics)
			return cmp.Or(a.printTopics(c, topics, text), failed, err)
		})
	ui.DurationVar(c.Flags(), &timeout, "timeout", 5*time.Minute, "give up if the source does not have all by then")
	c.Flags().BoolVar(&dry, "dry-run", false, "change nothing, and only check the topics and the source")
	consent.Register(c)
	return c
}

// revertedText names the topics that were reverted. The error names the others.
func (a *topicsAction) revertedText(mirror string, topics []api.MirrorTopic) (text string, _ error) {
	var names []string
	var errs []error
	for i := range topics {
		switch t := &topics[i]; {
		case t.State == api.MirrorStateReverted:
			names = append(names, t.Topic)
		case t.State == api.MirrorStateReverting:
			errs = append(errs, errors.New("the revert of "+t.Topic+" has not ended yet: "+strings.Join(t.Obstacles,
				"; ")))
		case t.RollbackCopy != nil:
			errs = append(errs, errors.New(t.Topic+" is not reverted, and takes writes here: "+t.RollbackCopy.Failure))
		}
	}
	if len(names) > 0 {
		text = a.summary("reverted", names) +
			ui.Either(len(a.changed(names)) > 0, "\nrestart the clients with the addresses of the source", "")
	}
	if len(errs) == 0 {
		return text, nil
	}
	return text, hint.With(kafkaerr.Join(errs), "'chronik mirror status "+mirror+"' shows more")
}

func localMinute(t time.Time) string { return t.Local().Format("2006-01-02 15:04") }

// rollbackAdvice has the commands that go on after a rollback has stopped, by the reason.
var rollbackAdvice = map[string]string{
	"late records": "stop that producer; then 'mirror resume --accept-loss' leaves these records only in the " +
		"source, and continues; if the clients have gone back to the source, see " +
		"docs/migrate/from-kafka.md#if-chronik-comes-back",
	"refused": "it continues when the source takes the writes",
}

// rollbackNotes describes the rollback of a topic.
func rollbackNotes(t *api.MirrorTopic) (notes []string) {
	b := t.RollbackCopy
	if b == nil {
		return nil
	}
	until := localMinute(b.Until)
	switch {
	case b.Step == api.RollbackCopyEnded:
		return []string{"no rollback: " + cmp.Or(b.Failure, "it has ended on "+until)}
	case t.State == api.MirrorStateReverted:
		notes = append(notes, "the source owns it, and 'mirror recopy' begins another migration")
	case b.Reason != "":
		advice := cmp.Or(rollbackAdvice[b.Reason], "'mirror promote --keep-source 0' gives it up")
		notes = append(notes, "the rollback copy has stopped: "+b.Problem, advice)
	default:
		notes = append(notes, fmt.Sprintf("rollback until %s, %.1f s behind", until, b.LagSeconds))
		if b.Problem != "" {
			notes = append(notes, b.Problem)
		}
	}
	if b.LateRecords > 0 {
		notes = append(notes, ui.Counted(b.LateRecords, "late record")+" only in the source")
	}
	if b.Failure != "" {
		notes = append(notes, "the last revert gave up, because "+b.Failure)
	}
	return notes
}

// printRollback prints how far the rollback of each partition is.
func printRollback(w io.Writer, m *api.Mirror, t *api.MirrorTopic) error {
	var rows [][]string
	var late []string
	for i := range t.Details {
		p := &t.Details[i]
		b := cmp.Or(p.RollbackCopy, &api.RollbackCopyPartition{Problem: "it has no leader here"})
		rows = append(rows, []string{
			fmt.Sprint(p.Partition), fmt.Sprint(p.End), fmt.Sprint(b.End), fmt.Sprint(b.CopiedTo),
			fmt.Sprint(b.SourceEnd), fmt.Sprint(b.LateRecords), ui.OrDash(b.Problem),
		})
		if b.LateRecords > 0 {
			late = append(late, lateCommand(m, t, p.Partition, p.LateFrom))
		}
	}
	err := ui.Table(w, []string{"PARTITION", "CUTOVER", "END", "COPIED BACK TO", "SOURCE OFFSET", "LATE", "NOTE"}, rows)
	printLateCommands(w, m, "the late records, perhaps with some of the rollback copy,", late)
	return err
}
