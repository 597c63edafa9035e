//go:build integration

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

const reminderJobs = `share group "workers" has 3 unfinished records (3 delayed) in reminders: `

// withDelayedJobs returns an operator whose ordered group workers has three jobs in reminders that are due in 20 days.
func withDelayedJobs(t *testing.T) *operator {
	t.Helper()
	o := newOperator(t)
	o.shows("topic create reminders --partitions 1 --config share.deliver.at.enable=true --config retention.ms=30d")
	o.lacks("topic alter reminders --dry-run --delete-config share.deliver.at.enable", "warning")
	if text, code := o.run("produce reminders --deliver-at 20d", "a\nb\nc\n"); code != 0 {
		t.Fatal(text)
	}
	o.answering("no", "topic alter reminders --delete-config share.deliver.at.enable", 1,
		"reminders has 3 records that may be waiting for their delivery time")

	o.shows("group alter workers --config share.delivery.order=key --config share.delivery.delay.ms=1h " +
		"--config share.isolation.level=read_committed")
	o.shows("group reset workers --topic reminders --create --share --to earliest")
	o.awaitText("group describe workers", "delayed 3")
	return o
}

// lacks runs a command that must succeed without printing a text.
func (o *operator) lacks(line, text string) {
	o.t.Helper()
	if out, code := o.run(line, ""); code != 0 || strings.Contains(out, text) {
		o.t.Errorf("chronik %s: exit code %d, want 0 and no %q:\n%s", line, code, text, out)
	}
}

func TestChangesThatHarmJobsAsk(t *testing.T) {
	o := withDelayedJobs(t)
	const topic, group = "topic alter reminders ", "group alter workers "
	for _, c := range [][2]string{
		{topic + "--delete-config share.deliver.at.enable", reminderJobs + "without share.deliver.at.enable"},
		{topic + "--config share.deliver.at.enable=false", reminderJobs + "without share.deliver.at.enable"},
		{topic + "--partitions 4", reminderJobs + "with more partitions"},
		{topic + "--config retention.ms=1d", reminderJobs + "retention deletes records that are older than 1d"},
		{topic + "--config retention.ms=30m", "after 30m, before its delay of 1h has passed"},
		{topic + "--config retention.bytes=1000000", reminderJobs + "retention deletes the oldest records"},
		{topic + "--config cleanup.policy=compact", reminderJobs + "compaction deletes"},
		{group + "--config share.delivery.delay.ms=15m", reminderJobs + "records are delivered up to 45m earlier"},
		{group + "--config share.delivery.delay.ms=40d", "after 30d, before its delay of 40d has passed"},
		{group + "--delete-config share.delivery.order", reminderJobs + "the records of a key can be processed"},
		{group + "--delete-config share.isolation.level", reminderJobs + "records of open and aborted transactions"},
	} {
		o.answering("no", c[0], 1, c[1])
		o.answering("no", c[0]+" --dry-run", 0, c[1])
	}
	o.shows("group describe workers", "delayed 3")
	o.shows("group settings workers", "share.delivery.order key", "share.delivery.delay.ms 3600000")

	for _, path := range []string{
		"topics/reminders/settings?delete_config=share.deliver.at.enable", "topics/reminders/partitions?partitions=2",
		"groups/settings?group=workers&config=share.delivery.order=none",
	} {
		var answer struct {
			Warnings []string `json:"job_warnings"`
		}
		o.post("/v1/"+path+"&dry_run=true", &answer)
		if len(answer.Warnings) != 1 || !strings.HasPrefix(answer.Warnings[0], reminderJobs) {
			t.Errorf("%s: the warnings are %q", path, answer.Warnings)
		}
	}

	// These harm no job.
	o.answering("no", topic+"--config retention.ms=60d", 0, "altered")
	o.answering("no", group+"--config share.delivery.delay.ms=2h --config share.delivery.count.limit=2", 0, "altered")
	o.answering("no", "group alter absent --config share.delivery.count.limit=2", 0, "altered")
	o.lacks("topic alter orders --partitions 3 --config retention.ms=1d", "share group")

	// A script gets the warning, and goes on.
	o.shows(group+"--config share.delivery.order=none", "warning: "+reminderJobs, "altered workers")
	o.lacks(topic+"--partitions 2", "share group")
	o.answering("no", group+"--config share.delivery.delay.ms=1h --yes", 0, "altered workers")
	o.shows(topic+"--delete-config share.deliver.at.enable", `warning: share group "workers"`, "altered reminders")
}

