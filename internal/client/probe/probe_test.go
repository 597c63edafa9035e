//go:build integration

package probe

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// site is a cluster in virtual time.
type site struct {
	*inproc.Env
	c *inproc.Cluster
}

func withCluster(t *testing.T, nodes int, test func(t *testing.T, s site)) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) { test(r.T, site{r, r.Cluster("node", nodes, nil)}) })
}

// probe returns a prepared probe on this host.
func (s site) probe(host string) *Probe {
	dial := s.Net.Host(host).DialContext
	web := &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	p := New(Options{
		Seeds: s.c.Addrs(), Kafka: []kgo.Opt{kgo.Dialer(dial)}, Timeout: DefaultTimeout,
		Log: slog.New(slog.DiscardHandler),
		Outline: func(context.Context) (*api.Cluster, error) {
			var cl api.Cluster
			return &cl, s.c.Get(1, "/v1/cluster", &cl)
		},
		Complain: func(
			ctx context.Context, n api.Node, req adminapi.Request[api.ComplaintReceipt],
		) (api.ComplaintReceipt, error) {
			return adminapi.Call(ctx, adminapi.Client{Node: n, Do: web.Do}, req)
		},
	})
	testkit.NoErr(s.T, p.Prepare(s.T.Context()))
	return p
}

// start runs f until the test ends.
func (s site) start(f func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { f(s.T.Context()) })
	s.T.Cleanup(running.Wait)
}

func states(results []Result, want string) error {
	var got []string
	for _, r := range results {
		got = append(got, r.State)
	}
	if strings.Join(got, " ") != want {
		return fmt.Errorf("%+v, want %s", results, want)
	}
	return nil
}

func (s site) once(want string) error {
	results, err := s.probe("once").Once(s.T.Context())
	if err != nil {
		return err
	}
	return states(results, want)
}

// problems returns whether the cluster is healthy, and the kinds of its problems.
func (s site) problems() string {
	var h api.Health
	testkit.NoErr(s.T, s.c.Get(1, "/v1/health", &h))
	text := fmt.Sprint(h.Healthy)
	for _, p := range h.Problems {
		text += fmt.Sprint(" ", p.Kind, p.Nodes)
	}
	return text
}

// narrow loses writes that do not fit into a jumbo frame.
type narrow struct{ net.Conn }

func (c narrow) Write(b []byte) (int, error) {
	if len(b) > 9000 {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestOnce(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, s site) {
		testkit.NoErr(t, s.once("ok ok ok"))
		s.Net.Redirect("once", s.c.Addr(2), s.c.Addr(1))
		testkit.NoErr(t, s.once("ok unreachable ok"))
		s.Net.Redirect("once", s.c.Addr(2), "")

		dial := kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
			c, err := s.Net.Host("once").Dial(ctx, addr)
			return narrow{c}, err
		})
		if err := Reach(t.Context(), []kgo.Opt{dial}, s.probe("once").nodes[0], time.Second); err == nil {
			t.Error("lost large packets are not noticed")
		}

		s.c.Stop(3)
		time.Sleep(20 * time.Second)
		testkit.NoErr(t, s.once("ok ok unreachable"))
		if got := s.problems(); strings.Contains(got, "no_majority") {
			t.Errorf("a partition stops with its node: %s", got)
		}
		s.c.Stop(2)
		testkit.NoErr(t, s.once("write-fails unreachable unreachable"))
	})
}

// TestTopicFollowsTheNodes begins with the topic of a cluster that had one node.
func TestTopicFollowsTheNodes(t *testing.T) {
	withCluster(t, 4, func(t *testing.T, s site) {
		testkit.Must(kadm.NewClient(s.c.Client()).CreateTopic(t.Context(), 1, 1, nil, api.ProbeTopic))
		p := s.probe("probe")
		s.start(p.Run)
		await := func(want string) {
			s.Eventually(2*time.Minute, want, func() error { return states(p.now().results, want) })
		}
		await("ok ok ok ok")
		testkit.NoErr(t, s.c.Post(1, "/v1/cluster/nodes/4/drain", nil))
		await("ok ok ok leads-nothing")
		time.Sleep(prepareEvery + 5*time.Second)
		for _, part := range testkit.Must(p.opt.Outline(t.Context())).Topic(api.ProbeTopic).Partitions {
			stays := slices.ContainsFunc(part.Replicas, func(r api.PartitionReplica) bool { return r.Node == 4 })
			if stays || len(part.Replicas) != 3 {
				t.Errorf("after the drain: %+v", part)
			}
		}
		testkit.NoErr(t, p.now().topicErr)
		testkit.NoErr(t, s.c.Post(1, "/v1/cluster/nodes/4/drain?cancel=true", nil))
		await("ok ok ok ok")
	})
}

func TestOneProbeIsNotEnough(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, s site) {
		s.start(s.probe("first").Run)
		time.Sleep(10 * time.Second)
		s.Net.Hang(inproc.Everyone, s.c.Addr(2))
		time.Sleep(15 * time.Second)
		if got := s.problems(); got != "true probe_complains[2]" {
			t.Errorf("with one probe: %s", got)
		}
		err := s.c.Post(1, "/v1/cluster/nodes/2/complaints?probe=p&reached=1&address="+s.c.Addr(2), nil)
		testkit.GoldenErr(t, "a probe that reaches one node", err, testkit.MaskPorts)
		s.start(s.probe("second").Run)
		time.Sleep(7 * time.Second)
		if got := s.problems(); got != "false node_sick[2]" {
			t.Errorf("with two probes: %s", got)
		}
	})
}

func TestClientsAreCutOff(t *testing.T) {
	withCluster(t, 3, func(t *testing.T, s site) {
		p := s.probe("probe")
		s.start(p.Run)
		client := s.c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()),
			kgo.ProducerBatchCompression(kgo.NoCompression()))
		s.start(func(ctx context.Context) {
			for range task.Every(ctx, time.Second/2) {
				client.Produce(ctx, &kgo.Record{Topic: api.ProbeTopic, Partition: 1}, nil)
			}
		})
		wantLead := func(after time.Duration, want bool) {
			t.Helper()
			time.Sleep(after)
			leader := testkit.Must(p.opt.Outline(t.Context())).Topic(api.ProbeTopic).Partitions[1].Leader
			if leader == 0 || (leader == 2) != want {
				t.Fatalf("node %d leads: %s", leader, s.problems())
			}
		}
		wantLead(10*time.Second, true)
		s.Net.Hang(inproc.Everyone, s.c.Addr(2), s.c.AdminAddr(2))
		wantLead(7*time.Second, false)
		wantLead(time.Minute, false)
		testkit.NoErr(t, states(p.now().results, "ok unreachable ok"))
		s.Net.Heal(inproc.Everyone, s.c.Addr(2), s.c.AdminAddr(2))
		wantLead(45*time.Second, true)
	})
}

func TestFailingNeedsAMajority(t *testing.T) {
	var failing map[int32]time.Time
	for i, round := range []struct {
		other string
		since int64 // of node 3; 0: no complaint
	}{{OK, 1}, {WriteFails, 1}, {Unreachable, 0}, {OK, 4}} {
		results := []Result{{Node: 1, State: OK}, {Node: 2, State: round.other}, {Node: 3, State: Unreachable}}
		failing = failingSince(failing, results, time.Unix(int64(i+1), 0))
		if got := max(failing[3].Unix(), 0); got != round.since {
			t.Errorf("round %d: since %d, want %d", i+1, got, round.since)
		}
	}
}
