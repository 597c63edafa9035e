package mirror

import (
	"cmp"
	"context"
	"errors"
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
	"chronik/internal/client/kafkaerr"
)

const promoteLong = "Make this cluster the owner of topics, without a loss.\n\n" +
	"From now on, writes to them wait here instead of being refused: restart their producers with the new address. " +
	"The topics cut over when they have all records, no transaction is open, and the source has had no write for " +
	"10 s. Then the waiting writes are appended. If that does not happen within `--timeout`, the topics stay " +
	"mirrors.\n\n" +
	"After the cutover, the topics are closed in the source, so that a forgotten producer gets an error. With " +
	"`--close-source=false` they stay open, and later writes there are never copied. The command refuses while " +
	"groups read the topics in the source, or if the source does not show its groups. `--accept-loss` overrides " +
	"that.\n\n" +
	"With `--keep-source 7d`, the source gets all new records and offsets for 7 days, so that " +
	"`chronik mirror revert` takes seconds. Until then it stays open, and groups may read there. For a promoted " +
	"topic, the flag sets a new end, and 0 ends it now.\n\n" +
	"At a terminal the command shows `chronik mirror check` and its warnings, and asks " +
	"first. `--dry-run` only shows them, and a script gets warnings about the other findings. " +
	"With `--if-ready`, nothing changes unless the check says that all the " +
	"topics are ready.\n\n" +
	"The cluster continues if the command is interrupted. `chronik mirror resume` cancels a promotion that still waits."

func newPromote(b *connect.Bootstrap) *cobra.Command {
	a := &topicsAction{b: b}
	var timeout, keep time.Duration
	var abort, closeSource, acceptLoss, dry, ifReady bool
	var consent ui.Consent
	c := a.command("promote", "take topics over from the source", promoteLong,
		func(c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics) error {
			options := adminapi.Promotion{
				TimeoutSeconds: new(wholeSeconds(timeout)), AbortOpen: abort, AcceptLoss: acceptLoss,
			}
			if c.Flags().Changed("close-source") {
				options.CloseSource = &closeSource
			}
			closesPromoted := closeSource && options.CloseSource != nil // the default spares earlier promotions
			check := promotionCheck{steps: slices.Clone(api.UsualSteps), abort: abort, ifReady: ifReady}
			if !closeSource {
				check.steps = slices.DeleteFunc(check.steps, func(s string) bool { return s == api.StepCloseSource })
			}
			action := promotion(options)
			if c.Flags().Changed("keep-source") {
				action = promotionKeepingSource(options, keep)
			}
			if keep > 0 {
				check.steps = append(check.steps, api.StepRollbackCopy)
			}
			if dry || consent.Needed(c) {
				if _, err := check.show(c, m, chosen); err != nil {
					return err
				}
			} else if !ifReady {
				check.warn(c, m, chosen)
			}
			if keep == 0 && (dry || !consent.Needed(c)) {
				m.warn(c.ErrOrStderr(), []string{sourceStops})
			}
			if dry {
				would, err := m.dryRun(c.Context(), action, chosen)
				m.warn(c.ErrOrStderr(), would.Warnings)
				if err != nil {
					return err
				}
				return a.out.Print(c.OutOrStdout(), would, "%s", wouldPromoteText(would, closesPromoted))
			}
			question := cutoverQuestion("promote", ui.Either(closeSource, ", and close the source", ""))
			if keep > 0 {
				question = func(topics []string) string {
					return "promote " + ui.SomeOf(topics) + ", with a rollback copy"
				}
			}
			if err := m.confirm(c, &consent, action, chosen, question); err != nil {
				return err
			}
			requests, err := check.allow(c, m, chosen)
			if err != nil {
				return err
			}
			a.unchanged = m.topicsIn(c.Context(), chosen, api.MirrorStatePromoted)
			topics, err := m.cutOverTopics(c, action, timeout+cutoverGrace, requests...)
			if topics == nil {
				return err
			}
			text := promotedText(topics, a.unchanged, closesPromoted)
			return cmp.Or(a.printTopics(c, topics, text), promotionError(m.name, topics), err)
		})
	ui.DurationVar(c.Flags(), &timeout, "timeout", 5*time.Minute, "give up if the topics have not cut over by then")
	ui.DurationVar(c.Flags(), &keep, "keep-source", 0,
		"copy new records and offsets back to the source for this long, such as 7d")
	c.Flags().BoolVar(&abort, "abort-open", false, "abort transactions here that are still open in the source")
	c.Flags().BoolVar(&closeSource, "close-source", true,
		"after the cutover, set max.message.bytes=78 and compression.type=gzip in the source, so that forgotten "+
			"producers get an error")
	c.Flags().BoolVar(&acceptLoss, "accept-loss", false, "go on although groups in the source may miss records")
	c.Flags().BoolVar(&dry, "dry-run", false, "change nothing, and show the topics, the check and the warnings")
	c.Flags().BoolVar(&ifReady, "if-ready", false, "fail and change nothing unless 'mirror check' says ready")
	consent.Register(c)
	return c
}

