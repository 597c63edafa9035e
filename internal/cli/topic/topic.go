// Package topic has the commands for topics.
package topic

import (
	"fmt"

	"github.com/spf13/cobra"

	"chronik/internal/base/ident"
	"chronik/internal/cli/connect"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

// Command returns 'chronik topic' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{
		Use: "topic", Short: "manage topics, and delete their records",
		Args: cobra.NoArgs,
	}
	b.Register(c)
	c.AddCommand(newCreate(&b), newList(&b),
		b.ResolveTopicIDs(newDescribe(&b)), b.ResolveTopicIDs(newAlter(&b)), b.ResolveTopicIDs(newCompact(&b)),
		AcceptIDs(newClone(&b)),
		b.ResolveTopicIDs(newEmpty(&b)), b.ResolveTopicIDs(newDeleteRecords(&b)), b.ResolveTopicIDs(newDelete(&b)),
		b.ResolveTopicIDs(newErase(&b)), newErasures(&b))
	return c
}

// AcceptIDs lets the first argument of c be the id of a topic in each form that a command prints. It is for commands
// that look the id up in the backups, where the topic may be a deleted one. It returns c.
func AcceptIDs(c *cobra.Command) *cobra.Command {
	run := c.RunE
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) > 0 {
			args[0] = ident.TopicRef(args[0])
		}
		return run(c, args)
	}
	return c
}

func newList(b *connect.Bootstrap) *cobra.Command {
	return (&connect.ListCommand[adminapi.Topic]{
		Short:  "list topics",
		Ask:    (*operate.Cluster).Topics,
		Header: []string{"TOPIC", "PARTITIONS", "REPLICAS"},
		Extra:  []string{"ID", "INTERNAL"},
		Row: func(t *adminapi.Topic) []string {
			return []string{
				t.Topic, fmt.Sprint(t.Partitions), fmt.Sprint(t.ReplicationFactor), t.ID, fmt.Sprint(t.Internal),
			}
		},
	}).Command(b)
}
