package backup

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/ui"
	"chronik/internal/server/drill"
)

// showProgress draws a bar at a terminal, until stop is called.
func showProgress(w io.Writer, run *drill.Drill) (stop func()) {
	if !ui.IsTerminal(w) {
		return func() {}
	}
	line := ui.NewProgressLine(w)
	end := ui.Repeat(100*time.Millisecond, func() {
		const width = 30
		step, done, total := run.Progress()
		done = min(done, total)
		bar := strings.Repeat("=", int(width*done/max(total, 1)))
		line.Show(fmt.Sprintf("%-9s [%-*s] %s of %s", step, width, bar, ui.Size(done), ui.Size(total)))
	})
	return func() { end(); line.End() }
}

// keptCluster has the addresses and the directory of the restored cluster.
type keptCluster struct {
	Bootstrap string `json:"bootstrap"`
	Admin     string `json:"admin"`
	Dir       string `json:"dir"`
}

func (d *drillCommand) print(c *cobra.Command, r *drill.Report, run *drill.Drill) error {
	value := struct {
		Passed bool `json:"passed"`
		*drill.Report
		Kept *keptCluster `json:"kept,omitempty"`
	}{Passed: len(r.Problems) == 0, Report: r}
	var text strings.Builder
	writeDrill(&text, r)
	if d.keep {
		value.Kept = &keptCluster{run.Bootstrap, run.Admin, run.Dir}
		fmt.Fprintf(&text, "\nThe restored cluster is read-only, and accepts only your clients on this machine:\n"+
			"  %schronik consume TOPIC --from-beginning --bootstrap %s\n  http://%s\nCtrl-C ends it, and removes %s.\n",
			ui.Either(os.Getenv("CHRONIK_CLIENT") != "", "CHRONIK_CLIENT= ", ""), run.Bootstrap, run.Admin, run.Dir)
	}
	return d.out.Print(c.OutOrStdout(), value, "%s", &text)
}

// writeDrill writes the report as text.
func writeDrill(w *strings.Builder, r *drill.Report) {
	var rows [][]string
	var records int64
	for _, t := range r.Topics {
		lost := ui.Either(r.Compared && !t.Unread, "nothing", "unknown")
		if t.Lost > 0 && !t.Unread {
			lost = ui.Counted(t.Lost, "record")
			lost += ui.Either(t.LostSeconds > 0, " of the last "+ui.ShortTime(max(1, t.LostSeconds)), "")
		}
		lost += ui.Either(t.Since != "", " (the topic was "+t.Since+" after the backup)", "")
		rows, records = append(rows, []string{t.Topic, fmt.Sprint(t.Records), fmt.Sprint(t.Compared), lost}),
			records+t.Records
	}
	_ = ui.Table(w, []string{"TOPIC", "RECORDS", "COMPARED", "WOULD BE LOST"}, rows) // a Builder does not fail
	w.WriteString("\n")
	if r.Stale != "" {
		ui.Printf(w, "warning: %s\n", r.Stale)
	}
	for _, split := range r.Split {
		ui.Printf(w, "warning: %s\n", split)
	}
	if r.Ahead != nil {
		ui.Printf(w, "warning: after a restore, %s\n", r.Ahead)
	}
	groups := 0
	for _, g := range r.Groups {
		groups += min(1, g.Restored)
		if g.Behind > 0 {
			ui.Printf(w, "group %s would go back by %s\n", g.Group, ui.Counted(g.Behind, "record"))
		}
		if g.Lost > 0 {
			ui.Printf(w, "group %s would have no offset in %s\n", g.Group, ui.Counted(g.Lost, "partition"))
		}
	}
	ui.Printf(w, "restored the backup of %s in %.1fs: %s\nread %s and the offsets of %s\n",
		r.CompleteUpTo.Local().Format(time.DateTime), r.RestoreSeconds, ui.Size(r.Bytes),
		ui.Counted(records, "record"), ui.Counted(groups, "group"))
	if !r.Compared {
		ui.Printf(w, "compared nothing: that needs --bootstrap with an address of the cluster %s\n", r.Cluster)
	}
	for _, p := range r.Problems {
		ui.Printf(w, "problem: %s\n", p)
	}
	if len(r.Problems) == 0 {
		w.WriteString("the drill has passed\n")
	}
}
