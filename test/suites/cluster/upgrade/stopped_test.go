//go:build long

package upgrade

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/feature"
	"chronik/test/lib/harness"
)

// keptCluster is three nodes whose data directories and object store are in a site.
type keptCluster struct {
	site
	t     *testing.T
	nodes map[int]*process
}

// keptAddr returns an address of a node. The nodes dial the addresses in their metadata, so these never change.
func keptAddr(id, port int) string { return fmt.Sprintf("127.0.90.%d:%d", id, port) }

const keptKafka, keptRaft, keptAdmin = 7092, 7192, 7292

// newKeptCluster waits until no other test has the addresses. It starts no node.
func newKeptCluster(t *testing.T, s site) *keptCluster {
	t.Helper()
	lock := testkit.Must(os.OpenFile(filepath.Join(os.TempDir(), "chronik-test-kept.lock"), os.O_CREATE, 0o666))
	t.Cleanup(func() { _ = lock.Close() })
	testkit.NoErr(t, syscall.Flock(int(lock.Fd()), syscall.LOCK_EX))

	l, err := net.Listen("tcp", keptAddr(1, 0))
	if err != nil {
		t.Skipf("SKIPPED, NOT PROVEN: this system has only one loopback address: %v", err)
	}
	testkit.NoErr(t, l.Close())
	return &keptCluster{site: s, t: t, nodes: map[int]*process{}}
}

func (c *keptCluster) dir(id int) string {
	return filepath.Join(string(c.site), fmt.Sprint("node-", id))
}

// start starts a node of the program exe, and does not wait.
func (c *keptCluster) start(exe string, id int, more ...string) {
	n := harness.Node{
		ID: id, Dir: c.dir(id), Kafka: keptAddr(id, keptKafka), Raft: keptAddr(id, keptRaft),
		Admin: keptAddr(id, keptAdmin),
	}
	peers := fmt.Sprintf("1@%s,2@%s,3@%s", keptAddr(1, keptRaft), keptAddr(2, keptRaft), keptAddr(3, keptRaft))
	n.Argv = slices.Concat([]string{
		exe, "start", "--node-id", fmt.Sprint(id), "--peers", peers, "--data-dir", n.Dir, "--kafka-addr", n.Kafka,
		"--raft-addr", n.Raft, "--admin-addr", n.Admin,
	}, harness.FoundingFlags(c.t, exe), settings, more)
	if exe == harness.Binary(c.t) { // release 0.4 lacks the setting
		n.Argv = append(n.Argv, keepOffsets...)
	}
	c.nodes[id] = &process{harness.Exec(c.t, n)}
}

// operator asks node 1, with this build.
func (c *keptCluster) operator() operator {
	return operator{t: c.t, exe: harness.Binary(c.t), bootstrap: keptAddr(1, keptKafka), dir: c.dir(1)}
}

// keep kills the nodes, and writes the fixture.
func (c *keptCluster) keep(name string) {
	for _, p := range c.nodes {
		p.Kill()
	}
	c.removeBallast(c.t)
	testkit.NoErr(c.t, os.MkdirAll(filepath.Dir(name), 0o755))
	testkit.NoErr(c.t, pack(string(c.site), name))
}

// awaitWhole waits until all three replicas of savedTopic have the same n records.
func (c *keptCluster) awaitWhole(n int) {
	c.t.Helper()
	c.operator().awaitHealthy()
	c.awaitEqual(savedTopic, n, []int{1, 2, 3})

	for id, p := range c.nodes {
		if log := p.Log(); strings.Contains(log, "level=ERROR") || strings.Contains(log, "quarantined") {
			c.t.Errorf("node %d has logged an error", id)
		}
	}
}

// awaitEqual waits until these nodes have the same n records in the first partition of a topic.
func (c *keptCluster) awaitEqual(topic string, n int, ids []int) {
	c.t.Helper()
	eventually(c.t, "the replicas are equal", func() error {
		digests := make([]api.Digest, len(ids))
		for i, id := range ids {
			if err := getJSON(c.nodes[id].Admin, "/v1/digest?partition=0&topic="+topic, &digests[i]); err != nil {
				return err
			}
			if digests[i].To != int64(n) || digests[i] != digests[0] {
				return fmt.Errorf("the digests are %+v", digests)
			}
		}
		return nil
	})
}

