//go:build integration

package integration

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

// cost has bytes of disks and of the object store, and syncs of files and directories.
type cost struct{ read, written, syncs int64 }

func (c cost) plus(d cost) cost {
	return cost{c.read + d.read, c.written + d.written, c.syncs + d.syncs}
}

func (c cost) minus(d cost) cost {
	return cost{c.read - d.read, c.written - d.written, c.syncs - d.syncs}
}

// costParts has the cost for each node and kind of file. A failure prints it.
type costParts map[string]cost

const storePart = "object store"

func (p costParts) String() (text string) {
	for _, name := range slices.Sorted(maps.Keys(p)) {
		text += fmt.Sprintf("\n\t%s: %+v", name, p[name])
	}
	return text
}

// measured is the cost of an operation on all nodes.
type measured struct {
	operation string
	cost
	parts costParts
	// uploads says that a node has written to the object store.
	uploads bool
}

// costMeter counts what the nodes of a cluster do.
type costMeter struct {
	mu    sync.Mutex
	nodes map[int]*meteredNode
	parts costParts
}

// meteredNode is one process of a node.
type meteredNode struct {
	store   *bucket.Counter
	counted cost // the part of store that the meter has
}

// start is an inproc.StartFunc.
func (m *costMeter) start(n inproc.Node) (inproc.Process, error) {
	id, node := int(n.Config.Node.ID), &meteredNode{}
	if n.Store != nil {
		node.store = bucket.Counted(n.Store)
		n.Store = node.store
	}
	n.FS = testkit.Watch(n.FS, func(op testkit.Op) error {
		m.count(id, node, op)
		return nil
	})

	m.mu.Lock()
	m.countStores()
	m.nodes[id] = node
	m.mu.Unlock()
	return testnode.Start(n)
}

// forget ignores a killed process, which goes on for a while on a disk that nobody uses.
func (m *costMeter) forget(id int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.nodes, id)
}

func (m *costMeter) count(id int, node *meteredNode, op testkit.Op) {
	// A node measures its disk with this file, several times a second.
	if path.Base(op.Path) == "probe.tmp" {
		return
	}

	var c cost
	switch op.Kind {
	case testkit.OpRead, testkit.OpReadAt:
		c.read = op.Size
	case testkit.OpWrite, testkit.OpWriteAt:
		c.written = op.Size
	case testkit.OpSync, testkit.OpSyncData:
		if !strings.HasPrefix(path.Base(op.Path), "progress") { // those only follow syncs of the log, which count
			c.syncs = 1
		}
	default:
		return
	}

	kind := path.Ext(op.Path)
	if strings.Contains(op.Path, "/raftlog") {
		kind = "Raft log"
	} else if kind != ".seg" && kind != ".idx" {
		kind = "other"
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.nodes[id] == node {
		m.add(id, kind, c)
	}
}

func (m *costMeter) add(id int, kind string, c cost) {
	if c != (cost{}) {
		name := fmt.Sprint("node ", id, ", ", kind)
		m.parts[name] = m.parts[name].plus(c)
	}
}

func (m *costMeter) countStores() {
	for id, node := range m.nodes {
		total := node.store.Total()
		now := cost{read: total.ReadBytes, written: total.WrittenBytes}
		m.add(id, storePart, now.minus(node.counted))
		node.counted = now
	}
}

// take returns the cost since its last call.
func (m *costMeter) take(operation string) measured {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.countStores()

	result := measured{operation: operation, parts: m.parts}
	for name, part := range m.parts {
		result.cost = result.plus(part)
		result.uploads = result.uploads || (strings.HasSuffix(name, storePart) && part.written > 0)
	}
	m.parts = costParts{}
	return result
}
