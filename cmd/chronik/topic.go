package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/server/operate"
)

func newTopic() *cobra.Command {
	var b bootstrap
	c := &cobra.Command{
		Use: "topic", Short: "create, list, describe, alter, compact, clone, delete and restore topics",
		Args: cobra.NoArgs,
	}
	b.register(c)
	c.AddCommand(newTopicCreate(&b), newTopicList(&b), newTopicDescribe(&b), newTopicAlter(&b), newTopicCompact(&b),
		newTopicClone(&b), newTopicDelete(&b), newTopicRestore(&b))
	return c
}

// parseConfigs parses key=value pairs. A time in milliseconds may also be a duration such as 7d.
func parseConfigs(pairs []string) (map[string]*string, error) {
	configs, err := operate.ParseConfigs(pairs)
	if err != nil {
		return nil, usagef("%w", err)
	}
	return configs, nil
}

func newTopicCreate(b *bootstrap) *cobra.Command {
	var partitions int32
	var rf int16
	var configs []string
	var ifNotExists bool
	var out result
	c := &cobra.Command{
		Use: "create TOPIC", Short: "create a topic", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			kv, err := parseConfigs(configs)
			if err != nil {
				return err
			}
			if c.Flags().Changed("partitions") && partitions < 1 && partitions != -1 {
				return usagef("--partitions %d: want 1 or higher", partitions)
			}
			if c.Flags().Changed("replication-factor") && rf < 1 && rf != -1 {
				return usagef("--replication-factor %d: want 1 or higher", rf)
			}
			return b.operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				r, err := cl.CreateTopic(ctx, args[0], partitions, rf, kv)
				switch {
				case errors.Is(err, kerr.TopicAlreadyExists) && ifNotExists:
					return out.print(c.OutOrStdout(), map[string]any{"topic": args[0], "created": false}, "%s exists",
						args[0])
				case err != nil:
					return err
				}
				value := map[string]any{
					"topic": r.Topic, "created": true, "partitions": r.NumPartitions,
					"replication_factor": r.ReplicationFactor,
				}
				return out.print(c.OutOrStdout(), value, "created %s: %d partitions, replication factor %d", r.Topic,
					r.NumPartitions, r.ReplicationFactor)
			})
		},
	}
	out.register(c)
	c.Flags().Int32VarP(&partitions, "partitions", "p", -1, "number of partitions (-1: the cluster's default)")
	c.Flags().Int16VarP(&rf, "replication-factor", "r", -1, "replicas of each partition (-1: the cluster's default)")
	c.Flags().StringArrayVar(&configs, "config", nil,
		"setting of the topic as key=value, repeatable; a time may be written as retention.ms=7d")
	c.Flags().BoolVar(&ifNotExists, "if-not-exists", false, "do not fail if the topic exists")
	return c
}

func newTopicList(b *bootstrap) *cobra.Command {
	return (&listCommand[operate.Topic]{
		short:  "list topics",
		ask:    (*operate.Cluster).Topics,
		header: []string{"TOPIC", "PARTITIONS", "REPLICAS"},
		extra:  []string{"ID", "INTERNAL"},
		row: func(t *operate.Topic) []string {
			return []string{
				t.Topic, fmt.Sprint(t.Partitions), fmt.Sprint(t.ReplicationFactor), t.ID, fmt.Sprint(t.Internal),
			}
		},
	}).command(b)
}

type partitionRow struct {
	operate.Partition
	// Compaction is absent if the topic is not compacted, or if the leader does not answer at its admin address.
	Compaction *api.Compaction `json:"compaction,omitempty"`
}

func newTopicDescribe(b *bootstrap) *cobra.Command {
	var l listing
	c := &cobra.Command{
		Use: "describe TOPIC", Short: "show the partitions and settings of a topic", Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error {
			return b.operate(c, func(ctx context.Context, cl *operate.Cluster) error {
				t, missing := cl.Topic(ctx, args[0])
				if t == nil {
					return missing
				}
				if err := cl.AddOpenTransactions(ctx, t); err != nil {
					return err
				}
				storage, err := askStorage(ctx, b, cl, t)
				if err != nil {
					fmt.Fprintf(c.ErrOrStderr(), "chronik: warning: the size in the object store is unknown: %v\n", err)
				}
				return firstErr(describeTopic(ctx, c, b, &l, t, storage), missing)
			})
		},
	}
	l.register(c)
	return c
}

func describeTopic(
	ctx context.Context, c *cobra.Command, b *bootstrap, l *listing, t *operate.TopicDetail,
	storage *api.TopicStorage,
) error {
	w := c.OutOrStdout()
	list := []partitionRow{}
	var rows [][]string
	for _, p := range t.Partitions {
		list = append(list, partitionRow{Partition: p})
		rows = append(rows, []string{
			fmt.Sprint(p.Partition), fmt.Sprint(p.Leader), fmt.Sprint(p.LeaderEpoch), fmt.Sprint(p.Replicas),
			fmt.Sprint(p.ISR), offsetText(p.Start), offsetText(p.End),
		})
	}
	set, compacted := map[string]string{}, false
	for _, one := range t.Configs {
		compacted = compacted || one.Name == "cleanup.policy" && strings.Contains(one.Value, "compact")
		if one.Source == "topic" || l.wide() {
			set[one.Name] = one.Value
		}
	}
	if compacted {
		if err := addCompactions(ctx, b, t.Topic, list); err != nil {
			fmt.Fprintf(c.ErrOrStderr(), "chronik: warning: the progress of compaction is unknown: %v\n", err)
		}
	}
	value := map[string]any{"topic": t.Topic, "id": t.ID, "partitions": list, "configs": set}
	if storage != nil {
		value["storage"] = storage
	}
	err := l.print(w, value, []string{"PARTITION", "LEADER", "EPOCH", "REPLICAS", "ISR", "START", "END"}, rows)
	if err != nil || l.asJSON() {
		return err
	}
	for _, p := range t.Partitions {
		if p.OpenTransaction != nil {
			fmt.Fprintf(w, "partition %d: consumers with read_committed wait at offset %d for %s\n", p.Partition,
				p.Stable, holderText(p.OpenTransaction))
		}
	}
	if err := printTopicCompaction(w, list); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(set)) {
		fmt.Fprintf(w, "config %s=%s\n", name, set[name])
	}
	return printStorage(w, storage)
}

// holderText describes a transaction that holds the last stable offset.
func holderText(t *operate.OpenTransaction) string {
	if t.ID == "" {
		return fmt.Sprintf("the transaction of producer %d", t.ProducerID)
	}
	return fmt.Sprintf("the transaction of %s (producer %d): see 'chronik txn describe %s'", t.ID, t.ProducerID, t.ID)
}
