//go:build integration

package reference

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/config"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/topicconfig"
)

func TestNodeSettings(t *testing.T) {
	upToDate(t, "docs/reference/node-settings.md", config.Reference())
}

const topicPage = `# Topic settings

<!-- Generated from internal/cluster/topicconfig. Change the table there and run make docs. -->

This page lists the settings of a topic. They have Kafka's names, so Kafka's tools can read and change them, too.

´´´console
$ chronik topic alter orders --config retention.ms=3d
altered orders
´´´

The change needs no restart. ´chronik topic describe orders´ shows the settings that the topic has of its own.
´--delete-config retention.ms´ resets one to its default.

A setting that ends in ´.ms´ is a number of milliseconds. The command ´chronik´ also accepts a duration such as ´3d´.
In the tables, *max* is 9223372036854775807.

## Settings

| setting | default | values | meaning |
|---|---|---|---|
%s
## Settings without an effect

Chronik accepts these settings, so that tools and definitions of topics for Kafka keep working. It checks and stores
the value, and then ignores it. The command ´chronik´ warns if you set another value than the default.

| setting | default | values |
|---|---|---|
%s
Chronik also accepts ´message.format.version´ and ´message.downconversion.enable´, which Kafka 4 has removed.
Only a topic that sets them shows them.

## Values are read back

DescribeConfigs returns each setting that you have set as the topic's own, also if it has no effect or equals the default.
So tools such as Terraform find no difference.

- As in Kafka, a value comes back in its usual form: ´True´ as ´true´, and a list without whitespace.
- A negative ´retention.bytes´ comes back as -1.
- ´max.message.bytes´ and ´min.insync.replicas´ come back as they were set, also if a lower value holds. A topic that
  inherits them shows the value that holds.
- Until an upgrade to 0.8 is finalized, [some values are not stored](older-releases.md#an-older-cluster-version).

## Defaults for all topics

The first source in this list that has a value wins:

1. The setting of the topic.
2. The default of the cluster. Set it with Kafka's ´kafka-configs --entity-type brokers --entity-default´.
3. The [cluster setting](cluster-settings.md) from the nodes' files.
4. The default in the first table.

So ´min.insync.replicas´ is usually 2, which is the default of ´cluster.min_insync_replicas´.

| setting of the topic | default of the cluster | setting of the node |
|---|---|---|
%s
The cluster also has [´producer.id.expiration.ms´](admission-control.md#producer-ids) and
[´client.scheduling.enable´](scheduling.md#turn-it-off), which no single topic can have.

## Rates of single nodes

Set these with Kafka's ´kafka-configs --entity-type brokers --entity-name NODE´. Without them there is no limit.

| setting | values | meaning |
|---|---|---|
%s`

// nodeDefaults has the settings of a node that are the defaults of topic settings.
var nodeDefaults = map[string]string{
	"max.message.bytes":   "topic.max_message_bytes",
	"min.insync.replicas": "cluster.min_insync_replicas",
	"retention.bytes":     "topic.retention_bytes",
	"retention.ms":        "topic.retention",
	"segment.bytes":       "topic.segment_bytes",
}

func TestTopicSettings(t *testing.T) {
	var used, unused, defaults, rates table
	for _, s := range topicconfig.Table {
		values := "racks of the nodes"
		if s.Name != topicconfig.LeaderRacks {
			values = valuesOf(t, s.Normalize)
		}
		def := code(s.Default)
		switch s.Default {
		case "":
			def = "empty"
		case longest:
			def = "max"
		}
		if s.Ignored {
			unused.add(code(s.Name), def, values)
			continue
		}
		used.add(code(s.Name), def, values, meaningOf(s.Doc))
		if s.Broker != "" {
			defaults.add(code(s.Name), code(s.Broker), code(nodeDefaults[s.Name]))
		}
	}
	for _, s := range topicconfig.NodeTable {
		rates.add(code(s.Name), valuesOf(t, s.Normalize), meaningOf(s.Doc))
	}
	upToDate(t, "docs/reference/topic-settings.md", fmt.Sprintf(markdown(topicPage), used, unused, defaults, rates))
}

