//go:build integration

package integration

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

// series returns the values that the nodes have for each series of the groups.
func (s *shareSite) series() map[string][]float64 {
	all := map[string][]float64{}
	for _, id := range s.Running() {
		var page string
		testkit.NoErr(s.t, s.Get(id, "/metrics?partitions=false", &page))
		for line := range strings.SplitSeq(page, "\n") {
			if name, value, _ := strings.Cut(line, " "); strings.HasPrefix(name, "chronik_group_") {
				all[name] = append(all[name], testkit.Must(strconv.ParseFloat(value, 64)))
			}
		}
	}
	return all
}

func secondsOf(group, topic string) string {
	return fmt.Sprintf("%s{group=%q,topic=%q}", lagSeconds, group, topic)
}

// wantState compares the description and the metrics of a group in partition 0 of a topic.
func (s *shareSite) wantState(group, topic, state string, lag int64) adminapi.Committed {
	s.t.Helper()
	var g adminapi.GroupDetail
	testkit.NoErr(s.t, s.Get(s.Running()[0], "/v1/groups/describe?group="+group+"&topic="+topic, &g))
	p, all := g.Partitions[0], s.series()
	if p.State != state || p.Lag != lag || (p.LagSeconds == nil) != (lag < 0) || (p.Stuck && lag <= 0) {
		s.t.Errorf("%s: %+v, want %s with a lag of %d", group, p, state, lag)
	}

	var want []float64
	if lag >= 0 {
		want = append(want, float64(lag))
	}
	records := all[fmt.Sprintf(`chronik_group_consumer_lag_records{group=%q,partition="0",topic=%q}`, group, topic)]
	if seconds := all[secondsOf(group, topic)]; !slices.Equal(records, want) || len(seconds) != len(want) {
		s.t.Errorf("%s: the metrics have %v records and %v seconds, want %v records", group, records, seconds, want)
	}
	counted := all[fmt.Sprintf("chronik_group_partitions{group=%q,state=%q,topic=%q}", group, state, topic)]
	if (counted == nil) != (state == api.LagBehind || state == api.LagCaughtUp) {
		s.t.Errorf("%s: the metrics count %v partitions that are %s", group, counted, state)
	}
	return p
}

// consume starts a member that fetches all it can, and commits nothing.
func (s *shareSite) consume(group, topic string, from kgo.Offset, opts ...kgo.Opt) {
	cl := s.Client(append(opts, kgo.ConsumerGroup(group), kgo.ClientID(group), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(from), kgo.DisableAutoCommit())...)
	go func() {
		for closed := false; !closed && s.t.Context().Err() == nil; {
			closed = cl.PollFetches(s.t.Context()).IsClientClosed()
		}
	}()
}

func (s *shareSite) commitIn(group, topic string, partition int32, offset int64) {
	s.t.Helper()
	offsets := kadm.OffsetsList{{Topic: topic, Partition: partition, At: offset, LeaderEpoch: -1}}.Offsets()
	testkit.NoErr(s.t, s.admin.CommitAllOffsets(s.t.Context(), group, offsets))
}

// rolls are the ways to restart one node after the other. Each calls look between its steps.
var rolls = map[string]func(s *shareSite, id int, look func(time.Duration)){
	"stop without a pause": func(s *shareSite, id int, _ func(time.Duration)) {
		s.Stop(id)
		s.Start(id)
		s.AwaitReady()
	},
	"crash": func(s *shareSite, id int, look func(time.Duration)) {
		s.Crash(id)
		look(20 * time.Second)
		s.Start(id)
		s.AwaitReady()
		look(15 * time.Second)
	},
}

