// Package group has the commands for consumer groups and share groups.
package group

import (
	"context"
	"fmt"
	"strings"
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

func newDelete(b *connect.Bootstrap) *cobra.Command {
	var r ui.Result
	var q ui.Consent
	var dry bool
	var match string
	c := &cobra.Command{
		Use: "delete GROUP...", Short: "delete empty groups and their offsets",
		Long: "Delete empty groups and their offsets, by their names or with --match. " + ui.ConsentLong,
		Args: func(c *cobra.Command, args []string) error {
			if match == "" {
				return cobra.MinimumNArgs(1)(c, args)
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if match != "" && len(args) > 0 {
				return ui.Usagef("give either names or --match, and put the pattern in quotes")
			}
			if match != "" {
				return deleteMatching(c, b, &r, &q, match, dry)
			}
			var would []operate.Deleted
			err := b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				for _, name := range args {
					if KindOf(ctx, cl, name) == adminapi.KindStreams {
						ui.Warn(c.ErrOrStderr(), "group "+name+": "+streamsStateStays)
					}
					if dry {
						_, err := cl.DeleteGroup(ctx, name, true)
						would = append(would, operate.Deleted{Name: name, Err: err})
					}
				}
				return nil
			})
			if err != nil {
				return err
			}
			if dry {
				return connect.PrintDeleted(c.OutOrStdout(), &r, "group", would, true)
			}
			if err := q.Get(c, "delete "+strings.Join(args, ", ")+" with all offsets"); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				done, err := cl.DeleteGroups(ctx, args...)
				if err != nil {
					return err
				}
				return connect.PrintDeleted(c.OutOrStdout(), &r, "group", done, false)
			})
		},
	}
	r.Register(c)
	q.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "make all checks, and delete nothing")
	c.Flags().StringVar(&match, "match", "", "all empty groups whose names match this pattern with * and ?; "+
		"--dry-run then only lists them")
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
