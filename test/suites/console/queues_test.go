//go:build long

package console

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestQueueAndTasks shows the jobs of a share group, and the problem and the tasks of a Streams group.
func TestQueueAndTasks(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic("work", 1)
	cli := func(line string) string { return testkit.Must(c.CLI(strings.Fields(line)...)) }
	cli("group reset jobs --topic work --create --share --to earliest")
	cli("group alter jobs --config share.record.lock.duration.ms=1m")
	cli("group alter app --config streams.initial.rebalance.delay.ms=0 --config streams.assignment.interval.ms=0")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var jobs []*kgo.Record
	for range 4 {
		jobs = append(jobs, &kgo.Record{Topic: "work", Timestamp: time.Now().Add(-51 * time.Hour)})
	}
	testkit.NoErr(t, c.Client(kgo.ProducerLinger(time.Second)).ProduceSync(ctx, jobs...).FirstErr())
	worker := c.Client(kgo.ConsumeTopics("work"), kgo.ShareGroup("jobs"), kgo.ClientID(markup),
		kgo.FetchMaxWait(100*time.Millisecond))
	worker.MarkAcks(kgo.AckReject, worker.PollFetches(ctx).Records()[0])
	testkit.NoErr(t, worker.FlushAcks(ctx))

	p := b.open("http://" + c.Node(1).Admin + "/")
	row := func(table, want string) {
		t.Helper()
		p.await(`document.querySelector('table[aria-label="` + table + `"] tbody tr')?.innerText` +
			`.split(/\s+/).join(' ').match(/` + want + `/) != null`)
	}
	look := func(path, name string) {
		t.Helper()
		p.checkPage(path, name)
		p.size(390, 800)
		p.checkPage(path, name+"-phone")
		p.size(1280, 900)
	}
	p.goTo("groups/jobs")
	p.await(`/^Waiting 0 .* Delayed 0 .* Running 3 .* Failed 1 .* Oldest record 2 d 3 h/` +
		`.test(document.querySelector('.stats')?.innerText.split(/\s+/).join(' '))`)
	row("Partitions", "^work 0 1 4 3 [0-9]+ .+ 1 0 0 3 0 1 0 2 d 3 h Reset…$")
	row("Running", "^work 0 1–3 1 .* s .*127.0.0.1")
	p.waitFor(shown, "errors.deadletterqueue.topic.name")
	look("groups/jobs", "queue")

	none := []kmsg.TaskIDs{}
	beat := kmsg.StreamsGroupHeartbeatRequest{
		Group: "app", MemberID: "a", RebalanceTimeoutMillis: 60_000, ProcessID: new("p"),
		ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "7", SourceTopics: []string{"words"}},
			},
		},
	}
	node := c.Client(kgo.ClientID("counter")).Broker(1)
	beatUntil := func(state string) {
		c.Eventually(time.Minute, state, func() error {
			resp := testkit.Must(beat.RequestWith(ctx, node))
			if resp.ErrorCode != 0 {
				return kerr.ErrorForCode(resp.ErrorCode)
			}
			beat.Topology, beat.MemberEpoch = nil, resp.MemberEpoch
			beat.ActiveTasks, beat.StandbyTasks = resp.ActiveTasks, resp.StandbyTasks
			beat.WarmupTasks = resp.WarmupTasks
			var group struct{ State string }
			c.MustJSON(&group, "group", "describe", "app")
			if group.State != state {
				return errors.New(group.State)
			}
			return nil
		})
	}
	beatUntil("NotReady")
	p.goTo("groups/app")
	p.waitFor("NotReady", "streams.num.standby.replicas")
	p.says("main .failure", "words")
	testkit.Golden(t, "the kind", p.textOf(groupKind), maskNumbers)
	c.CreateTopic("words", 3)
	beatUntil("Stable")
	p.goTo("groups")
	row("Consumer groups", "^app Stable 0 .* Streams$")
	p.goTo("groups/app")
	row("Members", "^counter .* 3 words: 0–2 7: 0–2 – reached ")
	look("groups/app", "streams")
	p.goTo("topics/words/settings?action=delete")
	p.says("dialog[open] .failure", "app", "words")
	noProblems(t, b, "status of 409")
}
