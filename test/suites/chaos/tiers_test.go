//go:build long

package chaos

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/test/lib/check"
	"chronik/test/lib/harness"
)

const (
	tieredTopic = "tiered"
	cloneTopic  = "clone"
)

// tiered is the load of a tiered topic in a storm, and the clone that is made of it on the way.
type tiered struct {
	*load
	e *env
	// store is nil in namespaces, which cannot reach it. Their nodes use a directory without faults.
	store *harness.Store
	// least has the ends that the partitions of the clone must reach; nil: there is no clone yet.
	least []int64
}

// storeSettings makes an object store and returns the settings of the nodes.
func (ti *tiered) storeSettings(namespaces bool) []string {
	url := "file://" + filepath.Join(ti.e.t.TempDir(), "store")
	if !namespaces {
		ti.store = harness.NewStore(ti.e.t)
		url = ti.store.URL
	}
	return []string{"object_store.url=" + url, "object_store.upload_interval=20s"}
}

// start starts the load. Each partition fills a segment in about two seconds.
func (ti *tiered) start() {
	ti.load = startLoad(ti.e.t, ti.e.c, loadOptions{
		topic: tieredTopic, partitions: 2, size: 500, rate: 20 * time.Millisecond,
		settings: []string{"remote.storage.enable=true", "segment.bytes=50000", "local.retention.bytes=1"},
	})
}

// disturb gives the store a fault in every second call. The returned function ends it.
func (ti *tiered) disturb() (what string, mend func()) {
	if ti.store == nil {
		return "", func() {}
	}
	switch ti.e.rng.IntN(6) {
	case 0:
		ti.store.Slow(300 * time.Millisecond)
		what = ", the store is slow"
	case 1:
		ti.store.Down(true)
		what = ", the store is down"
	case 2:
		ti.store.ReadOnly(true)
		what = ", the store is read-only"
	}
	return what, ti.store.Mend
}

// clone clones the topic, if that has not happened yet. It does not wait for the copying, so the next nemesis meets it.
func (ti *tiered) clone() {
	if ti.least != nil {
		return
	}
	ti.mu.Lock()
	for p := range ti.parts {
		ti.least = append(ti.least, int64(len(ti.parts[p].acked)))
	}
	ti.mu.Unlock()
	ti.c.Eventually(30*time.Second, "the topic is cloned", func() error {
		_, err := ti.c.CLI("topic", "clone", tieredTopic, cloneTopic)
		if err != nil { // a leadership may still move, and the answer may be lost
			if _, missing := ti.c.CLI("topic", "describe", cloneTopic); missing != nil {
				return err
			}
		}
		return nil
	})
}

// judge checks that the topic has remote segments, and that the clone equals its beginning. The load checks the topic
// itself, from offset 0.
func (ti *tiered) judge() []check.Violation {
	ti.t.Helper()
	ti.clone()
	adm := kadm.NewClient(ti.cl)
	var ends kadm.ListedOffsets
	ti.c.Eventually(30*time.Second, "segments are remote", func() error {
		local, err := adm.ListLocalLogStartOffsets(ti.t.Context(), tieredTopic)
		if err = errors.Join(err, local.Error()); err != nil || local[tieredTopic][0].Offset == 0 {
			return errors.Join(fmt.Errorf("the local records begin at %v", local), err)
		}
		ends, err = adm.ListEndOffsets(ti.t.Context(), cloneTopic)
		return errors.Join(err, ends.Error())
	})
	clone := &load{t: ti.t, c: ti.c, o: ti.o}
	clone.o.topic = cloneTopic
	for p, least := range ti.least {
		end := ends[cloneTopic][int32(p)].Offset
		h := check.Partition{Name: clone.name(p), Sent: ti.parts[p].sent, Idempotent: true}
		h.Reads = clone.readBack(p, end)
		for n := range max(least, end) {
			h.Acks = append(h.Acks, check.Ack{Offset: n, Number: int(n)})
		}
		clone.violate(h.Check()...)
	}
	return clone.found
}

// drill restores the cluster from the object store, runs its first node beside the original, and deletes a topic
// there. The load would notice if that reached the original.
func (ti *tiered) drill(e *env) string {
	ti.store.Mend()
	dir := filepath.Join(e.t.TempDir(), "drill")
	var cluster kadm.Metadata
	e.c.Eventually(time.Minute, "the backup is restored", func() (err error) {
		if cluster, err = kadm.NewClient(e.l.cl).BrokerMetadata(e.t.Context()); err != nil {
			return err
		}
		if _, err = e.c.CLI("snapshot", "create", "--upload"); err != nil {
			return err
		}
		_, err = e.c.CLI("backup", "restore", "--from", ti.store.URL, "--cluster", cluster.Cluster, "--node-id", "1",
			"--data-dir", dir, "--accept-loss")
		return err
	})
	node := harness.Run(e.t, harness.NewNode(e.t, e.c.Exe, dir, "--node-id", "1", "--set", ti.store.Setting()))
	defer node.Kill()
	cl := e.c.Client(kgo.SeedBrokers(node.Kafka))
	defer cl.Close()
	e.c.Eventually(30*time.Second, "the restored node deletes a topic", func() error {
		ctx, cancel := context.WithTimeout(e.t.Context(), 20*time.Second)
		defer cancel()
		adm := kadm.NewClient(cl)
		named, err := adm.BrokerMetadata(ctx)
		if err != nil {
			return err
		}
		if len(named.Brokers) > 1 {
			e.t.Fatalf("the restored node names the brokers %+v", named.Brokers)
		}
		done, err := adm.DeleteTopic(ctx, e.l.o.topic)
		return errors.Join(err, done.Err)
	})
	return "its node deleted the topic " + e.l.o.topic
}
