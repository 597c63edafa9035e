//go:build integration

package main

import (
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/vfs"
)

// This file has the moment one-disk: any faults on one disk, beside a node that has missed the last writes. No fault is
// left out, and the usual checks excuse nothing.

const (
	oneDisk = "one-disk"
	// progressLag is how long a power cut may take the evidence of a write: 100 ms, and the time of a sync.
	progressLag = 150 * time.Millisecond
	// unsureNodes is in the result of every run, so that a sweep notices if it stays 0.
	unsureNodes = "starts of unsure nodes"
)

// runOneDisk reports whether the cluster has recovered.
func (c *corruption) runOneDisk() bool {
	w := c.w
	order := c.rng.Perm(len(w.nodes))
	if leader := w.leaderOf(watched); leader > 0 && c.rng.IntN(2) == 0 { // so the others vote
		i := slices.Index(order, leader-1)
		order[0], order[i] = order[i], order[0]
	}
	stale, victim, intact := w.nodes[order[0]], w.nodes[order[1]], w.nodes[order[2]]
	w.say("one disk fails", "stale", stale.id, "victim", victim.id, "intact", intact.id)
	w.racks.excuse()

	stale.hold()
	stale.kill(100)
	older := victim.disk.durable()
	c.passUpTo(3 * time.Second)

	intact.hold()
	intact.kill([]int{0, 50, 100}[c.rng.IntN(3)])
	victim.hold()
	switch way := c.rng.IntN(5); way {
	case 0:
		victim.stop()
	case 1, 2:
		victim.kill(100)
	default:
		w.pass(progressLag)
		victim.kill(50 * (way - 3))
	}
	w.pass(step) // the last answers arrive
	c.spoilOneDisk(victim.disk, older)

	victim.release()
	stale.release()
	for range 1 + c.rng.IntN(2) {
		w.pass(2 * time.Second)
		c.passUpTo(time.Second)
		if c.rng.IntN(3) == 0 {
			victim.kill([]int{0, 50, 100}[c.rng.IntN(3)])
			victim.start()
		}
	}
	w.racks.excuse()
	intact.release()
	return w.await("nothing waits beside an intact copy", healsWithin, c.takeWrites(0, watched))
}

// spoilOneDisk gives a disk one to three faults. Most hit the Raft log.
func (c *corruption) spoilOneDisk(d *disk, older *vfs.MemFS) {
	faults := 1 + c.rng.IntN(3)
	for i := range faults {
		byKind := map[string][]string{}
		walk(d.files(), "data", func(name string) { byKind[kindOfFile(name)] = append(byKind[kindOfFile(name)], name) })
		names := byKind[slices.Sorted(maps.Keys(byKind))[c.rng.IntN(len(byKind))]]
		if logs := logFiles(d.files()); len(logs) > 0 && i == 0 && c.rng.IntN(4) > 0 {
			names = logs[len(logs)-1-c.rng.IntN(2)*c.rng.IntN(len(logs)):][:1]
		}

		name := names[c.rng.IntN(len(names))]
		was := contents(older, name)
		if strings.HasPrefix(name, path.Join(logDir, "progress")) && faults > 2 {
			was = nil // without its twin and with a shorter log, that is an older copy of the whole log
		}
		c.spoilFile(d, name, was)
		c.w.count("faults in "+kindOfFile(name), 1)
	}
	d.flip()
	d.age()
}

// spoilFile removes a file, cuts it off, puts back its older contents, or spoils a range of any size.
func (c *corruption) spoilFile(d *disk, name string, older []byte) {
	mem := d.files()
	data := contents(mem, name)
	end := len(data)
	if stripes := stripesOf(name, data); len(stripes) > 0 {
		last := stripes[len(stripes)-1]
		end = min(end, last.at+last.size)
	}
	size := min(end, 512<<c.rng.IntN(9))
	at := []int{end - size, c.rng.IntN(end - size + 1)}[c.rng.IntN(2)] &^ 511

	var err error
	kinds := []string{"removed", "cut off", "older", "zeroed", "zeroed", "garbled", "misdirected", "unreadable"}
	kind := kinds[c.rng.IntN(len(kinds))]
	switch bad := (badExtent{extent{name, at, min(size, end-at)}, kind, make([]byte, min(size, end-at))}); {
	case kind == "removed" || end == 0:
		err = errors.Join(mem.Remove(name), vfs.SyncDir(mem, path.Dir(name)))
	case kind == "older" && older != nil:
		err = vfs.WriteFileSync(mem, name, older)
	case kind == "older" || kind == "cut off":
		err = vfs.WriteFileSync(mem, name, data[:at])
	case kind == "unreadable":
		for b := at &^ (vfs.BlockBytes - 1); b < at+min(bad.size, 8*vfs.BlockBytes); b += vfs.BlockBytes {
			n := min(vfs.BlockBytes, len(data)-b)
			d.spoil(badExtent{extent{name, b, n}, kind, make([]byte, n)})
		}
	default:
		for i := 0; kind == "garbled" && i < bad.size; i++ {
			bad.data[i] = byte(c.rng.Uint32())
		}
		if kind == "misdirected" {
			copy(bad.data, data[c.rng.IntN(end)&^511:])
		}
		d.spoil(bad)
	}
	c.w.say("spoiled a file", "node", d.node, "file", name, "kind", kind, "at", at, "of", end)
	if err != nil {
		c.w.fail("a fault has its effect", "%v", err)
	}
}
