//go:build long

package streams

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chronik/test/lib/harness/apache"
)

// tool runs kafka-streams-groups. Each expression must match its output, which has single spaces and no line breaks.
func (s *scene) tool(args string, want ...string) {
	s.t.Helper()
	out, err := exec.Command("java", slices.Concat(quickJava, []string{
		"-cp", apache.ToolsClassPath(s.t), "org.apache.kafka.tools.streams.StreamsGroupCommand",
		"--bootstrap-server", strings.Join(s.seeds, ","),
	}, strings.Fields(args))...).CombinedOutput()
	s.t.Logf("kafka-streams-groups %s: %v\n%s", args, err, out)
	printed := strings.Join(strings.Fields(string(out)), " ")
	for _, expression := range want {
		if !regexp.MustCompile(expression).MatchString(printed) {
			s.t.Errorf("kafka-streams-groups %s: want %q", args, expression)
		}
	}
}

func TestTool(t *testing.T) {
	long(t)
	s, _ := start(t)
	p := s.newProcess()
	a, b := p.start("a"), p.start("b")
	s.settle(1, a, b)
	s.progress("at the start")
	s.tool("--list --state", "app Stable")
	s.tool("--describe --group app --state", `app \S+ \(\d\) sticky Stable 2`)
	s.tool("--describe --group app --members", `a-StreamThread-1-consumer ACTIVE: \d:\[.*STANDBY: \d:\[`)
	s.tool("--describe --group app --offsets --verbose", `app app-lines 2 1 \S+ 1 0`)
	s.tool("--delete --group app", "GroupNotEmptyException")
	s.stop(a, b)
	s.tool("--reset-offsets --group app --input-topic app-lines --to-earliest --execute", "app app-lines 2 0")
	// The tool prints no offsets for a group without members, also with Kafka.
	offsets, err := s.admin.FetchOffsets(t.Context(), s.id)
	if o, found := offsets.Lookup("app-lines", 2); err != nil || !found || o.At != 0 {
		t.Errorf("the offsets after the reset are %v: %v", offsets, err)
	}
	s.tool("--delete-offsets --group app --input-topic app-orders", "app-orders 2 Successful")
	s.tool("--delete --group app --delete-all-internal-topics", "was successful")
	groups, err := s.admin.ListGroups(t.Context())
	if err != nil || len(groups) > 0 {
		t.Errorf("the groups are %v: %v", groups, err)
	}
	left, err := s.admin.ListTopics(t.Context())
	if err != nil || len(left) != len(topics) {
		t.Errorf("the topics are %v: %v", left.Names(), err)
	}
}
