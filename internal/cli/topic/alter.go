package topic

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/cli/cluster"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

const alterLong = "Change the settings of a topic, add partitions, or change the number of replicas.\n\n" +
	"With `--replication-factor`, the command waits until every partition has that many replicas.\n\n" +
	"If new settings remove records, the command warns and estimates their number. It also warns if the " +
	"change deletes unfinished records of share groups, or delivers them early or out of order. At a terminal it then " +
	"asks first, and also before it adds partitions."

// topicChange has the flags of 'chronik topic alter'.
type topicChange struct {
	set, del   []string
	partitions int
	replicas   int
	wait       cluster.WaitFlags
	out        ui.Result
	consent    ui.Consent
	short      ui.ShortRetention
	// noEffect: the topic has the settings already, and gets no partitions.
	noEffect bool
	// streams has the warnings about Streams applications, as of the last preview.
	streams []string
}

func newAlter(b *connect.Bootstrap) *cobra.Command {
	var f topicChange
	c := &cobra.Command{
		Use: "alter TOPIC", Short: "change the settings of a topic, add partitions, or change the number of replicas",
		Long: alterLong, Args: cobra.ExactArgs(1),
		RunE: func(c *cobra.Command, args []string) error { return f.run(c, b, args[0]) },
	}
	f.out.Register(c)
	c.Flags().StringArrayVar(&f.set, "config", nil,
		"set this setting, key=value, repeatable; times and sizes may have units, such as 7d and 1GB")
	c.Flags().StringArrayVar(&f.del, "delete-config", nil, "reset this setting to its default, repeatable")
	c.Flags().IntVarP(&f.partitions, "partitions", "p", 0, "increase the number of partitions to this")
	c.Flags().IntVarP(&f.replicas, "replication-factor", "r", 0,
		"change the number of replicas of each partition to this")
	f.wait.Register(c)
	f.consent.Register(c)
	f.short.Register(c)
	return c
}

// check returns an error if the flags do not fit together.
func (f *topicChange) check(c *cobra.Command) error {
	others := len(f.set)+len(f.del) > 0 || c.Flags().Changed("partitions")
	switch {
	case c.Flags().Changed("partitions") && f.partitions < 1:
		return ui.Usagef("--partitions %d: want 1 or higher", f.partitions)
	case c.Flags().Changed("replication-factor") && f.replicas < 1:
		return ui.Usagef("--replication-factor %d: want 1 or higher", f.replicas)
	case !others && f.replicas == 0:
		return ui.Usagef("nothing to alter: give --config, --delete-config, --partitions or --replication-factor")
	}
	return nil
}

