package connect

import (
	"cmp"
	"context"
	"io"

	"github.com/spf13/cobra"

	"chronik/internal/cli/ui"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/operate"
)

// RecordsOf returns the amount in some topics for a question: "12 records", or "all records" if it cannot count them.
func (b *Bootstrap) RecordsOf(c *cobra.Command, topics ...string) string {
	const unknown = "all records"
	if len(topics) == 0 {
		return unknown
	}
	var toDelete []operate.TopicToDelete
	err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
		cl.Force = true // this only counts
		toDelete, err = cl.TopicsToDelete(ctx, topics...)
		return err
	})
	if err != nil {
		return unknown
	}
	var sum int64
	for _, m := range toDelete {
		if m.Row.Records < 0 {
			return unknown
		}
		sum += m.Row.Records
	}
	return ui.Counted(sum, "record")
}

// PrintDeleted prints the names of the deleted topics or groups, and returns the errors of the others.
func PrintDeleted(w io.Writer, out *ui.Result, kind string, done []operate.Deleted, dryRun bool) error {
	list, text := []map[string]string{}, ""
	var errs []error
	for _, d := range done {
		row := map[string]string{kind: d.Name}
		if d.Err != nil {
			row["error"] = kafkaerr.Text(d.Err)
			errs = append(errs, d.Err)
		} else {
			text += ui.Sprintf("%s %s\n", ui.Either(dryRun, "would delete", "deleted"), d.Name)
		}
		if d.Warning != "" {
			row["warning"] = d.Warning
		}
		list = append(list, row)
	}
	return cmp.Or(out.Print(w, list, "%s", text), kafkaerr.Join(errs))
}

// RegisterForce adds the flag for operate.Cluster.Force to a command that deletes something.
func RegisterForce(c *cobra.Command, force *bool) {
	c.Flags().BoolVar(force, "force", false,
		"go on even if running applications or pending dead-letter records need what is deleted")
}
