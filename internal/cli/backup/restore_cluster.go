package backup

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"chronik/internal/cli/cluster"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/layout"
	"chronik/internal/objstore/restore"
)

// withClusterForm adds the restore of a whole cluster to the command that restores topics.
func withClusterForm(c *cobra.Command) *cobra.Command {
	var r cluster.Restoring
	r.Register(c)
	c.Long += "\n\nWith --from, --node-id and --data-dir in place of a topic, a whole cluster comes back, for " +
		"example when all its disks are lost. " + cluster.RestoreLong
	topicForm, given := c.RunE, c.Flags().Changed
	c.RunE = func(c *cobra.Command, args []string) error {
		switch whole := given("data-dir") || given("config"); {
		case !whole && (given("node-id") || given("allow-older")):
			return ui.Usagef("--node-id and --allow-older are for a whole cluster, and need --data-dir or --config")
		case !whole && (given("if-empty") || given("again")):
			return ui.Usagef("--if-empty and --again are for a whole cluster, and need --data-dir or --config")
		case !whole && given("newest"):
			return ui.Usagef("--newest is for a whole cluster, and needs --data-dir or --config")
		case !whole:
			return topicForm(c, args)
		case len(args) > 0 || slices.ContainsFunc([]string{"as", "tiered", "no-wait"}, given):
			return ui.Usagef("--data-dir and --config restore a whole cluster, and exclude a topic, --as, " +
				"--tiered and --no-wait")
		}
		l := ui.Listing{}
		if ui.FlagValue(c, "json") == "true" || ui.FlagValue(c, "output") == "json" {
			l.Output = "json"
		}
		return r.Run(c, &l, printRestoredTopics)
	}
	return c
}

// restoredTopic sums up the partitions of a topic in a report.
type restoredTopic struct {
	partitions, empty, harmed int
	records                   int64
}

// printRestoredTopics implements cluster.ReportTable with a row for each topic.
func printRestoredTopics(w io.Writer, _ *ui.Listing, rep *restore.Report) {
	fmt.Fprintf(w, "cluster %s in %s as of %s, for node %d\n\n", rep.OldCluster, rep.Source,
		layout.LocalText(rep.BackupAt), rep.Node)
	var names, notes []string
	topics := map[string]*restoredTopic{}
	harmed := map[string]bool{}
	for _, loss := range rep.Losses {
		harmed[loss.RaftGroup] = true
	}
	for i := range rep.RaftGroups {
		g := &rep.RaftGroups[i]
		name := ui.Either(isInternal(g.Topic), theRest, g.Topic)
		if topics[name] == nil {
			names, topics[name] = append(names, name), &restoredTopic{}
		}
		t := topics[name]
		t.partitions++
		t.records += max(0, g.NextOffset-g.LogStart)
		if g.Outcome != restore.Kept {
			t.empty++
		}
		if harmed[g.RaftGroup] {
			t.harmed++
		}
		for _, note := range g.Notes {
			notes = append(notes, fmt.Sprintf("%s, partition %d: %s", cmp.Or(g.Topic, g.RaftGroup), g.Partition, note))
		}
	}
	var rows [][]string
	for _, name := range names {
		t := topics[name]
		result := ui.Either(t.empty == 0, "restored", "LOST: "+ui.Counted(t.empty, "partition")+" without a backup")
		if t.empty == 0 && t.harmed > 0 {
			result = "INCOMPLETE: " + ui.Counted(t.harmed, "partition") + " with a loss"
		}
		records := ui.Either(name == theRest, "-", fmt.Sprint(t.records))
		rows = append(rows, []string{name, fmt.Sprint(t.partitions), records, result})
	}
	_ = ui.Table(w, []string{"TOPIC", "PARTITIONS", "RECORDS", "RESULT"}, rows) // ui.Output remembers a failed write
	fmt.Fprintln(w)
	for _, note := range append(notes, rep.Notes...) {
		ui.Printf(w, "%s\n", localTimes(note))
	}
}
