package topic

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
)

func newCreate(b *connect.Bootstrap) *cobra.Command {
	var partitions int32
	var rf int16
	var configs []string
	var ifNotExists bool
	var out ui.Result
	var dry bool
	var short ui.ShortRetention
	c := &cobra.Command{
		Use: "create TOPIC", Short: "create a topic", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			kv, err := ui.ParseConfigs(configs)
			if err != nil {
				return err
			}
			if c.Flags().Changed("partitions") && partitions < 1 && partitions != -1 {
				return ui.Usagef("--partitions %d: want 1 or higher", partitions)
			}
			if c.Flags().Changed("replication-factor") && rf < 1 && rf != -1 {
				return ui.Usagef("--replication-factor %d: want 1 or higher", rf)
			}
			if err := short.Confirm(c, operate.ShortRetentions(kv), dry); err != nil {
				return err
			}
			return b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				create := cl.CreateTopic
				if dry {
					create = cl.CheckNewTopic
				}
				r, err := create(ctx, args[0], partitions, rf, kv)
				switch {
				case errors.Is(err, kerr.TopicAlreadyExists) && ifNotExists:
					return out.Print(c.OutOrStdout(), map[string]any{"topic": args[0], "created": false}, "%s exists",
						args[0])
				case err != nil:
					return err
				}
				factor := int(max(rf, r.ReplicationFactor))
				ui.Warn(c.ErrOrStderr(), operate.NewTopicWarnings(cl.Witnessing(ctx, factor), factor, kv)...)
				if rf > 0 && r.ReplicationFactor > rf {
					ui.Warn(c.ErrOrStderr(), "cluster.min_replication_factor raises the replication factor")
				}
				value := map[string]any{
					"topic": r.Topic, "created": !dry, "partitions": r.NumPartitions,
					"replication_factor": r.ReplicationFactor,
				}
				return out.Print(c.OutOrStdout(), value, "%s %s: %s, replication factor %d",
					ui.Either(dry, "would create", "created"), r.Topic,
					ui.Counted(r.NumPartitions, "partition"), r.ReplicationFactor)
			})
		},
	}
	out.Register(c)
	short.Register(c)
	c.Flags().BoolVar(&dry, "dry-run", false, "make all checks, and create nothing")
	c.Flags().Int32VarP(&partitions, "partitions", "p", -1, "number of partitions (-1: the cluster's default)")
	c.Flags().Int16VarP(&rf, "replication-factor", "r", -1, "replicas of each partition (-1: the cluster's default)")
	c.Flags().StringArrayVar(&configs, "config", nil,
		"setting of the topic as key=value, repeatable; times and sizes may have units, such as 7d and 1GB")
	c.Flags().BoolVar(&ifNotExists, "if-not-exists", false, "do not fail if the topic exists")
	return c
}
