package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// flagHabit is the hint for flags of kcat, rpk and Kafka's tools, in a command that does not have them.
type flagHabit struct {
	flags string // separated by spaces
	// where limits the row to the commands with a flag ("--max"), with an argument ("TOPIC"), or at and below a path
	// ("group reset"). An empty one means all commands.
	where string
	// advice may be empty for a flag or an argument. The hint then names that.
	advice string
}

const propertiesAdvice = "put client properties, such as those for TLS and SASL, in a file, and pass it with --client"

// flagHabits is searched from the top, so the flags that select an action come first.
var flagHabits = []flagHabit{
	{"-L", "", "'chronik status' lists the brokers, and 'chronik topic describe TOPIC' the partitions"},
	{"-G", "", "use 'chronik consume TOPIC --group GROUP'"},
	{"-C", "", "use 'chronik consume TOPIC'"},
	{"-P", "", "use 'chronik produce TOPIC'"},
	{"-Q", "", "'chronik topic describe TOPIC' shows offsets; 'chronik consume TOPIC --from TIME' seeks by time"},
	{"--reset-offsets", "", "use 'chronik group reset GROUP --topic TOPIC --to earliest'"},
	{"--add", "acl", "the action is a command: 'chronik acl create'"},
	{"--all-groups", "", "'chronik group list' shows all groups"},
	{"--offset-json-file", "", "use 'chronik topic delete-records'"},
	{"--generate --reassignment-json-file", "", "'chronik cluster rebalance' plans and runs a reassignment"},
	{
		"--under-replicated-partitions --unavailable-partitions --under-min-isr-partitions", "",
		"'chronik health' names the partitions that lack replicas",
	},
	{
		"--entity-type --entity-name", "",
		"use 'chronik topic alter', 'chronik group alter', 'chronik quota set' or 'chronik user password'",
	},
	{
		"--list --describe --create --alter --delete", "",
		"the action is a command, as in 'chronik topic list' or 'chronik group describe GROUP'",
	},

	// Connections.
	{"--broker-list --bootstrap-controller --zookeeper", "--bootstrap", ""},
	{"-F --consumer.config --producer.config", "--client", ""},
	{"--property --formatter --formatter-property", "consume", "--format selects the fields, as in --format '%k %v'"},
	{"--property --reader-property", "produce", "--key-separator splits each line into a key and a value"},
	{"-X --consumer-property --producer-property --command-property", "--client", propertiesAdvice},
	{"--password", "--password-file", ""},
	{"--password --sasl-mechanism --tls-enabled --tls-cert --tls-key --tls-truststore", "--client", propertiesAdvice},
	{"--context", "--profile", ""},

	// Names.
	{"-t --topics", "--topic", ""},
	{"-g", "--group", ""},
	{"-t --topic --topics", "TOPIC", ""},
	{"-g --group", "GROUP", ""},
	{"--subject", "SUBJECT", ""},
	{"--node --broker --broker-id", "NODE", ""},
	{"--topic", "topic list", "'chronik topic describe TOPIC' shows one topic"},

	// Records.
	{"-p --partitions", "--partition", ""},
	{"--offset", "topic delete-records", "use --before OFFSET"},
	{"--timeout-ms", "--exit-at-end", ""},
	{"-f", "--format", ""},
	{"-r", "consume", "name each topic, because there are no patterns as in rpk; kcat's -r URL is --registry URL"},
	{"-s -r --use-schema-registry", "--decode", ""},
	{"-k", "--key", ""},
	{"-H", "--header", ""},
	{"-z --compression-codec", "--compression", ""},
	{"--request-required-acks", "--acks", ""},
	{"-l", "--file", ""},
	{"-f --format", "produce", "--input selects lines, json or csv, and --key-separator splits a line"},

	// Settings: --config is key=value for a topic or a group, and the TOML file for a node.
	{"--replicas", "--replication-factor", ""},
	{"--replication-factor", "", "use 'chronik topic alter TOPIC --replication-factor N'"},
	{"-c --set --add-config --topic-config", "topic", "'chronik topic create' and alter take --config key=value"},
	{"--set --add-config", "group", "use 'chronik group alter GROUP --config key=value'"},
	{"--config --override", "--set", "use --set key=value"},
	{"--cpu", "--processor", ""},

	// ACLs.
	{"--allow-principal", "--principal", ""},
	{"--allow-principal --principal", "--user", "use --user NAME"},
	{"--deny-principal --deny-host", "--deny", "use --deny with --user or --host"},
	{"--allow-host", "--host", ""},
	{"--resource-pattern-type", "--prefix", ""},
	{"--producer --consumer", "acl", "use --produce TOPIC or --consume TOPIC"},

	// Conventions.
	{"--execute", "--dry-run", "leave it out: the command takes effect unless you add --dry-run"},
	{"--execute", "", "leave it out: commands take effect without it"},
	{"-y --force --no-confirm", "--yes", ""},
	{"-J --format", "--output", "use -o json"},
	{"-o --output", "bench snapshot", "--json FILE writes the results as JSON"},
	{"--wait", "--no-wait", "leave it out: the command waits unless you add --no-wait"},
}

const changeProfileAdvice = "to change a profile, run 'chronik profile delete' and 'chronik profile create'; " +
	"'chronik profile use' selects one"

// commandHabits are the hints for commands that other tools have, by their path here.
var commandHabits = map[string]string{
	"topic add-partitions": "use 'chronik topic alter TOPIC --partitions N'",
	"topic alter-config":   "use 'chronik topic alter TOPIC --config key=value'",
	"topic trim-prefix":    "use 'chronik topic delete-records'",
	"group seek":           "use 'chronik group reset GROUP'",
	"group lag":            "use 'chronik group describe GROUP'",
	"cluster metadata":     "use 'chronik status'",
	"cluster logdirs":      "use 'chronik status -o wide'",
	"cluster quotas":       "use 'chronik quota'",
	"schema create":        "use 'chronik schema register'",
	"node":                 "'chronik status' lists the nodes, and 'chronik cluster' has the commands for them",
	"broker":               "'chronik status' lists the nodes, and 'chronik cluster' has the commands for them",
	"consumer-groups":      "use 'chronik group'",
	"registry":             "use 'chronik schema'",
	"profile set":          changeProfileAdvice,
	"profile edit":         changeProfileAdvice,
	"profile alter":        changeProfileAdvice,
	"context":              "use 'chronik profile'",
	"container":            "use 'chronik dev'",
}

// habitHint returns the hint of the first row that has one of these flags and applies to c, or "".
func habitHint(c *cobra.Command, flags ...string) string {
	for _, h := range flagHabits {
		given := slices.ContainsFunc(strings.Fields(h.flags), func(f string) bool { return slices.Contains(flags, f) })
		if given && h.appliesTo(c) {
			return h.hint(c)
		}
	}
	return ""
}

func (h flagHabit) appliesTo(c *cobra.Command) bool {
	switch name, isFlag := strings.CutPrefix(h.where, "--"); {
	case h.where == "":
		return true
	case isFlag:
		return c.Flag(name) != nil
	case h.where == strings.ToUpper(h.where):
		return strings.Contains(c.Use, h.where)
	}
	return strings.HasPrefix(pathOf(c)+" ", h.where+" ")
}

func (h flagHabit) hint(c *cobra.Command) string {
	switch {
	case h.advice != "":
		return h.advice
	case strings.HasPrefix(h.where, "--"):
		return "use " + h.where
	}
	return "the " + strings.ToLower(h.where) + " is an argument: '" + usageOf(c) + "'"
}
