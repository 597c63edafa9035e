//go:build integration

package main

import (
	"slices"
	"strings"

	"chronik/internal/base/vfs"
)

// logDisk is raftlog.dir of a node with two disks.
const logDisk = "/log"

// addLogDisk gives the raftlog of a new node a disk of its own. Both disks lose their power together.
func (n *node) addLogDisk() {
	n.cfg.Raftlog.Dir = logDisk
	if err := vfs.MkdirAllSync(n.disk.files(), logDisk); err != nil {
		panic(err)
	}
}

// sparedOps are the operations that go on while a disk hangs. A frozen file system can be read. Above a stalled device,
// the page cache takes all but syncs.
var sparedOps = [][]int{nil, {opRead}, {opRead, opWrite, opName}}

// injectDegradation has the faults with which a node still runs.
func (f *fault) injectDegradation(n *node) {
	w := f.w
	toAll := func(set func(other int, on bool)) {
		f.during(func(on bool) {
			for _, other := range w.others(n.id) {
				set(other, on)
			}
		})
	}
	switch f.kind {
	case "hung-data", "hung-log":
		f.chooseDisk(n, sparedOps[f.n%len(sparedOps)])
		f.during(n.disk.setHung)
	case "slow-data", "slow-log":
		f.chooseDisk(n, nil)
		f.slowDown(50+f.n%100, n)
	case "all-slow":
		f.slowDown(150, w.nodes...)
	case "narrow-in":
		toAll(func(other int, on bool) { w.net.setNarrow(way{other, n.id}, on) })
	case "narrow-out":
		toAll(func(other int, on bool) { w.net.setNarrow(way{n.id, other}, on) })
	case "loss":
		toAll(func(other int, on bool) {
			w.net.setLossy([]way{{other, n.id}, {n.id, other}}[f.n%2], on)
		})
	case "throttle":
		f.during(n.cpu.throttled.Store)
	case "no-clients":
		f.during(func(on bool) {
			w.net.setHole(0, n.id, on)
			w.net.setHole(n.id, 0, on)
		})
	case "none":
	default:
		f.injectMove(n)
	}
}

// during switches something on for the time of the fault.
func (f *fault) during(set func(on bool)) {
	set(true)
	f.last()
	set(false)
}

// chooseDisk limits the node's faults to the disk that the kind names, and spares some operations there, too.
func (f *fault) chooseDisk(n *node, spared []int) {
	ofLog := strings.HasSuffix(f.kind, "-log")
	n.disk.setSpares(func(op int, name string) bool {
		return strings.HasPrefix(name, logDisk) != ofLog || slices.Contains(spared, op)
	})
}

// slowDown lets a sync take so many milliseconds on average.
func (f *fault) slowDown(ms int, nodes ...*node) {
	for _, n := range nodes {
		n.disk.setSlow(ms)
	}
	f.last()
	for _, n := range nodes {
		n.disk.setSlow(0)
	}
}
