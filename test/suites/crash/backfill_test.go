//go:build integration

package crash

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
	"chronik/test/lib/check/offline"
	"chronik/test/lib/harness/testnode"
)

// backfill starts node i on its empty disk, and waits until its replicas are complete. It returns a power cut of the
// receiver and its sources, at which only the first segments are missing.
func (c *cluster) backfill(i int, l *load) (midway moment) {
	c.t.Helper()
	first := segment.FileName(0)
	hold := func(name string) error {
		if strings.HasSuffix(name, checkpoint.BackfillDir("/")+"/"+first+checkpoint.PartSuffix) {
			return errors.New("the test holds the segment back")
		}
		return nil
	}
	c.disks[i].refuse.Store(&hold)

	c.start(i)
	c.eventually("the node has replaced its replicas", func() error { return c.installed(i) })
	c.eventually("only first segments are missing", func() error {
		if names := slices.Compact(c.missingFiles(i)); !slices.Equal(names, []string{first}) {
			return fmt.Errorf("missing are %v", names)
		}
		return nil
	})

	midway = moment{what: "during a backfill", percent: 50, acks: l.sofar()}
	midway.left = c.power.cut(c.disks, midway.percent)

	c.disks[i].refuse.Store(nil)
	c.eventually("the backfill is complete", func() error { return c.backfillsEnded(i) })
	return midway
}

// hosted returns the replicas of the topic on node i.
func (c *cluster) hosted(i int) []*raftgroup.Replica {
	host, _ := testnode.Broker(c.Cluster, i+1).RaftGroups()
	return slices.DeleteFunc(slices.Clone(host.Replicas()), func(r *raftgroup.Replica) bool {
		return r.Spec().Topic != topic
	})
}

// missingFiles returns the missing segments of all replicas on node i.
func (c *cluster) missingFiles(i int) (names []string) {
	for _, r := range c.hosted(i) {
		names = append(names, r.StateMachine().(raftgroup.Backfilled).MissingFiles()...)
	}
	return names
}

// backfillsEnded returns an error while a replica on node i has parts, or a list of missing files.
func (c *cluster) backfillsEnded(i int) error {
	mem := c.disks[i].mem
	for _, r := range c.hosted(i) {
		generations, err := checkpoint.Generations(mem, r.Dir())
		if err != nil {
			return err
		}
		names := []string{checkpoint.BackfillDir(r.Dir())}
		for _, g := range generations {
			names = append(names, g.Dir+"/"+checkpoint.MissingName)
		}
		for _, name := range names {
			if _, err := mem.Stat(name); err == nil {
				return fmt.Errorf("%s exists", name)
			}
		}
	}
	return nil
}

// allHold returns an error unless each of these records is durable on each disk.
func (c *cluster) allHold(acks []acked) error {
	for i, mem := range c.power.cut(c.disks, 0) {
		h := read(ident.NodeID(i+1), mem, nil)
		for _, a := range acks {
			if h.Records[offline.Position{Partition: a.partition, Offset: a.offset}] != a.value {
				lacks := fmt.Errorf("node %d lacks offset %d of partition %d", i+1, a.offset, a.partition)
				return errors.Join(lacks, errors.Join(h.Lost...))
			}
		}
	}
	return nil
}
