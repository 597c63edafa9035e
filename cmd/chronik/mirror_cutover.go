package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/server/operate"
)

const promoteLong = "Make this cluster the owner of topics, without a loss.\n\n" +
	"From now on, writes to them wait here instead of being refused: restart their producers with the new address. " +
	"The topics switch when the copy has all records, no transaction is open, and the source has had no write for " +
	"10 s. Then the waiting writes are appended. If that does not happen within `--timeout`, the topics stay " +
	"mirrors.\n\n" +
	"There is no way back, so at a terminal the command shows its warnings and asks first. `--dry-run` only shows " +
	"them.\n\n" +
	"The cluster goes on if the command is interrupted. `chronik mirror resume` cancels a promotion that still waits."

func newMirrorPromote(b *bootstrap) *cobra.Command {
	a := &topicsAction{b: b}
	var timeout time.Duration
	var abort, closeSource, dry, yes bool
	c := a.command("promote", "take topics over from the source", promoteLong,
		func(c *cobra.Command, m *mirrorOf, q url.Values) error {
			q.Set("timeout_seconds", wholeSeconds(timeout))
			q.Set("abort_open", strconv.FormatBool(abort))
			q.Set("close_source", strconv.FormatBool(closeSource))
			if dry {
				would, err := m.dryRun(c.Context(), "promote", q)
				m.warn(c.ErrOrStderr(), would.Warnings)
				if err != nil {
					return err
				}
				return a.out.print(c.OutOrStdout(), would, "%s", wouldPromoteText(would, closeSource))
			}
			question := cutoverQuestion("promote", either(closeSource, ", and close the source", ""))
			if err := m.confirm(c, yes, "promote", q, question); err != nil {
				return err
			}
			topics, err := m.cutOverTopics(c, "promote", q, timeout+cutoverGrace)
			if topics == nil {
				return err
			}
			return firstErr(a.out.print(c.OutOrStdout(), map[string]any{"topics": topics}, "%s", promotedText(topics)),
				promotionError(m.name, topics), err)
		})
	durationVar(c.Flags(), &timeout, "timeout", 5*time.Minute, "give up if the topics have not switched by then")
	c.Flags().BoolVar(&abort, "abort-open", false, "abort transactions here that are still open in the source")
	c.Flags().BoolVar(&closeSource, "close-source", false,
		"after the switch, set max.message.bytes=78 and compression.type=gzip in the source, so that forgotten "+
			"producers get an error")
	c.Flags().BoolVar(&dry, "dry-run", false, "change nothing, and show the topics and the warnings")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	return c
}

func wouldPromoteText(would api.MirrorChanged, closeSource bool) string {
	text := "would promote " + counted(len(would.Topics), "topic")
	if len(would.Topics) > 0 {
		text += ": " + someOf(would.Topics)
	}
	if len(would.AlreadyPromoted) > 0 {
		text += "\nalready promoted" + either(closeSource, ", and would be closed in the source", "") + ": " +
			someOf(would.AlreadyPromoted)
	}
	return text
}

const (
	// cutoverGrace is how long a command waits for partitions that are about to cut over.
	cutoverGrace = 30 * time.Second
	cutoverPoll  = 250 * time.Millisecond
)

// cutOverTopics begins a promotion or a failover, and returns the topics when it has ended or the time is up.
func (m *mirrorOf) cutOverTopics(
	c *cobra.Command, action string, q url.Values, limit time.Duration,
) (topics []api.MirrorTopic, err error) {
	var changed api.MirrorChanged
	if err := m.post(c.Context(), action, q, &changed); err != nil {
		return nil, err
	}
	m.warn(c.ErrOrStderr(), changed.Warnings)
	if len(changed.Topics) == 0 {
		return nil, m.noTopic()
	}
	line := newProgressLine(c.ErrOrStderr())
	defer line.end()
	for until := time.Now().Add(limit); time.Now().Before(until); {
		var status api.Mirror
		status, err = m.status(c.Context(), changed.Topics, action == "failover")
		text := "no node answers"
		if err == nil {
			topics, text = status.Topics, waitingFor(status.Topics)
		}
		if refusal, ok := errors.AsType[*statusError](err); text == "" || ok && refusal.code < 500 {
			return topics, err
		}
		line.show("waiting: " + text)
		if pause(c.Context(), cutoverPoll) != nil {
			return nil, hint.With(errInterrupted,
				"the cluster goes on; 'chronik mirror status "+m.name+"' shows how far it is")
		}
	}
	return topics, firstErr(err, context.DeadlineExceeded)
}

