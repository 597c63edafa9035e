package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"chronik/internal/server/operate"
)

func newGroup() *cobra.Command {
	var b bootstrap
	c := &cobra.Command{
		Use: "group", Short: "show and change consumer groups and share groups", Args: cobra.NoArgs,
		Long: `Show and change consumer groups and share groups. There are three kinds:

- classic: a member assigns the partitions
- consumer: the cluster assigns them (group.protocol=consumer)
- share: the members share the partitions, and acknowledge each record`,
	}
	b.register(c)
	c.AddCommand(newGroupList(&b), newGroupDescribe(&b), newGroupReset(&b), newGroupDelete(&b),
		newGroupSettings(&b), newGroupAlter(&b))
	return c
}

func newGroupList(b *bootstrap) *cobra.Command {
	return (&listCommand[operate.Group]{
		short: "list the groups of all kinds",
		ask: func(cl *operate.Cluster, ctx context.Context) ([]operate.Group, error) {
			return cl.Groups(ctx, false)
		},
		header: []string{"GROUP", "STATE", "COORDINATOR"},
		extra:  []string{"TYPE", "KIND"},
		row: func(g *operate.Group) []string {
			return []string{g.Group, g.State, fmt.Sprint(g.Coordinator), orDash(g.Protocol), g.Kind}
		},
	}).command(b)
}

func newGroupDelete(b *bootstrap) *cobra.Command {
	var r result
	var q consent
	c := &cobra.Command{
		Use: "delete GROUP...", Short: "delete empty groups and their offsets", Args: cobra.MinimumNArgs(1),
		Long: "Delete empty groups and their offsets. " + consentLong,
		RunE: func(c *cobra.Command, args []string) error {
			if err := q.get(c, "delete "+strings.Join(args, ", ")+" with all offsets"); err != nil {
				return err
			}
			return b.operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				done, err := cl.DeleteGroups(ctx, args...)
				if err != nil {
					return err
				}
				return printDeleted(c.OutOrStdout(), &r, "group", done)
			})
		},
	}
	r.register(c)
	q.register(c)
	return c
}

// kindTimeout limits the question for the kind of a group.
const kindTimeout = 5 * time.Second

// kindOf returns the kind of a group; "" if it does not exist, or if the cluster does not answer soon.
func kindOf(ctx context.Context, cl *operate.Cluster, group string) string {
	ctx, cancel := context.WithTimeout(ctx, kindTimeout)
	defer cancel()
	kind, _ := cl.GroupKind(ctx, group) // the callers work without the kind, too
	return kind
}
