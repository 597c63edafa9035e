package connect

import (
	"context"

	"github.com/spf13/cobra"

	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
)

// RecordsOf returns the amount in some topics for a question: "12 records", or "all records" if it cannot count them.
func (b *Bootstrap) RecordsOf(c *cobra.Command, topics ...string) string {
	const unknown = "all records"
	if len(topics) == 0 {
		return unknown
	}
	var measured []operate.Measured
	err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
		measured, err = cl.MeasureTopics(ctx, topics...)
		return err
	})
	if err != nil {
		return unknown
	}
	var sum int64
	for _, m := range measured {
		if m.Row.Records < 0 {
			return unknown
		}
		sum += m.Row.Records
	}
	return ui.Counted(sum, "record")
}