func promotion(options adminapi.Promotion) step {
	return step{"promote", func(t adminapi.MirrorTopics, dry bool) change {
		return adminapi.PromoteMirror{MirrorTopics: t, Promotion: options, DryRun: dry}
	}}
}

func promotionKeepingSource(options adminapi.Promotion, keep time.Duration) step {
	return step{"promote/keep-source", func(t adminapi.MirrorTopics, dry bool) change {
		return adminapi.PromoteKeepingSource{
			MirrorTopics: t, Promotion: options, KeepSeconds: wholeSeconds(keep), DryRun: dry,
		}
	}}
}

func wouldPromoteText(would api.MirrorChanged, closeSource bool) string {
	text := "would promote " + ui.Counted(len(would.Topics), "topic")
	if len(would.Topics) > 0 {
		text += ": " + ui.SomeOf(would.Topics)
	}
	if len(would.AlreadyPromoted) > 0 {
		text += "\nalready promoted" + ui.Either(closeSource, ", and would be closed in the source", "") + ": " +
			ui.SomeOf(would.AlreadyPromoted)
	}
	return text
}

const (
	// cutoverGrace is how long a command waits for partitions that are about to cut over.
	cutoverGrace = 30 * time.Second
	cutoverPoll  = 250 * time.Millisecond
)

// cutOverTopics begins a promotion or a failover, and returns the topics when it has ended or the time is up.
func (m *Mirror) cutOverTopics(
	c *cobra.Command, action step, limit time.Duration, requests ...adminapi.MirrorTopics,
) (topics []api.MirrorTopic, err error) {
	var names []string
	for _, chosen := range requests {
		changed, err := ask(c.Context(), m, action.request(chosen, false))
		if err != nil && len(names) > 0 {
			m.warn(c.ErrOrStderr(), []string{"the cutover of these topics has begun before: " + ui.SomeOf(names)})
		}
		if err != nil {
			return nil, err
		}
		m.warn(c.ErrOrStderr(), changed.Warnings)
		names = append(names, changed.Topics...)
	}
	if len(names) == 0 {
		return nil, m.noTopic()
	}
	line := ui.NewProgressLine(c.ErrOrStderr())
	defer line.End()
	for until := time.Now().Add(limit); time.Now().Before(until); {
		var status api.Mirror
		status, err = m.status(c.Context(), names, action.name == failoverStep)
		text := "no node answers"
		if err == nil {
			topics, text = status.Topics, waitingFor(status.Topics)
		}
		if refusal, ok := errors.AsType[*adminapi.Error](err); text == "" || (ok && refusal.Status < 500) {
			return topics, err
		}
		line.Show("waiting: " + text)
		if !task.Sleep(c.Context(), cutoverPoll) {
			return nil, hint.With(ui.ErrInterrupted,
				"the cluster continues; 'chronik mirror status "+m.name+"' shows how far it is")
		}
	}
	return topics, cmp.Or(err, context.DeadlineExceeded)
}

// waitingFor describes the topics whose cutover has not ended; "" if there are none.
func waitingFor(topics []api.MirrorTopic) string {
	open := slices.DeleteFunc(slices.Clone(topics), func(t api.MirrorTopic) bool {
		closing := t.Closing && t.Problem == ""
		moving := t.State == api.MirrorStatePromoting || t.State == api.MirrorStateReverting
		return !moving && (t.State != api.MirrorStateFailedOver || t.CutOver) && !closing
	})
	if len(open) == 0 {
		return ""
	}
	why := strings.Join(open[0].Obstacles, "; ")
	if open[0].State == api.MirrorStateReverting {
		why = open[0].RollbackCopy.Step + ui.Either(open[0].Problem != "", "; "+open[0].Problem, "") +
			ui.Either(why != "", "; "+why, "")
	}
	return ui.Either(len(open) > 1, ui.Counted(len(open), "topic")+", such as ", "") + open[0].Topic + ": " +
		ui.Either(why == "", "its cutover is running", why)
}