// lagScene makes a group in each state. It returns the times since which records wait, by series; zero if none does.
func (s *shareSite) lagScene() map[string]time.Time {
	ctx, began := s.t.Context(), time.Now()
	send := func(topic string, age time.Duration) {
		r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte("v"), Timestamp: time.Now().Add(-age)}
		testkit.NoErr(s.t, s.client.ProduceSync(ctx, r).FirstErr())
	}
	testkit.Must(s.admin.CreateTopics(ctx, 1, -1, nil, "work", "replay", "future"))
	testkit.Must(s.admin.CreateTopic(ctx, 1, -1, map[string]*string{"cleanup.policy": new("compact")}, "table"))
	send("work", 48*time.Hour)
	send("table", time.Hour)
	for _, topic := range []string{"replay", "future", "table"} {
		s.commitIn("stopped", topic, 0, 0)
	}
	s.commitIn("copied", "work", 0, 5000)
	s.commitIn("latest", "replay", 0, 0)
	s.consume("latest", "work", kgo.NewOffset().AtEnd())
	s.consume("latest848", "work", kgo.NewOffset().AtEnd(), kgo.ServerSideBalancer())
	s.consume("failing", "work", kgo.NewOffset().AtStart())

	time.Sleep(25 * time.Second)
	sent := time.Now()
	send("replay", 72*time.Hour)
	send("future", -30*time.Minute)
	send("table", 0)
	testkit.NoErr(s.t, s.Post(testkit.Must(s.Leader("table", 0)), "/v1/topics/table/compact", new(any)))
	time.Sleep(90 * time.Second)
	if first := testkit.Must(s.Read("table", 0)); len(first.Records) != 1 {
		s.t.Fatalf("the compacted topic has %+v", first)
	}

	return map[string]time.Time{
		secondsOf("latest", "work"): {}, secondsOf("latest848", "work"): {},
		secondsOf("failing", "work"): began.Add(-48 * time.Hour), secondsOf("stopped", "table"): began.Add(-time.Hour),
		secondsOf("stopped", "replay"): sent, secondsOf("stopped", "future"): sent,
	}
}

func (s *shareSite) wantScene() {
	s.t.Helper()
	s.wantState("latest", "work", api.LagBeganAtEnd, 0)
	s.wantState("latest848", "work", api.LagBeganAtEnd, 0)
	s.wantState("latest", "replay", api.LagUnsubscribed, -1)
	s.wantState("failing", "work", api.LagBehind, 1)
	s.wantState("copied", "work", api.LagBeyondEnd, -1)
	s.wantState("stopped", "future", api.LagBehind, 1)
	s.wantState("stopped", "table", api.LagBehind, 2)
	if p := s.wantState("stopped", "replay", api.LagBehind, 1); !p.Stuck {
		s.t.Errorf("the stopped group is not stuck: %+v", p)
	}

	var status api.Status
	testkit.NoErr(s.t, s.Get(1, "/v1/status", &status))
	for group, kind := range map[string]string{"copied": "offset_beyond_end", "latest": "unsubscribed_topic"} {
		i := slices.IndexFunc(status.Health.Problems, func(p api.Problem) bool { return p.Kind == kind })
		if i < 0 || status.Health.Problems[i].ConsumerGroup != group {
			s.t.Errorf("no note %s about %s in %+v", kind, group, status.Health.Problems)
		}
	}
}

// TestLagSurvivesARollingRestart: a series may be missing for a moment, but no node ever has a wrong value.
func TestLagSurvivesARollingRestart(t *testing.T) {
	for name, restart := range rolls {
		t.Run(name, func(t *testing.T) {
			withShareSite(t, 3, func(s *shareSite) {
				waiting := s.lagScene()
				s.wantScene()

				look := func(d time.Duration) {
					for range d / (5 * time.Second) {
						time.Sleep(5 * time.Second)
						s.wantWaiting(waiting)
					}
				}
				for id := 1; id <= 3; id++ {
					restart(s, id, look)
				}
				look(45 * time.Second)
				s.wantScene()
			})
		})
	}
}

func (s *shareSite) wantWaiting(waiting map[string]time.Time) {
	all := s.series()
	for name, since := range waiting {
		least, most := 0.0, 0.0
		if !since.IsZero() {
			least, most = time.Since(since).Seconds()-31, time.Since(since).Seconds()+11
		}
		if slices.ContainsFunc(all[name], func(got float64) bool { return got < least || got > most }) {
			s.t.Errorf("%s is %v, want %.0f to %.0f", name, all[name], least, most)
		}
	}
}

// askForOffset asks for the offset of the group jobs in partition 0 of work, as a consumer does that has assigned it.
func (s *shareSite) askForOffset(cl *kgo.Client) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups = []kmsg.OffsetFetchRequestGroup{{
		Group: "jobs", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "work", Partitions: []int32{0}}},
	}}
	testkit.Must(req.RequestWith(s.t.Context(), cl))
}

