package group

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

func newDescribe(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	var members bool
	c := &cobra.Command{
		Use: "describe GROUP", Short: "show a group's members, committed offsets and lag", Args: cobra.ExactArgs(1),
		Long: `Show a group's members, committed offsets and lag.

TIME-LAG tells how long the oldest record that the group has not committed or finished has waited. It is measured every
10 seconds. A delayed record counts since it is due. In JSON it is lag_seconds, which is missing while it is unknown.

Without a committed offset, the lag counts from the offset at which the group's consumer first fetched. An offset beyond
the end has no lag. Nor has a topic to which no member subscribes, or a partition that self-assigned consumers leave out.
Lines after the table name such partitions. In JSON, each partition has its state.

A partition is stuck if a record waits and the committed offset has not moved for a minute. A slow consumer gets twice
its recent pause, and at most 10 minutes. A line after the table names the cause: a rebalance, an open transaction, a
quota, a group without members, or else a consumer that does not commit. That consumer may fail at the next record or at
a later one. Only its log tells which. 'chronik group skip' skips a record.

Lines before the table name the members for which a rebalance waits, and the consumers that a quota throttles.

The last table has the reasons of the last ten rebalances. Lines before it name records that were removed before the
group read them, and the last shutdown of a Streams application. A new coordinator does not know this past.

In a group of the kind consumer, a member's target has the partitions that it shall have.

A Streams group also shows its problems, and the active and standby tasks of each member. 1:0-3 stands for the tasks
0 to 3 of subtopology 1.

A share group has start offsets instead: all records before them are finished. Its lag counts the records that are not
finished. The other columns count records by their state:

- WAITING: no member has the record, and it is not delayed
- IN-FLIGHT: a member has it. A second table shows which member, for how long, and when the lock ends
- RETRIED: it is not finished, and a delivery has failed
- FAILED: it was rejected or has used up its delivery attempts, since the last reset
- UNWRITTEN: it has failed, and is not in the dead-letter topic yet
- OLDEST: the age of the first record that is due or in flight, since its timestamp or the end of its delay
- DELAYED: it is not due yet, in the backoff between two attempts, or behind such a record of its key

A due record behind a delayed one of its key also counts in OLDEST and TIME-LAG. A line after the table counts them.

An unknown number is ? in the table and -1 in JSON. The reason follows the table.`,
		RunE: func(c *cobra.Command, args []string) error {
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				g, missing := cl.Group(ctx, args[0])
				if g == nil {
					return missing
				}
				cl.AddEvents(ctx, g)
				if !l.AsJSON() {
					introduceGroup(c.OutOrStdout(), g)
				}
				if members {
					return describeMembers(c.OutOrStdout(), &l, g)
				}
				cl.AddWaiting(ctx, g)
				if err := describeGroup(c.OutOrStdout(), &l, g); err != nil {
					return err
				}
				return cmp.Or(describeEvents(c.OutOrStdout(), &l, g.Events), missing)
			})
		},
	}
	l.Register(c)
	c.Flags().BoolVar(&members, "members", false, "list the members with their partitions, and not the offsets")
	return c
}

func introduceGroup(w io.Writer, g *adminapi.GroupDetail) {
	ui.Printf(w, "group %s: %s, %s, coordinator %d\n", g.Group, g.State, ui.Counted(len(g.Members), "member"),
		g.Coordinator)
	if g.Epochs != nil {
		ui.Printf(w, "kind %s, assignor %s, group epoch %d, target epoch %d\n", g.Kind, ui.OrDash(g.Protocol),
			g.Epochs.Group, g.Epochs.Assignment)
	}
	for _, problem := range g.Problems {
		ui.Printf(w, "problem: %s\n", problem)
	}
	describeHoldups(w, g)
}

