package kafka

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestUnservedAPIsAreListed compares the table in docs/reference/kafka-compatibility.md with the APIs that package kmsg knows.
func TestUnservedAPIsAreListed(t *testing.T) {
	guide, err := os.ReadFile("../../../docs/reference/kafka-compatibility.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(guide), "These APIs of Kafka are not served:\n\n| APIs | reason |\n|---|---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var listed []string
	for row := range strings.Lines(table) {
		listed = append(listed, strings.Split(strings.Split(row, "|")[1], ",")...)
	}
	for i := range listed {
		listed[i] = strings.TrimSpace(listed[i])
	}
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		name := kafkaSpelling.Replace(key.Name())
		served, at := lookup(key) != nil, slices.Index(listed, name)
		if at >= 0 {
			listed = slices.Delete(listed, at, at+1)
		}
		if served == (at >= 0) && key.Request() != nil {
			t.Errorf("%s (%d): served %v, listed as not served in docs/reference/kafka-compatibility.md %v", name, key, served, at >= 0)
		}
	}
	if len(listed) > 0 {
		t.Errorf("listed more than once, or unknown: %q", listed)
	}
}

// TestNamesAreThoseOfKafka: dashboards choose metrics by these names, and package kmsg spells some in its own way.
func TestNamesAreThoseOfKafka(t *testing.T) {
	for _, want := range []string{
		"ApiVersions", "SaslHandshake", "InitProducerId", "DescribeAcls", "AlterUserScramCredentials",
		"AlterPartitionReassignments", "ListPartitionReassignments",
	} {
		if !slices.ContainsFunc(apis, func(a api) bool { return a.name == want }) {
			t.Errorf("no API has the name %s", want)
		}
	}
}
