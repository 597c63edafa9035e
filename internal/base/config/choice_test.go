package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"chronik/internal/base/testkit"
)

// filesOf reads files such as "a=1 b=2 | a=3".
func filesOf(text string) (files []ClusterValues) {
	for lines := range strings.SplitSeq(text, "|") {
		file := ClusterValues{}
		for line := range strings.FieldsSeq(lines) {
			name, value, _ := strings.Cut(line, "=")
			file[name] = value
		}
		files = append(files, testkit.Must(file.Parse()).Named())
	}
	return files
}

func TestSafest(t *testing.T) {
	const session, deliveries = "group.min.session.timeout.ms", "group.share.max.delivery.count.limit"
	for files, want := range map[string]string{
		"topic.retention=90d | | topic.retention=90d":                                         "topic.retention=90d",
		"topic.retention=1h | ":                                                               "",
		"topic.retention=90d | topic.retention=0s":                                            "topic.retention=0s",
		"topic.retention_bytes=1GiB | ":                                                       "",
		"cluster.replace_after=30m | cluster.replace_after=1h":                                "cluster.replace_after=1h",
		"object_store.upload_interval=1m | ":                                                  "object_store.upload_interval=1m",
		"object_store.upload_interval=5m | ":                                                  "",
		"topic.auto_create=false | topic.auto_create=true":                                    "topic.auto_create=false",
		"topic.max_message_bytes=8MiB | ":                                                     "",
		"cluster.name=shop | ":                                                                "cluster.name=shop",
		"oauth.groups=a oauth.missing_groups=none | oauth.groups=a":                           "oauth.groups=a",
		"oauth.groups=a oauth.missing_groups=none | oauth.groups=b oauth.missing_groups=none": "",
		DeadLetterPrefix + "= | ":                                                             "",
		deliveries + "=20 | ":                                                                 deliveries + "=20",
		session + "=60000 | group.max.session.timeout.ms=30000":                               session + "=60000 group.max.session.timeout.ms=60000",
	} {
		if got := Safest(filesOf(files)); !maps.Equal(got, filesOf(want)[0]) {
			t.Errorf("%s: %v, want %s", files, got, want)
		}
	}
}

func TestUpdated(t *testing.T) {
	const factor, least = "cluster.replication_factor", "cluster.min_replication_factor"
	for _, c := range []struct{ stored, files, want, conflict string }{
		{"topic.retention=90d", " | ", "topic.retention=90d", ""},
		{"topic.retention=90d", "topic.retention=1d | ", "topic.retention=90d", ""},
		{"topic.retention=90d", "topic.retention=1d | topic.retention=2d", "topic.retention=90d", ""},
		{"topic.retention=90d", "topic.retention=7d | topic.retention=168h", "topic.retention=7d", ""},
		{"", "cluster.name=a txn.max_timeout=1m | cluster.name=a", "cluster.name=a", ""},
		{least + "=3", factor + "=2 cluster.name=a", least + "=3 cluster.name=a", least},
		{least + "=3", factor + "=2 " + least + "=2", factor + "=2 " + least + "=2", ""},
	} {
		got, conflicts := filesOf(c.stored)[0].Updated(filesOf(c.files))
		if !maps.Equal(got, filesOf(c.want)[0]) || conflicts[factor] != c.conflict {
			t.Errorf("%+v: %v with the conflicts %v", c, got, conflicts)
		}
	}
}

// validFile names some of the settings between which there are rules.
func validFile(t *rapid.T) ClusterValues {
	file := ClusterValues{}
	rules := orderings[:rapid.IntRange(1, len(orderings)).Draw(t, "rules")]
	for range 20 {
		o := rapid.SampledFrom(rules).Draw(t, "rule")
		number := strconv.Itoa(rapid.SampledFrom([]int{1, 2, 4, 7, 3000, 20_000, 50_000, 90_000}).Draw(t, "number"))
		next := file.with(ClusterValues{rapid.SampledFrom([]string{o.low, o.high}).Draw(t, "name"): number})
		if _, err := next.Parse(); err == nil {
			file = next
		}
	}
	return file
}

func TestChosenValuesAreValidTogether(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		files := []ClusterValues{validFile(t), validFile(t), validFile(t)}
		safest := Safest(files)
		updated, _ := files[0].Updated(files[1:2])
		for _, v := range []ClusterValues{safest, updated, safest.WithoutDeletion().WithTokenGroupsOf(nil)} {
			if _, err := v.Parse(); err != nil {
				t.Fatalf("%v: %v", v, err)
			}
		}

		slices.Reverse(files)
		if reversed := Safest(files); !maps.Equal(reversed, safest) {
			t.Fatalf("%v, and in reverse order %v", safest, reversed)
		}
	})
}
