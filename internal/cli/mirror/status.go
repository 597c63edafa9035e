package mirror

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const mirrorStatusLong = "Show how far the topics are, where the consumer groups work, and which topics cannot be " +
	"copied. With a topic, show its partitions. `-o wide` lists all topics and consumer groups."

func newStatus(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	c := &cobra.Command{
		Use: "status [MIRROR [TOPIC]]", Short: "show the lag, the consumer groups and the problems of mirrors",
		Long: mirrorStatusLong, Args: cobra.MaximumNArgs(2),
		RunE: func(c *cobra.Command, args []string) error {
			m, err := Open(c.Context(), b, "")
			if err != nil {
				return err
			}
			if len(args) == 0 {
				return listMirrors(c, m, &l)
			}
			m.name = args[0]
			status, err := m.status(c.Context(), args[1:], len(args) > 1)
			if err != nil {
				return err
			}
			if l.AsJSON() {
				return ui.PrintJSON(c.OutOrStdout(), status)
			}
			if len(args) > 1 {
				return printMirrorTopic(c.OutOrStdout(), &status, &status.Topics[0])
			}
			return printMirror(c.OutOrStdout(), &status, l.Wide())
		},
	}
	l.Register(c)
	return c
}

func listMirrors(c *cobra.Command, m *Mirror, l *ui.Listing) error {
	w := c.OutOrStdout()
	all, err := ask(c.Context(), m, adminapi.ListMirrors{})
	if err != nil {
		return err
	}
	if l.AsJSON() {
		return ui.PrintJSON(w, all)
	}
	if len(all.Mirrors) == 0 {
		fmt.Fprintln(w, "there is no mirror; 'chronik mirror create' makes one")
	}
	for i := range all.Mirrors {
		fmt.Fprint(w, ui.Either(i > 0, "\n", ""))
		if err := printMirror(w, &all.Mirrors[i], l.Wide()); err != nil {
			return err
		}
	}
	return nil
}

// mirrorStates are the states of topics in the order of the summary.
var mirrorStates = []string{
	api.MirrorStateMirroring, api.MirrorStateCopying, api.MirrorStatePaused, api.MirrorStateStopped,
	api.MirrorStatePromoting, api.MirrorStatePromoted, api.MirrorStateFailedOver, api.MirrorStateReverting,
	api.MirrorStateReverted,
}

// linesOfState is the number of topics of one state that the summary names.
const linesOfState = 10

func printMirror(w io.Writer, m *api.Mirror, wide bool) error {
	partitions := 0
	for i := range m.Topics {
		partitions += m.Topics[i].Partitions
	}
	fmt.Fprintf(w, "%s  %s  %s, %s  %s/s%s\n", m.Name, strings.TrimSpace(strings.Join(m.From, ",")+"  "+m.Software),
		ui.Counted(len(m.Topics), "topic"), ui.Counted(partitions, "partition"), ui.Size(int64(m.BytesPerSecond)),
		ui.Either(m.Forward, "  forwarding", ""))
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, state := range mirrorStates {
		topics := slices.DeleteFunc(slices.Clone(m.Topics), func(t api.MirrorTopic) bool { return t.State != state })
		if len(topics) > 0 {
			fmt.Fprintf(tw, "%5d %s\t%s\n", len(topics), state, strings.Join(stateLines(m, topics), "\n\t"))
		}
	}
	if err := tw.Flush(); err != nil {
		return err
	}
	printSkipped(w, m.Skipped)
	for _, text := range m.Problems {
		ui.Printf(w, "problem: %s\n", text)
	}
	if wide {
		return printMirrorTables(w, m)
	}
	printGroupsOfMirror(w, m.Groups)
	return nil
}