const groupPage = `# Group settings

<!-- Generated from internal/cluster/groupconfig. Change the table there and run make docs. -->

This page lists the settings of consumer groups, share groups and Streams groups. They have Kafka's names, ranges and
defaults, except for the default of share.isolation.level.

´´´console
$ chronik group alter jobs --config share.delivery.count.limit=3
altered jobs
´´´

´chronik group settings jobs´ shows all values of the group. A group can get settings before it exists, and it keeps
them when it is deleted.

A setting that ends in ´.ms´ is a number of milliseconds. The command ´chronik´ also accepts a duration such as ´1m´.

## Defaults and bounds

The defaults and the bounds of numbers are [settings of the nodes](node-settings.md#group). The tables below have the
values that apply if the nodes set nothing. For example, these are the settings for ´share.record.lock.duration.ms´:

| setting of a node | meaning |
|---|---|
| ´group.share.record.lock.duration.ms´ | the default |
| ´group.share.min.record.lock.duration.ms´ | the lowest value that a group can have |
| ´group.share.max.record.lock.duration.ms´ | the highest value that a group can have |

So for locks of ten minutes, restart each node with ´group.share.max.record.lock.duration.ms = 600000´. Then give the
group ´share.record.lock.duration.ms=10m´.

- A value outside the bounds is refused with INVALID_CONFIG. The error names the setting that moves the bound.
- A session timeout must be longer than the heartbeat interval.
- If you narrow a bound later, a group keeps its value, but the bound applies instead. ´chronik status´ names it.
- These are [cluster settings](cluster-settings.md), so a new value holds when the last node has restarted with it.

## Consumer groups

These settings apply to groups that use the consumer protocol (KIP-848). A classic group has no settings, because each
member brings its own timeouts.

| setting | default | values | meaning |
|---|---|---|---|
%s
## Share groups

| setting | default | values | meaning |
|---|---|---|---|
%s
## Streams groups

These settings apply to applications of Kafka Streams with ´group.protocol=streams´.

| setting | default | values | meaning |
|---|---|---|---|
%s
## Settings without an effect

Chronik accepts these settings, so that tools for Kafka keep working. Its assignors always run in the background.
Streams groups have only one assignor, and no warm-up tasks. The values are stored and read back.

| setting | default | values |
|---|---|---|
%s`

func TestGroupSettings(t *testing.T) {
	var consumer, share, streams, unused table
	for _, s := range groupconfig.Table {
		cells := []string{code(s.Name), code(s.Default), groupValuesOf(t, &s)}
		switch {
		case s.Ignored:
			unused.add(cells...)
		case strings.HasPrefix(s.Name, "streams."):
			streams.add(append(cells, meaningOf(s.Doc))...)
		case strings.HasPrefix(s.Name, "consumer."):
			consumer.add(append(cells, meaningOf(s.Doc))...)
		default:
			share.add(append(cells, meaningOf(s.Doc))...)
		}
	}
	upToDate(t, "docs/reference/group-settings.md", fmt.Sprintf(markdown(groupPage), consumer, share, streams, unused))
}

// groupValuesOf is valuesOf for a setting of groups, on a node that sets nothing.
func groupValuesOf(t *testing.T, s *groupconfig.Setting) string {
	t.Helper()
	switch bounds := groupconfig.DefaultNode.Values; {
	case s.Max != "":
		return cmp.Or(bounds[s.Min], "0") + " to " + bounds[s.Max]
	case s.Name == groupconfig.DeadLetterTopic:
		return "a topic"
	case s.Type == kmsg.ConfigTypeList:
		return "list"
	case s.Name == "streams.assignor.name":
		return code(s.Default)
	}
	return valuesOf(t, s.Normalize)
}

// table has the rows of a table in Markdown.
type table string

func (t *table) add(cells ...string) { *t += table("| " + strings.Join(cells, " | ") + " |\n") }

// code marks a text as code, unless it is empty.
func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

const longest = "9223372036854775807"

var (
	numbers = regexp.MustCompile(`number from (-?\d+) to (\d+)$`)
	choices = regexp.MustCompile(`is not one of (.*)$|is neither (\S+ nor \S+)$|is not (.*), or a duration such as`)
)

// valuesOf returns the values that a setting accepts. It takes them from the error for a wrong value, so the reference
// has the ranges that are really checked.
func valuesOf(t *testing.T, normalize func(string) (string, error)) string {
	t.Helper()
	_, err := normalize("?")
	if err == nil {
		t.Fatal("a setting accepts any value")
	}
	if m := numbers.FindStringSubmatch(err.Error()); m != nil {
		return m[1] + " to " + strings.Replace(m[2], longest, "max", 1)
	}
	m := choices.FindStringSubmatch(err.Error())
	if m == nil {
		t.Fatalf("this error names no values: %v", err)
	}
	list := m[1] + m[2] + m[3]
	if m[3] != "" {
		list += ", by_duration:DURATION"
	}
	return code(strings.NewReplacer(", ", "`, `", " nor ", "`, `").Replace(list))
}

var (
	rangeSentence = regexp.MustCompile(` From \d+ to \d+\.`)
	codeWord      = regexp.MustCompile(`[a-z]+([._:][a-zA-Z0-9]+)+(=\w+)?|acks=all|\*`)
)

// meaningOf returns the documentation of a setting as Markdown. It leaves out the range, which has its own column.
func meaningOf(doc string) string {
	return codeWord.ReplaceAllString(rangeSentence.ReplaceAllString(doc, ""), "`$0`")
}