func describeGroup(w io.Writer, l *ui.Listing, g *adminapi.GroupDetail) error {
	switch {
	case l.AsJSON():
		return ui.PrintJSON(w, groupValue(g))
	case g.Kind == adminapi.KindShare:
		err := describeQueue(w, l, g)
		describeStates(w, g)
		return err
	}
	var rows [][]string
	for _, p := range g.Partitions {
		timeLag := ui.Either(api.IsRead(p.State), timeLagText(p.LagSeconds), "-")
		rows = append(rows, append(offsetCells(p), ui.OrDash(p.Member), timeLag, ui.OrDash(p.ClientID), ui.OrDash(p.Host)))
	}
	err := l.Table(w, []string{"TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "TIME-LAG"},
		[]string{"CLIENT", "HOST"}, rows)
	describeStates(w, g)
	describeStuck(w, g)
	if err != nil || g.Kind != adminapi.KindStreams || len(g.Members) == 0 {
		return err
	}
	fmt.Fprintln(w)
	return describeTasks(w, l, g)
}

func offsetCells(p adminapi.Committed) []string {
	return []string{
		p.Topic, fmt.Sprint(p.Partition), ui.OffsetText(p.Committed), ui.OffsetText(p.End), ui.OffsetText(p.Lag),
	}
}

func timeLagText(seconds *int64) string {
	if seconds == nil {
		return "?"
	}
	return ui.ShortTime(float64(*seconds))
}

// groupValue returns the output of --json. Its field members is a number.
func groupValue(g *adminapi.GroupDetail) map[string]any {
	value := map[string]any{
		"group": g.Group, "kind": g.Kind, "state": g.State, "members": len(g.Members), "coordinator": g.Coordinator,
		"protocol": g.Protocol, "partitions": g.Partitions,
	}
	if g.LagSeconds != nil {
		value["lag_seconds"] = *g.LagSeconds
	}
	if g.Epochs != nil {
		value["epochs"] = g.Epochs
	}
	if g.Events != nil {
		value["events"] = g.Events
	}
	if len(g.Awaited) > 0 {
		value["awaited_members"] = g.Awaited
	}
	if len(g.Throttled) > 0 {
		value["throttled_consumers"] = g.Throttled
	}
	switch g.Kind {
	case adminapi.KindShare:
		value["queue"], value["unlisted_jobs"] = g.Queue, g.UnlistedJobs
		value["locks"] = append([]adminapi.GroupLock{}, g.Locks...)
		value["problems"] = append([]string{}, g.Problems...)
	case adminapi.KindStreams:
		value["problems"] = append([]string{}, g.Problems...)
	}
	return value
}

// describeTasks prints the members of a Streams group.
func describeTasks(w io.Writer, l *ui.Listing, g *adminapi.GroupDetail) error {
	var rows [][]string
	for _, m := range g.Members {
		t := m.Tasks
		rows = append(rows, []string{
			m.Member, ui.OrDash(m.ClientID), fmt.Sprint(*m.Epoch), assignmentText(t.Active), assignmentText(t.Standby),
			assignmentText(t.TargetActive), assignmentText(t.TargetStandby), ui.OrDash(t.Process), ui.OrDash(m.Host),
			ui.OrDash(m.Instance), ui.OrDash(m.Rack),
		})
	}
	return l.PrintWide(w, g.Members, []string{"MEMBER", "CLIENT", "EPOCH", "ACTIVE", "STANDBY"},
		[]string{"TARGET-ACTIVE", "TARGET-STANDBY", "PROCESS", "HOST", "INSTANCE", "RACK"}, rows)
}

func describeMembers(w io.Writer, l *ui.Listing, g *adminapi.GroupDetail) error {
	if g.Kind == adminapi.KindStreams {
		return describeTasks(w, l, g)
	}
	header := []string{"MEMBER", "CLIENT", "EPOCH", "PARTITIONS"}
	if g.Kind == adminapi.KindConsumer {
		header = append(header, "TARGET")
	}
	var rows [][]string
	for _, m := range g.Members {
		row := []string{m.Member, ui.OrDash(m.ClientID), "-", assignmentText(m.Assignment)}
		if m.Epoch != nil {
			row[2] = fmt.Sprint(*m.Epoch)
		}
		if g.Kind == adminapi.KindConsumer {
			row = append(row, assignmentText(m.TargetAssignment))
		}
		topics := m.Topics
		if m.Pattern != "" {
			topics = append(slices.Clone(topics), "/"+m.Pattern+"/")
		}
		rows = append(rows, append(row, ui.Either(m.Classic, adminapi.KindClassic, g.Kind), ui.OrDash(m.Host),
			ui.OrDash(m.Instance), ui.OrDash(m.Rack), ui.OrDash(strings.Join(topics, ","))))
	}
	return l.PrintWide(w, g.Members, header, []string{"PROTOCOL", "HOST", "INSTANCE", "RACK", "SUBSCRIPTION"}, rows)
}

// assignmentText returns partitions in one word, such as "orders:0-3,7;stock:1".
func assignmentText(a adminapi.Assignment) string {
	var topics []string
	for _, topic := range slices.Sorted(maps.Keys(a)) {
		topics = append(topics, topic+":"+ui.Ranges(a[topic]))
	}
	return ui.OrDash(strings.Join(topics, ";"))
}