// stateLines describes the topics of one state: together, and those that need a look one by one.
func stateLines(m *api.Mirror, topics []api.MirrorTopic) (lines []string) {
	lag, plain := 0.0, []string{}
	for i := range topics {
		t := &topics[i]
		lag = max(lag, t.LagSeconds)
		if topicNote(m, t) == "" {
			plain = append(plain, t.Topic)
		} else {
			lines = append(lines, t.Topic+": "+topicNote(m, t))
		}
	}
	if more := len(lines) - linesOfState; more > 0 {
		lines = append(lines[:linesOfState], fmt.Sprintf("and %d more; -o wide lists all", more))
	}
	switch {
	case topics[0].State == api.MirrorStateMirroring:
		return slices.Insert(lines, 0, fmt.Sprintf("lag %.1f s at most", lag))
	case len(plain) > 0:
		return slices.Insert(lines, 0, ui.SomeOf(plain))
	}
	return lines
}

// stopAdvice has the commands that go on after a stop, by its reason.
var stopAdvice = map[string]string{
	"deleted": "'mirror failover' keeps it as a topic of this cluster",
	"refused": "give the permissions in the source; then 'mirror resume' continues",
	"damaged": "'mirror resume' continues when the source has repaired or removed the batch",
}

// topicNote returns the facts about a topic that its state does not show.
func topicNote(m *api.Mirror, t *api.MirrorTopic) string {
	var notes []string
	if t.State == api.MirrorStateCopying {
		notes = append(notes, ui.Sprintf("%.0f %%", t.Percent)+
			ui.Either(t.SecondsLeft >= 1, ", "+ui.ShortTime(t.SecondsLeft)+" left", ""))
	}
	notes = append(notes, rollbackNotes(t)...)
	if t.Problem != "" {
		notes = append(notes, ui.Either(t.Reason != "", t.Reason+": ", "")+t.Problem)
	}
	if t.Reason != "" {
		notes = append(notes, cmp.Or(stopAdvice[t.Reason], "'mirror recopy' or 'mirror failover' continues"))
	}
	if t.Failure != "" {
		notes = append(notes, "the last promotion gave up, because "+t.Failure)
	}
	if t.LateRecords > 0 {
		notes = append(notes, ui.Sprintf("%s only in the source; 'mirror status %s %s' shows where",
			ui.Counted(t.LateRecords, "late record"), m.Name, t.Topic))
	}
	return strings.Join(append(notes, t.Obstacles...), "; ")
}

func printGroupsOfMirror(w io.Writer, groups []api.MirrorGroup) {
	here := 0
	var notes []string
	for i := range groups {
		if groups[i].Here {
			here++
		}
		if note := groupNote(&groups[i]); note != "" {
			notes = append(notes, ui.Sprintf("  %s: %s\n", ui.ShellWord(groups[i].Group), note))
		}
	}
	fmt.Fprintf(w, "groups: %d here, %d in the source\n%s", here, len(groups)-here, strings.Join(notes, ""))
}

func groupNote(g *api.MirrorGroup) string {
	problem := ui.Either(g.Problem != "", "; "+g.Problem, "")
	switch {
	case g.Waiting != "":
		return fmt.Sprintf("consumers wait here, because %s%s", g.Waiting,
			ui.Either(g.MembersThere > 0, fmt.Sprintf(" (%d)", g.MembersThere), "")) + problem
	case g.MembersHere > 0 && g.MembersThere > 0:
		return fmt.Sprintf("both sides work, and get the same records: %s here, %d in the source",
			ui.Counted(g.MembersHere, "member"), g.MembersThere) + problem
	}
	return g.Problem
}

func printMirrorTables(w io.Writer, m *api.Mirror) error {
	fmt.Fprintf(w, "topics: %s  exclude: %s  groups: %s  max rate: %s  group wait: %s\n\n",
		ui.OrDash(strings.Join(m.Include, ",")), ui.OrDash(strings.Join(m.Exclude, ",")),
		ui.OrDash(strings.Join(m.IncludeGroups, ",")), ui.Either(m.MaxRate > 0, ui.Size(m.MaxRate)+"/s", "none"),
		ui.ShortTime(m.GroupWaitSeconds))
	var rows [][]string
	for i := range m.Topics {
		t := &m.Topics[i]
		rows = append(rows, []string{
			t.Topic, t.State, fmt.Sprint(t.Partitions), fmt.Sprint(t.LagRecords), ui.OrDash(topicNote(m, t)),
		})
	}
	err := ui.Table(w, []string{"TOPIC", "STATE", "PARTITIONS", "LAG", "NOTE"}, rows)
	fmt.Fprintln(w)
	return cmp.Or(err, printGroupTable(w, m.Groups))
}

