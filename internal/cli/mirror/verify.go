package mirror

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
)

const mirrorVerifyLong = "Read topics in both clusters and compare each record: offset, key, value, headers, " +
	"timestamp, leader epoch, and whether its transaction was aborted. Without topics, compare all.\n\n" +
	"The command compares the offsets that both sides have. In a compacted topic, a record may be missing on one " +
	"side if a newer one of its key follows. The exit code is 1 if there is a difference."

func newVerify(b *connect.Bootstrap) *cobra.Command {
	var l ui.Listing
	c := &cobra.Command{
		Use: "verify MIRROR [TOPIC...]", Short: "compare the records of both clusters", Long: mirrorVerifyLong,
		Args: cobra.MinimumNArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			m, err := Open(c.Context(), b, args[0])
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
	l.Register(c)
	return c
}

// verifiedPartition is a row of 'chronik mirror verify'.
type verifiedPartition struct {
	Topic string `json:"topic"`
	api.Verified
}

func (m *Mirror) verifyAll(ctx context.Context, names []string) (all []verifiedPartition, err error) {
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
func (m *Mirror) verify(ctx context.Context, topic string, partitions int) []verifiedPartition {
	answers, errs := connect.PostEach(ctx, m.cl, adminapi.VerifyMirror{Mirror: m.name, Topic: topic})
	all := make([]verifiedPartition, partitions)
	for i := range all {
		all[i] = verifiedPartition{topic, api.Verified{Partition: int32(i), Error: "no leader has compared it"}}
		if err := cmp.Or(errs...); err != nil {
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

func printCompared(w io.Writer, l *ui.Listing, all []verifiedPartition) error {
	var rows [][]string
	var records int64
	different, failed := 0, 0
	for _, p := range all {
		records += p.Records
		result := "equal"
		if p.Difference != "" {
			result = p.Difference
			different++
		} else if p.Error != "" {
			result = "not compared: " + p.Error
			failed++
		}
		if l.Wide() || result != "equal" {
			rows = append(rows, []string{
				p.Topic, fmt.Sprint(p.Partition), fmt.Sprint(p.From), fmt.Sprint(p.To), fmt.Sprint(p.Records), result,
			})
		}
	}
	var err error
	if len(rows) > 0 || l.AsJSON() {
		err = l.Print(w, map[string]any{"partitions": all},
			[]string{"TOPIC", "PARTITION", "FROM", "TO", "RECORDS", "RESULT"}, rows)
	}
	switch {
	case different > 0:
		return fmt.Errorf("there are differences in %s", ui.Counted(different, "partition"))
	case failed > 0:
		return fmt.Errorf("%s could not be compared", ui.Counted(failed, "partition"))
	case len(all) == 0 && !l.AsJSON():
		fmt.Fprintln(w, "nothing to compare: the mirror has no topics")
	case !l.AsJSON():
		fmt.Fprintf(w, "no difference in %s of %s\n", ui.Counted(records, "record"), ui.Counted(len(all), "partition"))
	}
	return err
}