// wantUnassigned checks that partition 0 of work is no part of the lag of the group jobs, which is caught up elsewhere.
func (s *shareSite) wantUnassigned() {
	s.t.Helper()
	var list adminapi.GroupList
	testkit.NoErr(s.t, s.Get(1, "/v1/groups?lag=true", &list))
	if g := list.Groups[0]; g.Lag == nil || *g.Lag != 0 || g.LagIsPartial || g.LagSeconds == nil || *g.LagSeconds != 0 {
		s.t.Errorf("the list has %+v", g)
	}
	var g adminapi.GroupDetail
	testkit.NoErr(s.t, s.Get(1, "/v1/groups/describe?group=jobs", &g))
	if p := g.Partitions[0]; p.State != api.LagUnassigned || p.Lag != -1 || p.LagSeconds != nil {
		s.t.Errorf("the partition is %+v", p)
	}
	var plan adminapi.Emptied
	testkit.NoErr(s.t, s.Post(1, "/v1/topics/work/empty?dry_run=true", &plan))
	if len(plan.Warnings) > 0 {
		s.t.Errorf("a removal of the records warns: %q", plan.Warnings)
	}

	all := s.series()
	records := all[`chronik_group_consumer_lag_records{group="jobs",partition="0",topic="work"}`]
	counted := all[`chronik_group_partitions{group="jobs",state="unassigned",topic="work"}`]
	if seconds := all[secondsOf("jobs", "work")]; records != nil || counted == nil || !slices.Equal(seconds, []float64{0}) {
		s.t.Errorf("the metrics have %v records, %v seconds and %v unassigned partitions", records, seconds, counted)
	}
}

// TestLagOfASubscriberThatHasStopped: all partitions wait for it, also one that it has never seen.
func TestLagOfASubscriberThatHasStopped(t *testing.T) {
	for name, opts := range map[string][]kgo.Opt{"classic": nil, "consumer": {kgo.ServerSideBalancer()}} {
		t.Run(name, func(t *testing.T) {
			withShareSite(t, 1, func(s *shareSite) {
				testkit.Must(s.admin.CreateTopic(s.t.Context(), 2, -1, nil, "work"))
				s.commitIn("jobs", "work", 1, 0)
				member := s.Client(append(opts, kgo.ConsumerGroup("jobs"), kgo.ConsumeTopics("work"), kgo.DisableAutoCommit())...)
				time.Sleep(25 * time.Second)
				member.Close()

				s.Stop(1) // the first fetches are lost
				s.Start(1)
				s.AwaitReady()
				s.produceAged(s.client, 0, 48, 47)
				time.Sleep(25 * time.Second)
				s.wantState("jobs", "work", api.LagNotFetched, 2)

				// Its successor assigns the partitions itself.
				s.commitIn("jobs", "work", 1, 0)
				time.Sleep(25 * time.Second)
				s.wantUnassigned()
			})
		})
	}
}

func TestLagOfAConsumerThatAssignsItsPartitions(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		testkit.Must(s.admin.CreateTopic(s.t.Context(), 2, -1, nil, "work"))
		s.produceAged(s.client, 0, 48, 47)
		s.commitIn("jobs", "work", 1, 0)
		time.Sleep(25 * time.Second)
		s.wantUnassigned()

		// Another application has the same client id, and an exporter asks for all offsets.
		other := s.Client(kgo.ConsumeTopics("work"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		s.commitIn("jobs", "work", 1, 0)
		s.askForOffset(s.Client(kgo.ClientID("exporter")))
		time.Sleep(55 * time.Second)
		s.wantUnassigned()
		other.Close()

		s.askForOffset(s.Client(kgo.ClientID("second")))
		s.Client(kgo.ClientID("second"), kgo.ConsumeTopics("work"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		s.lagsAfter(25*time.Second, 0)
		s.wantState("jobs", "work", api.LagBeganAtEnd, 0)

		// An offset beyond the end does not hide the lag in another partition.
		s.produce(s.client, 0, "new")
		s.commitIn("jobs", "work", 1, 5000)
		s.lagsAfter(time.Minute, time.Minute)
		s.wantState("jobs", "work", api.LagBehind, 1)
	})
}

func TestLagOfATopicThatAQueueHasLeft(t *testing.T) {
	withShareSite(t, 1, func(s *shareSite) {
		s.create(nil)
		testkit.Must(s.admin.CreateTopic(s.t.Context(), 1, -1, nil, "next"))
		s.join("a").gets("")
		s.produce(s.client, 0, "job")
		time.Sleep(25 * time.Second)
		s.wantState("jobs", "work", api.LagBehind, 1)

		s.heartbeat("a", -1)
		s.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("next"))
		time.Sleep(25 * time.Second)
		s.wantState("jobs", "work", api.LagUnsubscribed, -1)
	})
}