// waitingFor describes the topics whose cut over has not ended; "" if there are none.
func waitingFor(topics []api.MirrorTopic) string {
	open := slices.DeleteFunc(slices.Clone(topics), func(t api.MirrorTopic) bool {
		closing := t.Closing && t.Problem == ""
		return t.State != api.MirrorStatePromoting && (t.State != api.MirrorStateFailedOver || t.CutOver) && !closing
	})
	if len(open) == 0 {
		return ""
	}
	why := strings.Join(open[0].Obstacles, "; ")
	return either(len(open) > 1, counted(len(open), "topic")+", such as ", "") + open[0].Topic + ": " +
		either(why == "", "its partitions switch", why)
}

func promotedText(topics []api.MirrorTopic) string {
	var names []string
	for i := range topics {
		if topics[i].State == api.MirrorStatePromoted {
			names = append(names, topics[i].Topic)
		}
	}
	return either(len(names) > 0, "promoted "+counted(len(names), "topic")+": "+someOf(names), "")
}

// promotionError names the topics that were not promoted, or whose source still takes writes.
func promotionError(mirror string, topics []api.MirrorTopic) error {
	var errs []error
	for i := range topics {
		switch t := &topics[i]; {
		case t.Closing:
			errs = append(errs, fmt.Errorf("%s is promoted, but %s", t.Topic,
				either(t.Problem != "", t.Problem, "the source still takes writes")))
		case t.State == api.MirrorStatePromoting:
			errs = append(errs, fmt.Errorf("%s has not switched yet: %s", t.Topic, strings.Join(t.Obstacles, "; ")))
		case t.State != api.MirrorStatePromoted:
			why := t.Failure + either(t.Failure != "" && t.Problem != "", "; ", "") + t.Problem
			errs = append(errs, fmt.Errorf("%s is not promoted: %s", t.Topic, either(why != "", why, "it is "+t.State)))
		}
	}
	if len(errs) == 0 {
		return nil
	}
	return hint.With(operate.JoinErrors(errs), "'chronik mirror status "+mirror+"' shows more; "+
		"the same command goes on; --abort-open ends a transaction that hangs in the source")
}

const failoverLong = "Make this cluster the owner of topics at once, without asking the source.\n\n" +
	"Records that were not copied yet are missing here. Open transactions are aborted, so the last ones may be here " +
	"in part. The command prints the source's last known end of each partition. Use `chronik mirror promote` while " +
	"the source runs. At a terminal the command asks first."

func newMirrorFailover(b *bootstrap) *cobra.Command {
	a, yes := &topicsAction{b: b}, false
	c := a.command("failover", "take topics over from a source that is lost", failoverLong,
		func(c *cobra.Command, m *mirrorOf, q url.Values) error {
			if err := m.confirm(c, yes, "failover", q, cutoverQuestion("fail over", "")); err != nil {
				return err
			}
			topics, err := m.cutOverTopics(c, "failover", q, cutoverGrace)
			if topics == nil {
				return err
			}
			var w strings.Builder
			printFailover(&w, topics)
			return firstErr(a.out.print(c.OutOrStdout(), map[string]any{"topics": topics}, "%s", w.String()), err)
		})
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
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
				t.Topic, fmt.Sprint(p.Partition), either(p.CutOver, fmt.Sprint(p.End), "no leader"), end, age,
				either(p.SourceEnd < 0, "unknown", fmt.Sprint(p.Lag())),
			})
			missing += p.Lag()
		}
		if t.CutOver {
			cutOver++
		}
	}
	_ = table(w, []string{"TOPIC", "PARTITION", "COPIED TO", "SOURCE END", "SEEN", "MISSING"}, rows) // w is in memory
	fmt.Fprintf(w, "failed over %s; known to be missing: %s\n", counted(cutOver, "topic"), counted(missing, "offset"))
	fmt.Fprintln(w, "records that the source got after it was last seen are missing, too")
}

