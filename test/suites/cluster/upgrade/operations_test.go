//go:build long

package upgrade

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
)

// TestFixtureOfOperations writes a site with the program of a release, or checks all that are kept. The node has a disk
// for its Raft log, dead-letter records with notes, a Streams group, a rollback copy, and a restored topic that is
// held. The store has a deleted topic, a forgotten one, and the result of a drill.
func TestFixtureOfOperations(t *testing.T) {
	if *write != "" {
		s := site(t.TempDir())
		writeOperations(t, programOf(t, *write), s)
		s.removeBallast(t)
		testkit.NoErr(t, pack(string(s), filepath.Join("testdata", "operations", *write+".tar.gz")))
		testkit.NoErr(t, os.RemoveAll(string(s))) // a copy refuses to start while the Raft log is at its old place
	}
	kept, err := filepath.Glob("testdata/operations/*.tar.gz")
	if err != nil || len(kept) == 0 {
		t.Fatalf("no fixtures: %v", err)
	}
	for _, name := range kept {
		t.Run(filepath.Base(name), func(t *testing.T) {
			t.Parallel()
			s := keptSite(t, name)
			restored := start(t, restore(t, programOf(t, ""), s.url()), slices.Concat(roomyLog, keepOffsets)...)
			restored.checkOperations(t)
			restored.Kill()

			p := start(t, s.data(), s.settingsWithLogDisk()...)
			p.checkOperations(t)
			p.operator(t).awaitPaused(savedTopic)
			p.awaitOutput(t, "taken", "mirror", "status", "old")
			awaitJSON(p.operator(t), "backup status",
				func(s api.BackupState) bool { return !s.Drills.LastGood.IsZero() })
		})
	}
}

func (s site) removeBallast(t *testing.T) {
	for _, ballast := range testkit.Must(filepath.Glob(filepath.Join(string(s), "*", "ballast*"))) {
		testkit.NoErr(t, os.Remove(ballast))
	}
}

func (s site) settingsWithLogDisk() []string {
	return slices.Concat(s.settings(), keepOffsets, []string{"--set", "raftlog.dir=" + filepath.Join(string(s), "log")})
}

func writeOperations(t *testing.T, exe string, s site) {
	t.Helper()
	testkit.NoErr(t, os.Mkdir(filepath.Join(string(s), "log"), 0o700))
	p := startBuild(t, exe, s.data(), s.settingsWithLogDisk()...)
	do := func(args ...string) { // the commands write notes, so they must be those of the release, too
		t.Helper()
		if out, err := exec.Command(exe, append(args, "--bootstrap", p.Kafka)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}
	const forever = "--config=retention.ms=-1"

	do("topic", "create", "dlq.jobs", "--partitions=1", forever, "--config=errors.deadletterqueue.group.enable=true")
	for topic, action := range map[string]string{"jobs": "retry", "mails": "dismiss"} {
		do("group", "alter", topic+"-share", "--config=errors.deadletterqueue.topic.name=dlq.jobs")
		p.groups(t, topic).write()
		p.awaitOutput(t, `"rejected": true`, "group", "dead-letters", "--json", topic+"-share")
		do("group", action, topic+"-share", "--all")
	}
	join := kmsg.StreamsGroupHeartbeatRequest{
		Group: "counter", MemberID: "a", ProcessID: new("p"), RebalanceTimeoutMillis: 300_000,
		ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: []string{"jobs"}},
			},
		},
	}
	k := p.groups(t, "")
	k.ok(testkit.Must(join.RequestWith(k.ctx, k.cl.Broker(1))).ErrorCode)

	source := startBuild(t, exe, filepath.Join(t.TempDir(), "source"))
	source.do(t, "topic", "create", "taken", "--partitions=1", forever)
	source.save(t, "taken", 0, 5)
	do("mirror", "create", "old", "--from", source.Kafka)
	p.checkRecords(t, "taken", 5, savedValue)
	do("mirror", "promote", "old", "--all", "--keep-source=7d")
	p.save(t, "taken", 5, 10)
	source.checkRecords(t, "taken", 10, savedValue)

	for _, topic := range []string{savedTopic, "forgotten"} {
		do("topic", "create", topic, "--partitions=1", forever)
		p.save(t, topic, 0, 10)
		do("topic", "delete", topic)
	}
	do("backup", "now")
	do("backup", "forget", "forgotten", "--yes")
	do("backup", "restore", savedTopic)
	do("backup", "now")
	do("backup", "drill")
	p.Kill()
}

func (p *process) checkOperations(t *testing.T) {
	t.Helper()
	p.checkRecords(t, savedTopic, 10, savedValue)
	p.checkRecords(t, "taken", 10, savedValue)
	for group, state := range map[string]string{"jobs-share": "retried", "mails-share": "dismissed"} {
		p.operator(t).awaitOutcome(group, state)
	}
	p.awaitOutput(t, `"streams"`, "group", "list", "--json")
}
