// Package topic has the commands for topics.
package topic

import (
	"fmt"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/client/operate"
)

// Command returns 'chronik topic' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{
		Use: "topic", Short: "create, list, describe, alter, compact, clone, empty, delete and restore topics",
		Args: cobra.NoArgs,
	}
	b.Register(c)
	c.AddCommand(newCreate(&b), newList(&b), newDescribe(&b), newAlter(&b), newCompact(&b),
		newClone(&b), newEmpty(&b), newDelete(&b), newRestore(&b))
	return c
}

func newList(b *connect.Bootstrap) *cobra.Command {
	return (&connect.ListCommand[operate.Topic]{
		Short:  "list topics",
		Ask:    (*operate.Cluster).Topics,
		Header: []string{"TOPIC", "PARTITIONS", "REPLICAS"},
		Extra:  []string{"ID", "INTERNAL"},
		Row: func(t *operate.Topic) []string {
			return []string{
				t.Topic, fmt.Sprint(t.Partitions), fmt.Sprint(t.ReplicationFactor), t.ID, fmt.Sprint(t.Internal),
			}
		},
	}).Command(b)
}
