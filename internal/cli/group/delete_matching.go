package group

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"chronik/internal/base/hint"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/client/operate"
)

// deleteMatching is 'chronik group delete --match'. It has no time limit as a whole.
func (f *deletion) deleteMatching(c *cobra.Command, b *connect.Bootstrap) error {
	client, err := b.Client(c.Context())
	if err != nil {
		return err
	}
	defer client.Close()
	cl := operate.New(client, nil)
	cl.Force = f.force
	groups, inUse, err := cl.EmptyGroups(c.Context(), f.match)
	if err != nil {
		return err
	}
	if inUse > 0 {
		ui.Warn(c.ErrOrStderr(), "leaving out "+ui.Counted(inUse, "group")+" with members")
	}
	if slices.ContainsFunc(groups, func(g adminapi.Group) bool { return g.Kind == adminapi.KindStreams }) {
		ui.Warn(c.ErrOrStderr(), "the pattern matches a Streams group: "+streamsStateStays)
	}
	var names []string
	var done []operate.Deleted
	for _, g := range groups {
		names = append(names, g.Group)
		done = append(done, operate.Deleted{Name: g.Group})
	}
	if f.dry || len(names) == 0 {
		return printMatching(c, &f.out, done, f.dry)
	}
	if err := f.consent.Get(c, "delete "+someGroups(names)+" with all offsets"); err != nil {
		return err
	}
	line := ui.NewProgressLine(c.ErrOrStderr())
	done, err = cl.DeleteManyGroups(c.Context(), names, func(n int) {
		line.Show(fmt.Sprintf("%d of %d groups", n, len(names)))
	})
	line.End()
	if err != nil {
		err = hint.With(err, "repeat the command to delete the rest")
	}
	return cmp.Or(err, printMatching(c, &f.out, done, false))
}

// printMatching prints one line. The JSON has all groups, as that of a deletion by name.
func printMatching(c *cobra.Command, r *ui.Result, done []operate.Deleted, dry bool) error {
	rows := []map[string]string{}
	var deleted []string
	var failure error
	for _, d := range done {
		row := map[string]string{"group": d.Name}
		if d.Err == nil {
			deleted = append(deleted, d.Name)
		} else {
			row["error"] = kafkaerr.Text(d.Err)
			failure = cmp.Or(failure, d.Err)
		}
		rows = append(rows, row)
	}
	if failure != nil {
		failure = fmt.Errorf("%s not deleted; the first: %w", ui.Counted(len(done)-len(deleted), "group"), failure)
	}
	if len(done) == 0 {
		return r.Print(c.OutOrStdout(), rows, "nothing to delete: the pattern matches no group without members")
	}
	verb := ui.Either(dry, "would delete", "deleted")
	return cmp.Or(r.Print(c.OutOrStdout(), rows, "%s %s\n", verb, someGroups(deleted)), failure)
}

func someGroups(names []string) string {
	if len(names) == 0 {
		return "no group"
	}
	words := make([]string, len(names))
	for i, name := range names {
		words[i] = ui.ShellWord(name)
	}
	return fmt.Sprintf("%s (%s)", ui.Counted(len(names), "group"), ui.SomeOf(words))
}