func (f *topicChange) run(c *cobra.Command, b *connect.Bootstrap, topic string) error {
	changes, err := ui.ConfigChanges(f.set, f.del)
	if err == nil {
		err = f.check(c)
	}
	if err != nil {
		return err
	}
	if err := f.short.Confirm(c, operate.ShortRetentions(operate.ValuesOf(changes)), f.wait.Dry); err != nil {
		return err
	}
	f.noEffect = f.partitions == 0
	if len(changes) > 0 || f.partitions > 0 {
		would, err := ui.Confirm(c, &f.consent,
			func() (*api.AlteredTopic, error) { return f.preview(c, b, topic, changes) },
			func(would *api.AlteredTopic) (string, error) { return f.show(c, would), nil })
		if err != nil {
			return err
		}
		if f.wait.Dry {
			return f.printPreview(c, b, would)
		}
		err = b.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
			var err error
			if len(changes) > 0 {
				_, err = cl.AlterTopic(ctx, topic, changes, false)
			}
			if err == nil && f.partitions > 0 {
				err = cl.SetPartitions(ctx, topic, f.partitions)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	value := map[string]any{"topic": topic, "altered": !f.noEffect}
	if f.replicas > 0 {
		plan, err := f.replicate(c, b, topic)
		if err != nil || f.wait.Dry {
			return err
		}
		f.noEffect = f.noEffect && len(plan.Changes) == 0
		value["changes"], value["altered"] = plan.Changes, !f.noEffect
	}
	return f.out.Print(c.OutOrStdout(), value, ui.Either(f.noEffect, unaltered, "altered %s"), topic)
}

const unaltered = "nothing to alter: %s already has these settings"

// preview checks the changes, and finds their effects.
func (f *topicChange) preview(
	c *cobra.Command, b *connect.Bootstrap, topic string, changes []kadm.AlterConfig,
) (*api.AlteredTopic, error) {
	would := &api.AlteredTopic{Topic: topic}
	return would, b.Operate(c, func(ctx context.Context, cl *operate.Cluster) (err error) {
		if len(changes) > 0 {
			if would.Configs, err = cl.AlterTopic(ctx, topic, changes, true); err != nil {
				return err
			}
			if would.Losses, would.JobWarnings, err = cl.TopicLosses(ctx, topic, would.Configs); err != nil {
				return err
			}
			f.noEffect = f.partitions == 0 &&
				cl.KeepsSettings(ctx, kmsg.ConfigResourceTypeTopic, topic, changes, would.Configs)
		}
		if f.partitions > 0 {
			if err := cl.CheckPartitions(ctx, topic, f.partitions); err != nil {
				return err
			}
			f.streams = cl.StreamsWarnings(ctx, false, topic)
			would.JobWarnings = append(would.JobWarnings, cl.PartitionWarnings(ctx, topic)[topic]...)
		}
		would.TopicID = cl.TopicID(ctx, topic)
		return nil
	})
}

// show prints the warnings of a preview. It returns one question about all steps that cannot be undone.
func (f *topicChange) show(c *cobra.Command, would *api.AlteredTopic) string {
	var steps []string
	ui.Warn(c.ErrOrStderr(), operate.SettingWarnings(would.Configs)...)
	ui.Warn(c.ErrOrStderr(), would.Losses...)
	if f.partitions > 0 {
		ui.Warn(c.ErrOrStderr(), "with more partitions, keys map to other partitions, and the number cannot be lowered")
		ui.Warn(c.ErrOrStderr(), f.streams...)
		steps = append(steps, "give "+would.Topic+" "+ui.Counted(f.partitions, "partition"))
	}
	ui.Warn(c.ErrOrStderr(), would.JobWarnings...)

	if len(would.Losses) > 0 {
		steps = append(steps, "let "+would.Topic+" lose these records")
	}
	if len(steps) == 0 && len(would.JobWarnings) > 0 {
		steps = append(steps, "alter "+would.Topic+" despite these warnings")
	}
	return ui.Either(f.wait.Dry, "", strings.Join(steps, ", and "))
}

// printPreview prints the result of a dry run that concerns settings or partitions.
func (f *topicChange) printPreview(c *cobra.Command, b *connect.Bootstrap, would *api.AlteredTopic) error {
	value := map[string]any{
		"topic": would.Topic, "altered": false, "dry_run": true, "configs": would.Configs, "losses": would.Losses,
		"job_warnings": would.JobWarnings,
	}
	lines := []string{"would alter " + would.Topic}
	for _, one := range would.Configs {
		lines = append(lines, fmt.Sprintf("  %s: %s -> %s", one.Name, one.Before, one.After))
	}
	if f.partitions > 0 {
		value["partitions"] = f.partitions
		lines = append(lines, fmt.Sprint("  partitions: ", f.partitions))
	}
	var plan api.Plan
	if f.replicas > 0 {
		cl, err := b.Cluster(c.Context())
		if err != nil {
			return err
		}
		if plan, err = f.setReplicas(c.Context(), cl, would.Topic, true); err != nil {
			return err
		}
		value["changes"] = plan.Changes
	}
	if f.noEffect && len(plan.Changes) == 0 {
		lines[0] = fmt.Sprintf(unaltered, would.Topic)
	}
	return cmp.Or(f.out.Print(c.OutOrStdout(), value, "%s", strings.Join(lines, "\n")),
		cluster.ShowPlan(c.OutOrStdout(), c.ErrOrStderr(), &plan, f.out.JSON, false, cluster.ReasonsAbove))
}

func (f *topicChange) setReplicas(ctx context.Context, cl *api.Cluster, topic string, dry bool) (api.Plan, error) {
	return connect.AskAny(ctx, cl, adminapi.SetReplication{Topic: topic, Factor: f.replicas, DryRun: dry})
}

// replicate changes the number of replicas and waits until the partitions have them. With --dry-run it prints the plan.
func (f *topicChange) replicate(c *cobra.Command, b *connect.Bootstrap, topic string) (*api.Plan, error) {
	ctx := c.Context()
	cl, err := b.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	plan, err := f.setReplicas(ctx, cl, topic, true)
	if err != nil {
		return nil, err
	}
	if err := cluster.ShowPlan(c.OutOrStdout(), c.ErrOrStderr(), &plan, f.out.JSON, f.wait.Dry,
		cluster.ReasonsAbove); err != nil ||
		f.wait.Dry {
		return &plan, err
	}
	if _, err := f.setReplicas(ctx, cl, topic, false); err != nil {
		return nil, err
	}
	follow := cluster.NewFollower(cl, c.ErrOrStderr(), f.wait.Limit,
		fmt.Sprintf("the cluster goes on to change the replicas of %s; the same command shows the progress", topic))
	follow.Left = leftOf(topic)
	return &plan, follow.Wait(ctx)
}

// leftOf returns a Follower.Left for the partitions of a topic.
func leftOf(topic string) func(*api.Moves) (string, []api.MoveProgress, error) {
	return func(all *api.Moves) (string, []api.MoveProgress, error) {
		var moves []api.MoveProgress
		for _, m := range all.Moves {
			if m.Topic == topic {
				moves = append(moves, m)
			}
		}
		if len(moves) == 0 {
			return "", nil, nil
		}
		return ui.Counted(len(moves), "partition") + " left", moves, nil
	}
}