// promotedText names the topics that are promoted now, apart from those that were promoted before.
func promotedText(topics []api.MirrorTopic, before []string, closeSource bool) string {
	var names, lines []string
	var back string
	for i := range topics {
		if topics[i].State == api.MirrorStatePromoted && !slices.Contains(before, topics[i].Topic) {
			names = append(names, topics[i].Topic)
		}
		closeSource = closeSource && !topics[i].Closing // promotionError names such a topic
		if b := topics[i].RollbackCopy; b != nil && b.Step != api.RollbackCopyEnded {
			back = ui.Either(time.Until(b.Until) > 0,
				"\n'chronik mirror revert' can go back until "+localMinute(b.Until), "\nthe rollback copy ends now")
		}
	}

	if len(names) > 0 {
		lines = append(lines, "promoted "+ui.Counted(len(names), "topic")+": "+ui.SomeOf(names))
	}
	if len(before) > 0 {
		lines = append(lines,
			"already promoted"+ui.Either(closeSource, ", and closed in the source", "")+": "+ui.SomeOf(before))
	}
	return ui.Either(len(lines) > 0, strings.Join(lines, "\n")+back, "")
}

// promotionError names the topics that were not promoted, or whose source still takes writes.
func promotionError(mirror string, topics []api.MirrorTopic) error {
	var errs []error
	for i := range topics {
		switch t := &topics[i]; {
		case t.Closing:
			errs = append(errs, fmt.Errorf("%s is promoted, but %s", t.Topic,
				ui.Either(t.Problem != "", t.Problem, "the source still takes writes")))
		case t.State == api.MirrorStatePromoting:
			errs = append(errs, fmt.Errorf("the cutover of %s has not ended yet: %s", t.Topic,
				strings.Join(t.Obstacles, "; ")))
		case t.State != api.MirrorStatePromoted:
			why := t.Failure + ui.Either(t.Failure != "" && t.Problem != "", "; ", "") + t.Problem
			errs = append(errs, fmt.Errorf("%s is not promoted: %s", t.Topic,
				ui.Either(why != "", why, "it is "+t.State)))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return hint.With(kafkaerr.Join(errs), "'chronik mirror status "+mirror+"' shows more; "+
		"the same command continues; --abort-open ends a transaction that hangs in the source")
}

const failoverLong = "Make this cluster the owner of topics at once, because the source is lost.\n\n" +
	"Records that were not copied yet are missing here. Open transactions are aborted, so the last ones may be here " +
	"in part. The command prints the source's last known end of each partition. It refuses while the source " +
	"runs: use `chronik mirror promote` then. At a terminal the command asks first."

func newFailover(b *connect.Bootstrap) *cobra.Command {
	a := &topicsAction{b: b}
	var consent ui.Consent
	var acceptLoss bool
	c := a.command("failover", "take topics over from a source that is lost", failoverLong,
		func(c *cobra.Command, m *Mirror, chosen adminapi.MirrorTopics) error {
			if !consent.Needed(c) {
				m.warn(c.ErrOrStderr(), []string{sourceStops})
			}
			action := failover(acceptLoss)
			if err := m.confirm(c, &consent, action, chosen, cutoverQuestion("fail over", "")); err != nil {
				return err
			}
			a.unchanged = m.topicsIn(c.Context(), chosen, api.MirrorStateFailedOver)
			if len(a.unchanged) > 0 {
				m.warn(c.ErrOrStderr(), []string{"nothing changes for the topics that have failed over before: " +
					ui.SomeOf(a.unchanged)})
			}
			topics, err := m.cutOverTopics(c, action, cutoverGrace, chosen)
			if topics == nil {
				return err
			}
			var w strings.Builder
			printFailover(&w, topics)
			return cmp.Or(a.printTopics(c, topics, w.String()), err)
		})
	c.Flags().BoolVar(&acceptLoss, "accept-loss", false, "go on although the source still runs")
	consent.Register(c)
	return c
}

func printFailover(w io.Writer, topics []api.MirrorTopic) {
	var rows [][]string
	missing, cutOver := int64(0), 0
	for _, t := range topics {
		for i := range t.Details {
			p := &t.Details[i]
			end, age := sourceEndOf(p)
			rows = append(rows, []string{
				t.Topic, fmt.Sprint(p.Partition), ui.Either(p.CutOver, fmt.Sprint(p.End), "no leader"), end, age,
				ui.Either(p.SourceEnd < 0, "unknown", fmt.Sprint(p.Lag())),
			})
			missing += p.Lag()
		}
		if t.CutOver {
			cutOver++
		}
	}
	_ = ui.Table(w, []string{"TOPIC", "PARTITION", "COPIED TO", "SOURCE END", "SEEN", "MISSING"},
		rows) // w is in memory
	fmt.Fprintf(w, "failed over %s; known to be missing: %s\n", ui.Counted(cutOver, "topic"),
		ui.Counted(missing, "offset"))
	fmt.Fprintln(w, "records that the source got after it was last seen are missing, too")
}