func TestChangesThatHarmFailedJobsAsk(t *testing.T) {
	o := newOperator(t)
	const alter = "group alter jobs "
	o.shows(alter + "--config share.release.backoff.mode=exponential --config share.release.backoff.ms=1h " +
		"--config share.release.backoff.max.ms=2h --config errors.deadletterqueue.topic.name=dlq.absent")
	o.shows("group reset jobs --topic orders --create --share --to earliest")
	o.lacks(alter+"--dry-run --config share.release.backoff.ms=1s", "share group")
	o.work(5, kgo.AckRelease)
	o.produce(&kgo.Record{Topic: "orders"})
	o.work(1, kgo.AckReject)
	o.awaitText("group describe jobs", "retried 5, failed 1, unwritten dead-letter records 1")

	for change, want := range map[string]string{
		"--delete-config share.release.backoff.mode":        "5 retried records in orders: with less backoff",
		"--config share.release.backoff.mode=fixed":         "5 retried records in orders: with less backoff",
		"--config share.release.backoff.ms=1s":              "5 retried records in orders: with less backoff",
		"--config share.release.backoff.max.ms=1h":          "5 retried records in orders: with less backoff",
		"--config share.delivery.count.limit=2":             "5 retried records in orders: they fail for good after 2",
		"--delete-config errors.deadletterqueue.topic.name": "1 unwritten dead-letter record in orders",
	} {
		o.answering("no", alter+change, 1, want)
	}
	o.answering("no", alter+"--config share.release.backoff.max.ms=3h", 0, "altered jobs")
}

func TestApplyWarnsOfJobs(t *testing.T) {
	o, file := withDelayedJobs(t), filepath.Join(t.TempDir(), "cluster.yaml")
	const kept = "settings: {retention.ms: 30d, share.deliver.at.enable: true}"
	for text, want := range map[string]string{
		"topics: {reminders: {settings: {retention.ms: 30d}}}": "without share.deliver.at.enable",
		"topics: {reminders: {partitions: 2, " + kept + "}}":   "with more partitions",
		"settings: {log.cleanup.policy: compact}":              "compaction deletes",
		"groups: {workers: {settings: {}}}":                    "records are delivered up to 1h earlier",
	} {
		testkit.NoErr(t, os.WriteFile(file, []byte(text+"\n...\n"), 0o600))
		o.answering("no", "apply --prune=settings -f "+file, 1, "! "+reminderJobs+want)
	}
}

func TestSettingsWithoutEffectWarn(t *testing.T) {
	o, file := newOperator(t), filepath.Join(t.TempDir(), "cluster.yaml")
	const content, backoff = "--config schema.validation.content=true", "--config share.release.backoff.ms=5s"
	o.shows("topic create a "+content, "schema.validation.content has no effect without confluent.value")
	o.shows("topic alter orders --config schema.validation.mode=count", "schema.validation.mode has no effect")
	o.lacks("topic alter orders --config confluent.key.schema.validation=true "+content, "no effect")
	o.shows("group alter g "+backoff, "share.release.backoff.ms has no effect without share.release.backoff.mode")
	o.lacks("group alter g --config share.release.backoff.mode=fixed "+backoff, "no effect")
	o.lacks("group alter h --delete-config share.release.backoff.ms", "no effect")

	text := "groups: {h: {settings: {errors.deadletterqueue.copy.record.enable: true}}}"
	testkit.NoErr(t, os.WriteFile(file, []byte(text), 0o600))
	o.answering("no", "apply -f "+file, 0, "group h: errors.deadletterqueue.copy.record.enable has no effect")
}
