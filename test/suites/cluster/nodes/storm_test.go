//go:build long

package nodes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const (
	stormTopic      = "many"
	stormPartitions = 3000
)

// effort is the work of a cluster for each partition. A slow machine needs more time, but must not need more work.
type effort struct{ elections, entries, logBytes float64 }

// TestRecoveryStorm wipes a node, starves all, and kills another during the repair. It takes all processors, so
// 'make verify' runs it alone. CHRONIK_TEST_PROGRAM names another build.
func TestRecoveryStorm(t *testing.T) {
	c := harness.Start(t, harness.Options{Exe: os.Getenv("CHRONIK_TEST_PROGRAM")})
	defer func() { // an orderly stop would take seconds
		for _, n := range c.Nodes() {
			if n.Alive() {
				c.Kill(n.ID)
			}
		}
	}()
	s := &storm{t: t, c: c}
	c.CreateTopic(stormTopic, stormPartitions)
	l := startLoad(t, c, 12, 100)
	s.awaitHealthy("the creation", effort{elections: 5, entries: 0.3, logBytes: 400})
	stop := s.keepAsking()
	defer stop()

	before := view(t, c)
	c.Kill(3)
	c.Wipe(3)
	c.Restart(3)
	s.starve()
	c.Eventually(30*time.Second, "the repair begins", func() error {
		if renewed(before, view(t, c)) == 0 {
			return errors.New("no replica is replaced")
		}
		return nil
	})
	c.Kill(2) // the partitions that are not repaired yet lose their majority
	t.Logf("node 2 died when %d of %d partitions were repaired", renewed(before, view(t, c)), stormPartitions)
	c.Restart(2)
	c.Eventually(time.Minute, "node 2 serves", func() error { return c.Ready(2) })
	t.Logf("the producer: %v", l.look())
	l.cancel() // a repair yields to producers, so beside one its number of entries would depend on the machine
	s.awaitHealthy("the repair", effort{elections: 4, entries: 0.3, logBytes: 400})
	if n := renewed(before, view(t, c)); n != stormPartitions {
		t.Errorf("the cluster is healthy, but only %d partitions are repaired", n)
	}
	l.finish()
}

// renewed counts the partitions in which a new replica has replaced an old one.
func renewed(before, now *api.Cluster) (n int) {
	for i, p := range now.Topic(stormTopic).Partitions {
		complete := !slices.ContainsFunc(p.Replicas, func(r api.PartitionReplica) bool {
			return r.Lost || r.Joining || r.Learner || r.Incomplete
		})
		if complete && !slices.Equal(p.Replicas, before.Topic(stormTopic).Partitions[i].Replicas) {
			n++
		}
	}
	return n
}

type storm struct {
	t     *testing.T
	c     *harness.Cluster
	spent effort // until the cluster was last healthy
}

// starve stops all nodes again and again, sometimes for longer than the timeouts of Raft and of the connections.
func (s *storm) starve() {
	nodes := s.c.Nodes()
	signal := func(sig syscall.Signal) {
		for _, n := range nodes {
			if err := syscall.Kill(n.PID, sig); err != nil {
				s.t.Error(err)
			}
		}
	}
	short := slices.Repeat([]time.Duration{190 * time.Millisecond}, 10)
	stops := slices.Concat([]time.Duration{4 * time.Second}, short, []time.Duration{2 * time.Second}, short)
	for _, stopped := range stops {
		signal(syscall.SIGSTOP)
		time.Sleep(stopped)
		signal(syscall.SIGCONT)
		time.Sleep(10 * time.Millisecond)
	}
}

// awaitHealthy ends the test as soon as the cluster has worked more than it may since it was last healthy.
func (s *storm) awaitHealthy(after string, most effort) {
	s.t.Helper()
	var total, used effort
	took := s.c.Eventually(time.Minute, "healthy after "+after, func() error {
		var h api.Health
		err := s.c.Get(1, "/v1/health", &h)
		total = s.total()
		used = effort{
			total.elections - s.spent.elections, total.entries - s.spent.entries, total.logBytes - s.spent.logBytes,
		}
		if used.elections > most.elections || used.entries > most.entries || used.logBytes > most.logBytes {
			s.t.Fatalf("%s needs %v for each partition, and may need %v", after, used, most)
		}
		if err == nil && !h.Healthy {
			return errors.New(h.Problems[0].Text)
		}
		return err
	})
	s.spent = total
	s.t.Logf("healthy %v after %s, with %v for each partition", took.Round(time.Millisecond), after, used)
}

func (e effort) String() string {
	return fmt.Sprintf("%.2f elections, %.3f entries of the metadata and %.0f bytes of logs", e.elections, e.entries,
		e.logBytes)
}

func (s *storm) total() effort {
	v := view(s.t, s.c)
	var terms uint64
	for _, p := range v.Topic(stormTopic).Partitions {
		terms += p.Term
	}
	var logged int64
	for _, n := range s.c.Nodes() {
		info, err := os.Stat(n.Dir + ".log")
		testkit.NoErr(s.t, err)
		logged += info.Size()
	}
	return effort{
		float64(terms) / stormPartitions, float64(v.MetaIndex) / stormPartitions, float64(logged) / stormPartitions,
	}
}

// keepAsking fails the test unless node 1, which is never killed, answers each request for its health and its metrics.
func (s *storm) keepAsking() (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	admin := "http://" + s.c.Node(1).Admin
	var wg sync.WaitGroup
	for _, path := range []string{"/v1/health", "/metrics"} {
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := answers(admin + path); err != nil {
					s.t.Errorf("%s: %v", path, err)
				}
				select {
				case <-ctx.Done():
				case <-time.After(2 * time.Second):
				}
			}
		})
	}
	return func() {
		cancel()
		wg.Wait()
	}
}

func answers(url string) error {
	client := http.Client{Timeout: time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}
