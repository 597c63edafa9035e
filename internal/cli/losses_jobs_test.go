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

// withDelayedJobs returns an operator whose ordered group workers has three jobs in reminders that are due in 20 days.
func withDelayedJobs(t *testing.T) *operator {
	t.Helper()
	o := newOperator(t)
	o.shows("topic create reminders --partitions 1 --config share.deliver.at.enable=true --config retention.ms=30d")
	o.says("topic alter reminders --dry-run --delete-config share.deliver.at.enable") // without a warning
	if text, code := o.run("produce reminders --deliver-at 20d", "a\nb\nc\n"); code != 0 {
		t.Fatal(text)
	}
	o.answering("no", "topic alter reminders --delete-config share.deliver.at.enable", 1)

	o.shows("group alter workers --config share.delivery.order=key --config share.delivery.delay.ms=1h " +
		"--config share.isolation.level=read_committed")
	o.shows("group reset workers --topic reminders --create --share --to earliest")
	o.await("the jobs are delayed", func() bool { return o.group("workers").Queue.Delayed == 3 })
	return o
}

// lacks runs a command that must succeed without printing this data.
func (o *operator) lacks(line, text string) {
	o.t.Helper()
	if out, code := o.run(line, ""); code != 0 || strings.Contains(out, text) {
		o.t.Errorf("chronik %s: exit code %d, want 0 and no %q:\n%s", line, code, text, out)
	}
}

func TestChangesThatHarmJobsAsk(t *testing.T) {
	o := withDelayedJobs(t)
	const topic, group = "topic alter reminders ", "group alter workers "
	for _, line := range []string{
		topic + "--delete-config share.deliver.at.enable",
		topic + "--config share.deliver.at.enable=false",
		topic + "--partitions 4",
		topic + "--config retention.ms=1d",
		topic + "--config retention.ms=30m",
		topic + "--config retention.bytes=1000000",
		topic + "--config cleanup.policy=compact",
		group + "--config share.delivery.delay.ms=15m",
		group + "--config share.delivery.delay.ms=40d",
		group + "--delete-config share.delivery.order",
		group + "--config share.isolation.level=read_uncommitted",
	} {
		o.answering("no", line, 1)
		o.answering("no", line+" --dry-run", 0)
	}
	if q := o.group("workers").Queue; q.Delayed != 3 {
		t.Errorf("the queue is %+v", q)
	}
	o.shows("group settings workers", "share.delivery.order key", "share.delivery.delay.ms 3600000")

	for _, path := range []string{
		"topics/reminders/settings?delete_config=share.deliver.at.enable", "topics/reminders/partitions?partitions=2",
		"groups/settings?group=workers&config=share.delivery.order=none",
	} {
		var answer struct {
			Warnings []string `json:"job_warnings"`
		}
		o.post("/v1/"+path+"&dry_run=true", &answer)
		if len(answer.Warnings) != 1 {
			t.Errorf("%s: the warnings are %q", path, answer.Warnings)
		}
		testkit.Golden(t, path, strings.Join(answer.Warnings, "\n"))
	}

	// These harm no job.
	o.answering("no", topic+"--config retention.ms=60d", 0)
	o.answering("no", group+"--config share.delivery.delay.ms=2h --config share.delivery.count.limit=2", 0)
	o.answering("no", "group alter absent --config share.delivery.count.limit=2", 0)
	o.says("topic alter orders --partitions 3 --config retention.ms=1d")

	// A script gets the warning, and goes on.
	o.says(group + "--config share.delivery.order=none")
	o.says(topic + "--partitions 2")
	o.answering("no", group+"--config share.delivery.delay.ms=1h --yes", 0)
	o.says(topic + "--delete-config share.deliver.at.enable")
}

func TestChangesThatHarmFailedJobsAsk(t *testing.T) {
	o := newOperator(t)
	const alter = "group alter jobs "
	o.shows(alter + "--config share.release.backoff.mode=exponential --config share.release.backoff.ms=1h " +
		"--config share.release.backoff.max.ms=2h --config errors.deadletterqueue.topic.name=dlq.absent")
	o.shows("group reset jobs --topic orders --create --share --to earliest")
	o.says(alter + "--dry-run --config share.release.backoff.ms=1s")
	o.work(5, kgo.AckRelease)
	o.produce(&kgo.Record{Topic: "orders"})
	o.work(1, kgo.AckReject)
	o.await("the jobs have failed", func() bool {
		q := o.group("jobs").Queue
		return q.Retried == 5 && q.Failed == 1 && q.UnwrittenDeadLetters == 1
	})

	for _, change := range []string{
		"--delete-config share.release.backoff.mode",
		"--config share.release.backoff.mode=fixed",
		"--config share.release.backoff.ms=1s",
		"--config share.release.backoff.max.ms=1h",
		"--config share.delivery.count.limit=2",
		"--delete-config errors.deadletterqueue.topic.name",
	} {
		o.answering("no", alter+change, 1)
	}
	o.answering("no", alter+"--config share.release.backoff.max.ms=3h", 0)
}

func TestApplyWarnsOfJobs(t *testing.T) {
	o, file := withDelayedJobs(t), filepath.Join(t.TempDir(), "cluster.yaml")
	const kept = "settings: {retention.ms: 30d, share.deliver.at.enable: true}"
	for _, text := range []string{
		"topics: {reminders: {settings: {retention.ms: 30d}}}",
		"topics: {reminders: {partitions: 2, " + kept + "}}",
		"settings: {log.cleanup.policy: compact}",
		"groups: {workers: {settings: {}}}",
	} {
		testkit.NoErr(t, os.WriteFile(file, []byte(text+"\n...\n"), 0o600))
		o.answering("no", "apply --prune=settings -f "+file, 1)
	}
}

func TestSettingsWithoutEffectWarn(t *testing.T) {
	o, file := newOperator(t), filepath.Join(t.TempDir(), "cluster.yaml")
	const content, backoff = "--config schema.validation.content=true", "--config share.release.backoff.ms=5s"
	o.says("topic create a " + content)
	o.says("topic alter orders --config schema.validation.mode=count")
	o.says("topic alter orders --config confluent.key.schema.validation=true " + content)
	o.says("group alter g " + backoff)
	o.says("group alter g --config share.release.backoff.mode=fixed " + backoff)
	o.says("group alter h --delete-config share.release.backoff.ms")

	text := "groups: {h: {settings: {errors.deadletterqueue.copy.record.enable: true}}}"
	testkit.NoErr(t, os.WriteFile(file, []byte(text), 0o600))
	o.answering("no", "apply -f "+file, 0)
}
