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

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/server/operate"
)

func newDescribe(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	var members bool
	c := &cobra.Command{
		Use: "describe GROUP", Short: "show a group's members, committed offsets and lag", Args: cobra.ExactArgs(1),
		Long: "Show a group's members, committed offsets and lag.\n\n" +
			"A share group has start offsets instead: all records before them are finished. Its lag counts the " +
			"records that are not finished. In a group of the kind consumer, a member's target has the partitions " +
			"that it shall have.",
		RunE: func(c *cobra.Command, args []string) error {
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				g, missing := cl.Group(ctx, args[0])
				if g == nil {
					return missing
				}
				if !l.AsJSON() {
					introduceGroup(c.OutOrStdout(), g)
				}
				if members {
					return describeMembers(c.OutOrStdout(), &l, g)
				}
				return cmp.Or(describeGroup(c.OutOrStdout(), &l, g), missing)
			})
		},
	}
	l.Register(c)
	c.Flags().BoolVar(&members, "members", false, "list the members with their partitions, and not the offsets")
	return c
}

func introduceGroup(w io.Writer, g *operate.GroupDetail) {
	fmt.Fprintf(w, "group %s: %s, %s, coordinator %d\n", g.Group, g.State, ui.Counted(len(g.Members), "member"),
		g.Coordinator)
	if g.Epochs != nil {
		fmt.Fprintf(w, "kind %s, assignor %s, group epoch %d, target epoch %d\n", g.Kind, ui.OrDash(g.Protocol),
			g.Epochs.Group, g.Epochs.Assignment)
	}
}

func describeGroup(w io.Writer, l *ui.Listing, g *operate.GroupDetail) error {
	header, extra := []string{"TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER"}, []string{"CLIENT", "HOST"}
	if g.Kind == operate.KindShare {
		header, extra = []string{"TOPIC", "PARTITION", "START", "END", "LAG", "MEMBERS"}, nil
	}
	var rows [][]string
	for _, p := range g.Partitions {
		row := []string{
			p.Topic, fmt.Sprint(p.Partition), ui.OffsetText(p.Committed), ui.OffsetText(p.End),
			ui.OffsetText(p.Lag),
		}
		if g.Kind == operate.KindShare {
			rows = append(rows, append(row, fmt.Sprint(p.Members)))
		} else {
			rows = append(rows, append(row, ui.OrDash(p.Member), ui.OrDash(p.ClientID), ui.OrDash(p.Host)))
		}
	}
	value := map[string]any{
		"group": g.Group, "kind": g.Kind, "state": g.State, "members": len(g.Members), "coordinator": g.Coordinator,
		"protocol": g.Protocol, "partitions": g.Partitions,
	}
	if g.Epochs != nil {
		value["epochs"] = g.Epochs
	}
	return l.PrintWide(w, value, header, extra, rows)
}

func describeMembers(w io.Writer, l *ui.Listing, g *operate.GroupDetail) error {
	header := []string{"MEMBER", "CLIENT", "EPOCH", "PARTITIONS"}
	if g.Kind == operate.KindConsumer {
		header = append(header, "TARGET")
	}
	var rows [][]string
	for _, m := range g.Members {
		row := []string{m.Member, ui.OrDash(m.ClientID), "-", assignmentText(m.Assignment)}
		if m.Epoch != nil {
			row[2] = fmt.Sprint(*m.Epoch)
		}
		if g.Kind == operate.KindConsumer {
			row = append(row, assignmentText(m.TargetAssignment))
		}
		topics := m.Topics
		if m.Pattern != "" {
			topics = append(slices.Clone(topics), "/"+m.Pattern+"/")
		}
		rows = append(rows, append(row, ui.Either(m.Classic, operate.KindClassic, g.Kind), ui.OrDash(m.Host),
			ui.OrDash(m.Instance), ui.OrDash(m.Rack), ui.OrDash(strings.Join(topics, ","))))
	}
	return l.PrintWide(w, g.Members, header, []string{"PROTOCOL", "HOST", "INSTANCE", "RACK", "SUBSCRIPTION"}, rows)
}

// assignmentText returns partitions in one word, such as "orders:0-3,7;stock:1".
func assignmentText(a operate.Assignment) string {
	var topics []string
	for _, topic := range slices.Sorted(maps.Keys(a)) {
		topics = append(topics, topic+":"+ui.Ranges(a[topic]))
	}
	return ui.OrDash(strings.Join(topics, ";"))
}
