package cli

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/config"
	"chronik/internal/base/textfile"
	"chronik/internal/cli/connect"
	"chronik/internal/cli/devcluster"
	"chronik/internal/cli/schema"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
)

// newCompletion replaces cobra's command of the same name, so that the reference has it in one section.
func newCompletion() *cobra.Command {
	var plain bool
	c := &cobra.Command{
		Use: "completion SHELL", Short: "print a script that completes command lines in a shell",
		Args:      cobra.MatchAll(cobra.ExactArgs(1), cobra.OnlyValidArgs),
		ValidArgs: []string{"bash", "zsh", "fish", "powershell"},
		Long: `Print a script that completes commands, flags and their values. It asks the cluster for topics, groups,
users, nodes, mirrors, transactional ids and subjects.

SHELL is bash, zsh, fish or powershell. For the current bash:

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

// flagValues are the values of flags by name, or by command and name.
var flagValues = map[string][]string{
	"acks":        {"all", "1", "0"},
	"compression": {"none", "gzip", "snappy", "lz4", "zstd"},
	"encoding":    textfile.Encodings(),
	"isolation":   {"read_uncommitted", "read_committed"},
	"input":       {"lines", "json", "csv"},
	"print":       {"java", "librdkafka", "go", "python", "js"},
	"operation": {
		"Read", "Write", "Create", "Delete", "Alter", "Describe", "DescribeConfigs", "AlterConfigs", "All",
	},

	"clients sort":   adminapi.ClientOrders,
	"consume from":   {"earliest", "latest"},
	"group reset to": {"earliest", "latest"},
}

// argumentValues are the values of arguments, by their word in the usage line.
var argumentValues = map[string][]string{
	"on|off": {"on", "off"},
	"MODE":   {"off", "audit", "on"},
	"LEVEL":  {"debug", "info", "warn", "error", "reset"},
}

// settingValues are the values of the settings of topics and groups that have few.
var settingValues = map[string][]string{
	"cleanup.policy":          {"delete", "compact", "compact,delete"},
	"compression.type":        {"producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"},
	"message.timestamp.type":  {"CreateTime", "LogAppendTime"},
	"share.auto.offset.reset": {"earliest", "latest"},
	"share.isolation.level":   {"read_uncommitted", "read_committed"},
}

// addCompletions gives c the completions that it does not bring itself. Only a shell's request needs them, and cobra
// keeps each flag that has one for the life of the process.
func addCompletions(c *cobra.Command) {
	if c.ValidArgs == nil && c.ValidArgsFunction == nil {
		c.ValidArgsFunction = completeArgument
	}
	c.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if complete := flagCompletion(c, f); complete != nil {
			_ = c.RegisterFlagCompletionFunc(f.Name, complete) // the flag exists, and has no other function
		}
	})
}

// nounOf returns the first word of the path of c.
func nounOf(c *cobra.Command) string {
	noun, _, _ := strings.Cut(pathOf(c), " ")
	return noun
}

// argumentAt returns the word of the usage line for the argument at an index, without brackets, or "".
func argumentAt(c *cobra.Command, index int) string {
	arguments, _, _ := strings.Cut(c.Use, " -")
	words := strings.Fields(arguments)[1:]
	if index >= len(words) {
		if !strings.Contains(arguments, "...") {
			return ""
		}
		index = len(words) - 1
	}
	return strings.Trim(words[index], "[].")
}

// completeArgument completes the next argument by its word in the usage line.
func completeArgument(c *cobra.Command, args []string, text string) ([]cobra.Completion, cobra.ShellCompDirective) {
	complete := cobra.NoFileCompletions
	switch word, noun := argumentAt(c, len(args)), nounOf(c); {
	case strings.Contains(word, "FILE") || word == "PATH":
		return nil, cobra.ShellCompDirectiveDefault
	case c.Name() == "create" && noun != "snapshot": // the name is new
	case argumentValues[word] != nil:
		complete = completeValues(argumentValues[word])
	case word == "TOPIC":
		complete = completeNames(topicNames)
	case word == "GROUP" && noun == "group":
		complete = completeNames(groupNames)
	case word == "ID" && noun == "txn":
		complete = completeNames(txnIDs)
	case word == "USER" || (word == "NAME" && noun == "user"):
		complete = completeNames(userNames)
	case word == "NODE":
		complete = completeNames(nodeIDs)
	case word == "MIRROR":
		complete = completeNames(mirrorNames)
	case strings.HasPrefix(word, "SUBJECT"):
		complete = schema.CompleteSubjects
	}
	return complete(c, args, text)
}

// flagCompletion returns the completion of a flag's value. With nil, the shell offers files.
func flagCompletion(c *cobra.Command, f *pflag.Flag) cobra.CompletionFunc {
	for _, key := range []string{pathOf(c) + " " + f.Name, f.Name} {
		if values := flagValues[key]; values != nil {
			return completeValues(values)
		}
	}

	switch name, noun := f.Name, nounOf(c); {
	case f.Annotations[schema.FlagValues] != nil:
		return completeValues(f.Annotations[schema.FlagValues])
	case name == "profile" && c.PersistentFlags().Lookup(name) != nil:
		return connect.CompleteProfiles
	case name == "request" && noun == "dev":
		return completeValues(devcluster.RequestNames())
	case name == "error" && noun == "dev":
		return completeValues(devcluster.ErrorNames())
	case name == "output":
		return completeValues(ui.OutputFormats(f))
	case name == "topic" || name == "copy-to" || (noun == "acl" && (name == "produce" || name == "consume")):
		return completeNames(topicNames)
	case name == "group":
		return completeNames(groupNames)
	case name == "transactional-id":
		return completeNames(txnIDs)
	case name == "user" && c.Name() != "import":
		return completeNames(userNames)
	case name == "node":
		return completeNames(nodeIDs)
	case name == "set" && noun != "schema":
		return completeSettings
	case name == "config" && (noun == "topic" || noun == "group"):
		return completeConfig
	case name == "delete-config":
		return completeValues(configNames(noun))
	case !strings.HasPrefix(f.Value.Type(), "string"): // a number or a duration
		return cobra.NoFileCompletions
	}
	return nil
}

func completeValues(values []string) cobra.CompletionFunc {
	return cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)
}

// completeSettings completes the names of settings in --set name=value.
func completeSettings(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var names []cobra.Completion
	for _, s := range config.Default().List() {
		names = append(names, s.Name+"=")
	}
	return names, cobra.ShellCompDirectiveNoSpace | cobra.ShellCompDirectiveNoFileComp
}

// configNames returns the names of the settings of a topic or a group.
func configNames(noun string) (names []string) {
	if noun == "group" {
		for _, s := range groupconfig.Table {
			names = append(names, s.Name)
		}
		return names
	}
	for _, s := range topicconfig.Table {
		if !s.Droppable {
			names = append(names, s.Name)
		}
	}
	return names
}

// completeConfig completes the name of a setting in --config name=value, and after the name its values if there are
// few.
func completeConfig(c *cobra.Command, _ []string, text string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var offers []cobra.Completion
	if name, _, ok := strings.Cut(text, "="); ok {
		for _, value := range settingValues[name] {
			offers = append(offers, name+"="+value)
		}
		return offers, cobra.ShellCompDirectiveNoFileComp
	}
	for _, name := range configNames(nounOf(c)) {
		offers = append(offers, name+"=")
	}
	return offers, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

// nameSource lists names in the running cluster. After an error there are none.
type nameSource func(context.Context, *connect.Bootstrap, *kadm.Client) []string

// completeNames completes names from the running cluster. Without a response within two seconds there are none.
func completeNames(names nameSource) cobra.CompletionFunc {
	return func(c *cobra.Command, _ []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		b := connect.Bootstrap{Addrs: ui.FlagValue(c, "bootstrap"), Local: ui.FlagValue(c, "local")}
		if err := connect.ResolveTarget(c, nil); err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(c.Context(), 2*time.Second)
		defer cancel()
		cl, err := b.Client(ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer cl.Close()
		return ui.Completions(names(ctx, &b, kadm.NewClient(cl))), cobra.ShellCompDirectiveNoFileComp
	}
}

func topicNames(ctx context.Context, _ *connect.Bootstrap, adm *kadm.Client) []string {
	topics, _ := adm.ListTopics(ctx) // an error gives no names
	return topics.Names()
}

func groupNames(ctx context.Context, _ *connect.Bootstrap, adm *kadm.Client) []string {
	groups, _ := adm.ListGroups(ctx) // an error gives no names
	return groups.Groups()
}

func txnIDs(ctx context.Context, _ *connect.Bootstrap, adm *kadm.Client) []string {
	listed, _ := adm.ListTransactions(ctx, nil, nil) // an error gives no names
	return listed.TransactionalIDs()
}

func userNames(ctx context.Context, _ *connect.Bootstrap, adm *kadm.Client) []string {
	users, _ := adm.DescribeUserSCRAMs(ctx) // an error gives no names
	return slices.Sorted(maps.Keys(users))
}

// nodeIDs asks the admin API, because Kafka's metadata lacks the nodes that are down.
func nodeIDs(ctx context.Context, b *connect.Bootstrap, _ *kadm.Client) (ids []string) {
	cl, err := b.Outline(ctx)
	if err != nil {
		return nil
	}
	for _, n := range cl.Nodes {
		ids = append(ids, strconv.Itoa(int(n.ID)))
	}
	return ids
}

func mirrorNames(ctx context.Context, b *connect.Bootstrap, _ *kadm.Client) (names []string) {
	cl, err := b.Outline(ctx)
	if err != nil {
		return nil
	}
	list, _ := connect.AskAny(ctx, cl, adminapi.ListMirrors{}) // an error gives no names
	for i := range list.Mirrors {
		names = append(names, list.Mirrors[i].Name)
	}
	return names
}
