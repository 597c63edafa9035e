package raftgroup

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
)

func TestThreeReplicasReplicate(t *testing.T) {
	inCluster(t, 3, nil, func(c *cluster) {
		c.create(3)
		c.leader()
		c.fill("k", 0, 20)
		if got := c.put("k3", "w"); got.res != "v" {
			t.Fatalf("result %v, want the value before", got.res)
		}
		c.converge(20)
	})
}

func TestSoleVoterLeadsAtOnce(t *testing.T) {
	inCluster(t, 1, nil, func(c *cluster) {
		start := time.Now()
		c.create(1)
		c.put("a", "1")
		if took := time.Since(start); took > 200*time.Millisecond {
			t.Fatalf("first write after %v", took)
		}
		c.nodes[1].stop(context.Background())
	})
}

// dirSyncs counts the syncs of directories.
type dirSyncs struct {
	vfs.FS
	n atomic.Int64
}

func (d *dirSyncs) OpenDir(name string) (vfs.File, error) {
	d.n.Add(1)
	return d.FS.OpenDir(name)
}

// A topic of many partitions is made, and deleted, with a few syncs: each costs milliseconds, and the
// topic after it waits.
func TestManyReplicasTakeFewSyncs(t *testing.T) {
	const many = 200
	fs := &dirSyncs{}
	inCluster(t, 1, func(c *cluster) {
		c.tune = func(o *Options) { fs.FS, o.FS = o.FS, fs }
	}, func(c *cluster) {
		nd := c.nodes[1]
		var specs []Spec
		var ids []ident.ReplicaID
		for i := range ident.RaftGroupID(many) {
			m := Member{Replica: ident.ReplicaID(100 + i), Node: 1, DirectoryID: nd.dirID}
			specs = append(specs, Spec{
				Group:   100 + i,
				Replica: m.Replica,
				Name:    fmt.Sprint("many-", i),
				Key:     fmt.Sprint("many-", i),
				Members: []Member{m},
			})
			ids = append(ids, m.Replica)
		}
		count := func(what string, do func() error) {
			before := fs.n.Load()
			must(t, do())
			if n := fs.n.Load() - before; n > 2 {
				t.Errorf("%s %d replicas: %d directories synced", what, many, n)
			}
		}
		count("create", func() error { return nd.host.Create(specs) })
		if n := len(nd.host.Replicas()); n != many {
			t.Fatalf("%d replicas", n)
		}
		count("remove", func() error { return nd.host.Remove(ids...) })
		if names, err := vfs.List(nd.fs, "/data/replicas"); err != nil || len(names)+len(nd.host.Replicas()) > 0 {
			t.Fatalf("left: %v, %v", names, err)
		}
	})
}