func printGroupTable(w io.Writer, groups []api.MirrorGroup) error {
	var rows [][]string
	for i := range groups {
		g := &groups[i]
		rows = append(rows, []string{
			ui.ShellWord(g.Group), ui.Either(g.Here, "here", "source"), fmt.Sprint(g.MembersHere),
			fmt.Sprint(g.MembersThere),
			ui.OrDash(groupNote(g)),
		})
	}
	return ui.Table(w, []string{"GROUP", "SIDE", "MEMBERS HERE", "IN THE SOURCE", "NOTE"}, rows)
}

// sourceEndOf returns the source's last known end of a partition, and the age of that knowledge.
func sourceEndOf(p *api.MirrorPartition) (end, age string) {
	if p.SourceEnd < 0 {
		return "unknown", "-"
	}
	return fmt.Sprint(p.SourceEnd), ui.Either(p.HeardSeconds < 0, "-", fmt.Sprintf("%.1f s ago", p.HeardSeconds))
}

func printMirrorTopic(w io.Writer, m *api.Mirror, t *api.MirrorTopic) error {
	note := topicNote(m, t)
	fmt.Fprintf(w, "%s  %s%s\n\n", t.Topic, t.State, ui.Either(note != "", "  "+note, ""))
	table := printCopy
	if t.RollbackCopy != nil && t.RollbackCopy.Step != api.RollbackCopyEnded {
		table = printRollback
	}
	err := table(w, m, t)
	groups := slices.DeleteFunc(m.Groups, func(g api.MirrorGroup) bool { return !slices.Contains(g.Topics, t.Topic) })
	if len(groups) == 0 {
		return err
	}
	fmt.Fprintln(w)
	return cmp.Or(err, printGroupTable(w, groups))
}

// printCopy prints how far each partition is copied, and the commands that read late records.
func printCopy(w io.Writer, m *api.Mirror, t *api.MirrorTopic) error {
	var rows [][]string
	var late []string
	for i := range t.Details {
		p := &t.Details[i]
		end, age := sourceEndOf(p)
		rows = append(rows, []string{
			fmt.Sprint(p.Partition), ui.Either(p.Node > 0, fmt.Sprint(p.Node), "-"), fmt.Sprint(p.End), end,
			ui.Either(p.CutOver, "-", age), ui.Either(p.SourceEnd < 0 && !p.CutOver, "unknown", fmt.Sprint(p.Lag())),
			ui.Either(p.CutOver, "switched", ui.Either(p.OpenTransaction, "open transaction", ui.OrDash(p.Problem))),
		})
		if from := cmp.Or(p.LateFrom, p.End); t.LateRecords > 0 && p.SourceEnd > from {
			late = append(late, lateCommand(m, t, p.Partition, from))
		}
	}
	err := ui.Table(w, []string{"PARTITION", "LEADER", "COPIED TO", "SOURCE END", "SEEN", "LAG", "NOTE"}, rows)
	printLateCommands(w, m, "the late records", late)
	return err
}

// lateCommand returns the command that reads a partition of the source from an offset on.
func lateCommand(m *api.Mirror, t *api.MirrorTopic, partition int32, from int64) string {
	client := ui.Either(m.Login, m.Name+".properties", os.DevNull) // CHRONIK_CLIENT is for this cluster
	return fmt.Sprintf("  chronik consume %s --bootstrap %s --client %s --partition %d --offset %d --exit-at-end\n",
		t.Topic, ui.ShellWord(m.From[0]), client, partition, from)
}

func printLateCommands(w io.Writer, m *api.Mirror, records string, commands []string) {
	if len(commands) > 0 {
		fmt.Fprintf(w, "\nThese commands read %s from the source:\n%s", records, strings.Join(commands, ""))
		fmt.Fprintf(w, "--client names the client properties file for the source, or %s if it needs none. The "+
			"nodes look for %s.properties in the directory of their setting mirror.clients.\n", os.DevNull, m.Name)
	}
}
