// Package group has the commands for consumer groups and share groups.
package group

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

// Command returns 'chronik group' with the commands below it.
func Command() *cobra.Command {
	var b connect.Bootstrap
	c := &cobra.Command{
		Use: "group", Short: "show and change consumer groups and share groups", Args: cobra.NoArgs,
		Long: `Show and change consumer groups and share groups. There are four kinds:

- classic: a member assigns the partitions
- consumer: the cluster assigns them (group.protocol=consumer)
- share: the members share the partitions, and acknowledge each record
- streams: the cluster assigns the tasks of Kafka Streams (group.protocol=streams)`,
	}
	b.Register(c)
	c.AddCommand(newList(&b), newDescribe(&b), newReset(&b), newSkip(&b), newDelete(&b), newDeleteOffsets(&b),
		newSettings(&b), newAlter(&b), newDeadLetters(&b), newRetry(&b), newDismiss(&b))
	return c
}

func newList(b *connect.Bootstrap) *cobra.Command {
	var topic string
	c := (&connect.ListCommand[adminapi.Group]{
		Short: "list the groups of all kinds",
		Ask: func(cl *operate.Cluster, ctx context.Context) ([]adminapi.Group, error) {
			if topic != "" {
				return cl.GroupsOf(ctx, topic)
			}
			return cl.Groups(ctx, false)
		},
		Header: []string{"GROUP", "STATE", "COORDINATOR"},
		Extra:  []string{"TYPE", "KIND"},
		Row: func(g *adminapi.Group) []string {
			return []string{g.Group, g.State, fmt.Sprint(g.Coordinator), ui.OrDash(g.Protocol), g.Kind}
		},
	}).Command(b)
	c.Flags().StringVar(&topic, "topic", "", "only the groups of this topic; with --json, they have their lag there")
	return c
}

const streamsStateStays = "the Streams application keeps its internal topics and its local state, so input that it " +
	"reads again counts twice; to start over, run kafka-streams-application-reset and delete each state.dir"

// kindTimeout limits the question for the kind of a group.
const kindTimeout = 5 * time.Second

// KindOf returns the kind of a group; "" if it does not exist, or if the cluster does not answer soon.
func KindOf(ctx context.Context, cl *operate.Cluster, group string) string {
	ctx, cancel := context.WithTimeout(ctx, kindTimeout)
	defer cancel()
	kind, _ := cl.GroupKind(ctx, group) // the callers work without the kind, too
	return kind
}
