package cli

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/config"
	"chronik/internal/base/textfile"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/cluster/topicconfig"
)

// newCompletion replaces cobra's command of the same name, so that the reference has it in one section.
func newCompletion() *cobra.Command {
	var plain bool
	c := &cobra.Command{
		Use: "completion SHELL", Short: "print a script that completes command lines in a shell",
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		ValidArgs: []string{"bash", "zsh", "fish", "powershell"},
		Long: `Print a script that completes commands, flags, their values, topics, consumer groups, transactional ids and subjects.

SHELL is bash, zsh, fish or powershell. For the present bash:

    source <(chronik completion bash)

For every bash, write the output to /etc/bash_completion.d/chronik. For zsh, write it to a file _chronik in a directory of $fpath.`,
		RunE: func(c *cobra.Command, args []string) error {
			root, w := c.Root(), c.OutOrStdout()
			switch args[0] {
			case "bash":
				return root.GenBashCompletionV2(w, !plain)
			case "zsh":
				if plain {
					return root.GenZshCompletionNoDesc(w)
				}
				return root.GenZshCompletion(w)
			case "fish":
				return root.GenFishCompletion(w, !plain)
			}
			if plain {
				return root.GenPowerShellCompletion(w)
			}
			return root.GenPowerShellCompletionWithDesc(w)
		},
	}
	c.Flags().BoolVar(&plain, "no-descriptions", false, "complete without descriptions")
	return c
}

// flagValues are the values of flags by name. A flag of the same name has the same values in every command.
var flagValues = map[string][]string{
	"acks":        {"all", "1", "0"},
	"compression": {"none", "gzip", "snappy", "lz4", "zstd"},
	"encoding":    textfile.Encodings(),
	"isolation":   {"read_uncommitted", "read_committed"},
	"output":      {"wide", "json"},
	"input":       {"lines", "json"},
}

// topicValues are the values of topics' settings that have few.
var topicValues = map[string][]string{
	"cleanup.policy":         {"delete", "compact", "compact,delete"},
	"compression.type":       {"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"},
	"message.timestamp.type": {"CreateTime", "LogAppendTime"},
}

// completeAll adds completions to c and all commands below it.
func completeAll(c *cobra.Command) {
	_, what, _ := strings.Cut(c.Use, " ")
	switch {
	case strings.Contains(what, "TOPIC") && c.Name() != "create":
		c.ValidArgsFunction = completeNames(topicNames, strings.HasSuffix(what, "..."))
	case strings.Contains(what, "GROUP") && c.Parent().Name() == "group":
		c.ValidArgsFunction = completeNames(groupNames, strings.HasSuffix(what, "..."))
	case what == "ID" && c.Parent().Name() == "txn":
		c.ValidArgsFunction = completeNames(txnIDs, false)
	case strings.Contains(what, "SUBJECT"):
		c.ValidArgsFunction = schema.CompleteSubjects
	case c.ValidArgs == nil && !strings.Contains(what, "FILE"):
		c.ValidArgsFunction = cobra.NoFileCompletions
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		complete := cobra.CompletionFunc(nil)
		switch {
		case flagValues[f.Name] != nil:
			complete = cobra.FixedCompletions(flagValues[f.Name], cobra.ShellCompDirectiveNoFileComp)
		case f.Name == "to" && c.Name() == "reset":
			complete = cobra.FixedCompletions([]string{"earliest", "latest"}, cobra.ShellCompDirectiveNoFileComp)
		case f.Name == "topic":
			complete = completeNames(topicNames, true)
		case f.Name == "group":
			complete = completeNames(groupNames, true)
		case f.Name == "transactional-id":
			complete = completeNames(txnIDs, true)
		case f.Name == "set":
			complete = completeSettings
		case f.Name == "config" && c.Parent().Name() == "topic":
			complete = completeTopicSetting
		case f.Name == "delete-config":
			complete = completeTopicSettings("")
		}
		if complete != nil {
			_ = c.RegisterFlagCompletionFunc(f.Name, complete) // fails for a flag of the parent, which has one already
		}
	})
	for _, sub := range c.Commands() {
		completeAll(sub)
	}
}

// completeSettings completes the names of settings in --set name=value.
func completeSettings(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var names []cobra.Completion
	for _, s := range config.Default().List() {
		names = append(names, s.Name+"=")
	}
	return names, cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
}

// completeTopicSettings completes the names of topics' settings, with suffix after each.
func completeTopicSettings(suffix string) cobra.CompletionFunc {
	var names []cobra.Completion
	for _, s := range topicconfig.Table {
		if !s.Unstored {
			names = append(names, s.Name+suffix)
		}
	}
	directive := cobra.ShellCompDirectiveNoFileComp
	if suffix != "" {
		directive |= cobra.ShellCompDirectiveNoSpace
	}
	return cobra.FixedCompletions(names, directive)
}

// completeTopicSetting completes the name of a setting in --config name=value, and after the name its values if there
// are few.
func completeTopicSetting(c *cobra.Command, args []string, text string) ([]cobra.Completion, cobra.ShellCompDirective) {
	name, _, ok := strings.Cut(text, "=")
	if !ok {
		return completeTopicSettings("=")(c, args, text)
	}
	var values []cobra.Completion
	for _, value := range topicValues[name] {
		values = append(values, name+"="+value)
	}
	return values, cobra.ShellCompDirectiveNoFileComp
}

// completeNames completes names from the running cluster. Without an answer within two seconds there are none.
func completeNames(names func(context.Context, *kadm.Client) []string, several bool) cobra.CompletionFunc {
	return func(c *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 && !several {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		b := connect.Bootstrap{Addrs: ui.FlagValue(c, "bootstrap"), Local: ui.FlagValue(c, "local")}
		if err := connect.ReadClientFile(c, nil); err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(c.Context(), 2*time.Second)
		defer cancel()
		cl, err := b.Client(ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer cl.Close()
		return ui.Completions(names(ctx, kadm.NewClient(cl))), cobra.ShellCompDirectiveNoFileComp
	}
}

func topicNames(ctx context.Context, adm *kadm.Client) []string {
	topics, _ := adm.ListTopics(ctx) // an error gives no names
	return topics.Names()
}

func groupNames(ctx context.Context, adm *kadm.Client) []string {
	groups, _ := adm.ListGroups(ctx) // an error gives no names
	return groups.Groups()
}

func txnIDs(ctx context.Context, adm *kadm.Client) []string {
	listed, _ := adm.ListTransactions(ctx, nil, nil) // an error gives no names
	return listed.TransactionalIDs()
}