const mirrorVerifyLong = "Read topics in both clusters and compare each record: offset, key, value, headers, " +
	"timestamp, leader epoch, and whether its transaction was aborted. Without topics, compare all.\n\n" +
	"The command compares the offsets that both sides have. In a compacted topic, a record may be missing on one " +
	"side if a newer one of its key follows. The exit code is 1 if there is a difference."

func newMirrorVerify(b *bootstrap) *cobra.Command {
	var l listing
	c := &cobra.Command{
		Use: "verify MIRROR [TOPIC...]", Short: "compare the records of both clusters", Long: mirrorVerifyLong,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			m, err := b.mirror(c.Context(), args[0])
			if err != nil {
				return err
			}
			all, err := m.verifyAll(c.Context(), args[1:])
			if err != nil {
				return err
			}
			return printCompared(c.OutOrStdout(), &l, all)
		},
	}
	l.register(c)
	return c
}

// verifiedPartition is a row of 'chronik mirror verify'.
type verifiedPartition struct {
	Topic string `json:"topic"`
	api.Verified
}

func (m *mirrorOf) verifyAll(ctx context.Context, names []string) (all []verifiedPartition, err error) {
	status, err := m.status(ctx, names, false)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if !slices.ContainsFunc(status.Topics, func(t api.MirrorTopic) bool { return t.Topic == name }) {
			return nil, fmt.Errorf("the mirror %s has no topic %q", m.name, name)
		}
	}
	for _, t := range status.Topics {
		all = append(all, m.verify(ctx, t.Topic, t.Partitions)...)
	}
	return all, ctx.Err()
}

// verify asks every node to compare the partitions that it leads.
func (m *mirrorOf) verify(ctx context.Context, topic string, partitions int) []verifiedPartition {
	answers := make([]struct{ Partitions []api.Verified }, len(m.cl.Nodes))
	errs := make([]error, len(m.cl.Nodes))
	atOnce(m.cl, func(i int) {
		errs[i] = postJSON(ctx, m.cl.Nodes[i], m.path("verify", url.Values{"topic": {topic}}), &answers[i])
	})
	all := make([]verifiedPartition, partitions)
	for i := range all {
		all[i] = verifiedPartition{topic, api.Verified{Partition: int32(i), Error: "no leader has compared it"}}
		if err := firstErr(errs...); err != nil {
			all[i].Error += ": " + err.Error()
		}
	}
	for _, a := range answers {
		for _, p := range a.Partitions {
			if int(p.Partition) < len(all) && all[p.Partition].Error != "" {
				all[p.Partition].Verified = p
			}
		}
	}
	return all
}

func printCompared(w io.Writer, l *listing, all []verifiedPartition) error {
	var rows [][]string
	var records int64
	different, failed := 0, 0
	for _, p := range all {
		records += p.Records
		result := "equal"
		if p.Difference != "" {
			result, different = p.Difference, different+1
		} else if p.Error != "" {
			result, failed = "not compared: "+p.Error, failed+1
		}
		if l.wide() || result != "equal" {
			rows = append(rows, []string{
				p.Topic, fmt.Sprint(p.Partition), fmt.Sprint(p.From), fmt.Sprint(p.To), fmt.Sprint(p.Records), result,
			})
		}
	}
	var err error
	if len(rows) > 0 || l.asJSON() {
		err = l.print(w, map[string]any{"partitions": all},
			[]string{"TOPIC", "PARTITION", "FROM", "TO", "RECORDS", "RESULT"}, rows)
	}
	switch {
	case different > 0:
		return fmt.Errorf("there are differences in %s", counted(different, "partition"))
	case failed > 0:
		return fmt.Errorf("%s could not be compared", counted(failed, "partition"))
	case !l.asJSON():
		fmt.Fprintf(w, "no difference in %s of %s\n", counted(records, "record"), counted(len(all), "partition"))
	}
	return err
}