// clusterRecords are in the kept clusters. Node 3 has the first half.
const clusterRecords = 120

// TestFixtureOfClusters upgrades a cluster of each release with all nodes stopped. The nodes start one after the other.
// Node 1 was stopped, node 2 was killed, and node 3 lags. The cluster of 0.6.1 is held.
func TestFixtureOfClusters(t *testing.T) {
	for _, r := range releases {
		name := filepath.Join("testdata", "clusters", r.version+".tar.gz")
		if r.version == *write {
			t.Run("write", func(t *testing.T) { writeCluster(t, r, name) })
		}
		if *write == "" || r.version == *write {
			t.Run(r.version, func(t *testing.T) { upgradeStopped(t, r, name) })
		}
	}
}

func writeCluster(t *testing.T, r release, name string) {
	exe := harness.BinaryOf(t, r.commit)
	c := newKeptCluster(t, site(t.TempDir()))
	for id := 1; id <= 3; id++ {
		c.start(exe, id)
	}
	p := c.nodes[1]
	adm := kadm.NewClient(p.client(t))
	eventually(t, "the topic exists", func() error {
		_, err := adm.CreateTopic(t.Context(), 1, 3, map[string]*string{"retention.ms": new("-1")}, savedTopic)
		return err
	})
	p.save(t, savedTopic, 0, clusterRecords/2)
	var offsets kadm.Offsets
	offsets.AddOffset(savedTopic, 0, 42, -1)
	eventually(t, "the offset is committed", func() error { return adm.CommitAllOffsets(t.Context(), group, offsets) })

	testkit.NoErr(t, c.nodes[3].Stop())
	p.save(t, savedTopic, clusterRecords/2, clusterRecords)
	c.nodes[2].Kill()
	testkit.NoErr(t, p.Stop())
	c.keep(name)
}

func upgradeStopped(t *testing.T, from release, name string) {
	c := newKeptCluster(t, keptSite(t, name))
	o := c.operator()
	c.start(o.exe, 1)
	p := c.nodes[1]
	eventually(t, "node 1 runs alone", func() error { return getJSON(p.Admin, "/v1/replicas", new(api.Replicas)) })

	// A majority serves all data. The version waits for the node that may still have the old release.
	c.start(o.exe, 2)
	o.awaitUpgrade(func(u api.Upgrade) bool { return len(u.Nodes) == 3 && u.Nodes[1].Error == "" })
	p.checkRecords(t, savedTopic, clusterRecords, savedValue)
	p.save(t, savedTopic, clusterRecords, clusterRecords+1)
	checkOffset(t, p.client(t))
	if u := o.awaitUpgrade(nil); feature.Version(u.ClusterVersion) != max(from.clusterVersion, feature.V07) {
		t.Errorf("without node 3, the cluster version is %d", u.ClusterVersion)
	}
	const needs08 = "group alter warming --config streams.num.warmup.replicas=1"
	if from.clusterVersion < feature.V08 {
		o.refused(notFinalized, needs08)
	}

	c.start(o.exe, 3)
	c.awaitWhole(clusterRecords + 1)
	if from.clusterVersion == feature.V061 {
		o.awaitUpgrade(func(u api.Upgrade) bool { return u.CanGoBackTo == "0.10" && u.ClusterVersion == 14 })
		o.await("", "cluster upgrade finalize")
	}
	o.awaitUpgrade(isLatest)
	o.await("", needs08)
}

func checkOffset(t *testing.T, cl *kgo.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandPatience)
	defer cancel()
	offsets, err := kadm.NewClient(cl).FetchOffsets(ctx, group)
	if o, ok := offsets.Lookup(savedTopic, 0); !ok || o.At != 42 {
		t.Errorf("the group is at %v: %v", o, err)
	}
}
