//go:build long

package groups

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// The classes of Kafka's tools.
const (
	consumerGroups = "consumer.group.ConsumerGroupCommand"
	shareGroups    = "consumer.group.ShareGroupCommand"
	allGroups      = "GroupsCommand"
	configs        = "ConfigCommand"
	quorum         = "MetadataQuorumCommand"
	topics         = "TopicCommand"
)

// tool runs a tool and returns its exit code and output, with single spaces and with " | " between the lines. In the
// arguments and in the expressions, a word such as {share} stands for the name of Java's group.
func (s *scene) tool(class, args string, want ...string) error {
	s.t.Helper()
	var names []string
	for _, name := range []string{"pattern", "static", "share", "change"} {
		for _, r := range s.each(name) {
			if r.library == java {
				names = append(names, "{"+name+"}", r.name)
			}
		}
	}
	groups := strings.NewReplacer(names...)
	s.programs[java](fmt.Sprint("tool tool ", class, " ", groups.Replace(args)))
	var printed string
	s.await(class+" "+args+" has ended", func() error {
		return s.judge.look(func() error {
			if printed = s.judge.printed["tool"]; printed == "" {
				return errors.New("it still runs")
			}
			clear(s.judge.printed)
			return nil
		})
	})
	for _, expression := range append(want, "^0( |$)") {
		if !regexp.MustCompile(groups.Replace(expression)).MatchString(printed) {
			return fmt.Errorf("%s %s: want %q in\n%s", class, args, expression, strings.ReplaceAll(printed, "|", "\n"))
		}
	}
	return nil
}

// shows repeats a tool that changes nothing until its output matches all expressions.
func (s *scene) shows(class, args string, want ...string) {
	s.t.Helper()
	s.await("the tool shows it", func() error { return s.tool(class, args, want...) })
}

// does runs a tool once.
func (s *scene) does(class, args string, want ...string) {
	s.t.Helper()
	if err := s.tool(class, args, want...); err != nil {
		s.t.Error(err)
	}
}

func (s *scene) toolsShow() {
	if s.programs[java] == nil {
		return
	}
	s.shows(allGroups, "--list", "{static} Consumer consumer", "{share} Share share", "{change} Classic consumer")
	s.shows(consumerGroups, "--list --type consumer --state", "{static} Consumer Stable", "{pattern} Consumer Stable")
	s.shows(consumerGroups, "--describe --group {static} --state", `{static} \S+ \(3\) uniform Stable 2`)
	s.shows(consumerGroups, "--describe --group {static} --members --verbose",
		`{static} \S+ a /127.0.0.1 {static}-1 2 \d+ work:\d,\d \d+ work:\d,\d`)
	s.shows(shareGroups, "--list --state", "{share} Stable")
	s.shows(shareGroups, "--describe --group {share} --members", `{share} \S+ /127.0.0.1 {share}-2 \d work:\d`)
	s.shows(quorum, "describe --status", `LeaderId: [123]`, `CurrentVoters: \[.*"id": 3`)
	s.shows(quorum, "describe --replication", `Leader \|`, `Follower \|.*Follower \|`)
	s.shows(topics, "--describe --topic work --partition-size-limit-per-response 3",
		"PartitionCount: 4 ReplicationFactor: 3", "Partition: 3 Leader: 2 Replicas: 2,3,1")
}

// toolsShowWithout runs while a node is dead.
func (s *scene) toolsShowWithout(node int) {
	if s.programs[java] == nil {
		return
	}
	alive := fmt.Sprintf("[^%d]", node)
	s.shows(consumerGroups, "--describe --group {static} --state", `\(`+alive+`\) uniform Stable 2`)
	s.shows(consumerGroups, "--describe --group {static}", `{static} work 0 \d+ \d+ \d+ \S+ /127.0.0.1 {static}-\d`)
	s.shows(shareGroups, "--describe --group {share}", `{share} work 0 [1-9]\d* \d+`)
	s.shows(quorum, "describe --status", "LeaderId: "+alive)
	s.shows(topics, "--describe --topic work", "Partition: 0 Leader: "+alive+" Replicas: 3,1,2")
}

// toolsChange runs when all consumers are closed.
func (s *scene) toolsChange() {
	if s.programs[java] == nil {
		return
	}
	const lock = "share.record.lock.duration.ms"
	s.shows(configs, "--describe --entity-type groups", "{share} are:.*"+lock+"=15000")
	s.does(configs, "--alter --group {share} --add-config "+lock+"=20000",
		"Completed updating config for group {share}")
	s.shows(configs, "--describe --group {share} --all", lock+"=20000", "share.delivery.count.limit=5")
	s.does(configs, "--alter --group {share} --delete-config "+lock, "Completed updating")
	s.shows(configs, "--describe --group {share} --all", lock+"=30000")

	s.shows(consumerGroups, "--describe --group {pattern} --state", "Empty 0")
	s.does(consumerGroups, "--reset-offsets --group {pattern} --topic logs-1 --to-earliest --execute", "logs-1 1 0")
	s.shows(consumerGroups, "--describe --group {pattern}", `logs-1 1 0 \d+`)
	s.does(consumerGroups, "--delete-offsets --group {pattern} --topic logs-2", "logs-2 0 Successful")
	s.does(consumerGroups, "--delete --group {pattern}", "was successful")

	s.shows(shareGroups, "--describe --group {share} --state", "Empty 0")
	s.does(shareGroups, "--reset-offsets --group {share} --topic work --to-earliest --execute", "work 3 0")
	s.shows(shareGroups, "--describe --group {share}", fmt.Sprint("work 3 0 ", s.ends()["work/3"]))
	s.does(shareGroups, "--delete-offsets --group {share} --topic work", "work Successful")
	s.does(shareGroups, "--delete --group {share}", "was successful")
}
