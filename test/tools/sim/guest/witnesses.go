//go:build integration

package main

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/partition"
	"chronik/internal/storage/segment"
)

const (
	twoReplicasEvery  = 3 // seeds
	witnessLeadsEvery = 2 // seeds with two replicas and random faults
	// These counters are in the result of every run, so that a sweep notices if they stay 0.
	witnessDrops     = "segments that witnesses dropped"
	witnessOmissions = "segments that witnesses omitted"
	witnessesLeading = "witnesses seen leading"
	witnessSnapshots = "snapshots that witnesses sent"
	witnessesFilled  = "witnesses that became replicas"
)

// setFactor takes the value of the flag -replicas.
func (o *options) setFactor(text string) error {
	if o.factor = map[string]int{"2": 2, "3": 3}[text]; o.factor == 0 {
		return errors.New("it is 2 or 3")
	}
	return nil
}

func (w *world) chooseFactor() int {
	switch {
	case w.opt.factor > 0:
		return w.opt.factor
	case w.rand("replicas").IntN(twoReplicasEvery) == 0:
		return 2
	}
	return groupSize
}

type partitionID struct {
	topic     string
	partition int32
}

// witnesses checks the rules of decision 66.
type witnesses struct {
	w *world

	mu sync.Mutex
	// roles says of each replica that the newest Image has had whether it was a witness at last. image is that Image.
	roles map[ident.ReplicaID]bool
	image *metadata.Image
	// seen has the nodes of the witnesses since takeSeen.
	seen map[partitionID]nodeSet
	// missed has the missing segments that step has judged, and removed those whose files a witness has removed.
	missed, removed map[replicaFile]bool
}

type replicaFile struct {
	replica ident.ReplicaID
	name    string
}

func newWitnesses(w *world) *witnesses {
	return &witnesses{
		w: w, roles: map[ident.ReplicaID]bool{}, seen: map[partitionID]nodeSet{},
		missed: map[replicaFile]bool{}, removed: map[replicaFile]bool{},
	}
}

// learn takes the roles from the newest Image, and returns that, or nil.
func (s *witnesses) learn() *metadata.Image {
	img := s.w.backfills.newestImage()
	s.mu.Lock()
	defer s.mu.Unlock()
	if img == s.image {
		return img
	}

	s.image = img
	for p := range img.RaftGroups() {
		for _, r := range p.Replicas {
			if s.roles[r.ID] && !r.Witness {
				s.w.count(witnessesFilled, 1)
			}
			if s.roles[r.ID] = r.Witness; r.Witness {
				s.seen[partitionID{p.Topic, p.Partition}] |= 1 << (r.Node - 1)
			}
		}
	}
	return img
}

// is reports whether a replica is a witness, also while it becomes a complete replica.
func (s *witnesses) is(id ident.ReplicaID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.roles[id]
}

// takeSeen returns the nodes that have had the witness of each partition since its last call.
func (s *witnesses) takeSeen() map[partitionID]nodeSet {
	s.learn()
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := s.seen
	s.seen, s.image = map[partitionID]nodeSet{}, nil // the next call of learn adds the present ones
	return seen
}

// lacksCopy reports whether some nodes are fewer than the replicas of a partition. That of its witness does not count.
func (w *world) lacksCopy(topic string, p int32, on nodeSet) bool {
	if part := w.witnesses.learn().TopicPartition(topic, p); part != nil && part.WitnessNode() != 0 {
		on &^= 1 << (part.WitnessNode() - 1)
	}
	return on.len() < w.factor
}

// misses reports whether a record is in a missing segment of the running node. A witness may still have that file.
func (n *node) misses(id recordID) bool {
	r := n.replicaOf(id.topic, id.partition)
	if r == nil || stateOf(r) == nil {
		return false
	}
	missing, _ := stateOf(r).Missing()
	return slices.ContainsFunc(missing, func(i segment.Info) bool {
		return i.BaseOffset <= id.offset && id.offset < i.NextOffset
	})
}

// dropsSoon reports whether a record is missing on the node's witness, whatever its disk still has.
func (n *node) dropsSoon(id recordID) bool {
	return n.misses(id) && n.w.witnesses.is(n.replicaOf(id.topic, id.partition).ID())
}

// durableWithoutDropped is durable without the files that a witness has removed. It does not sync their removal.
func (d *disk) durableWithoutDropped() *vfs.MemFS {
	mem, live := d.durable(), d.files()
	walk(mem, "data/replicas", func(name string) {
		if path.Base(name) != checkpoint.MissingName {
			return
		}
		listed, _ := checkpoint.ReadMissing(mem, path.Dir(name)) // the reader of the disk reports a corrupt list
		for _, f := range listed {
			file := path.Join(path.Dir(name), f.Name)
			if _, err := live.Stat(file); err != nil {
				_ = mem.Remove(file) // most are absent already
			}
		}
	})
	return mem
}

// step checks the witnesses of all running nodes.
func (s *witnesses) step() {
	img := s.learn()
	if img == nil || !img.HasWitnesses() {
		return
	}
	for _, n := range s.w.nodes {
		for _, r := range n.replicas() {
			if !s.is(r.ID()) || stateOf(r) == nil {
				continue
			}
			if r.IsLeader() {
				s.w.count(witnessesLeading, 1)
			}
			if r.IsIncomplete() && r.ServeReaders() {
				s.w.fail("a witness serves no consumers as a follower", "node %d: %s", n.id, r.Spec().Name)
			}
			missing, _ := stateOf(r).Missing()
			for _, i := range missing {
				s.checkMissing(n, r, img.Partition(r.Group()), i)
			}
		}
	}
}

// checkMissing checks that a witness misses only what each replica that is not lost has behind its checkpoint (rules V14
// and V17).
func (s *witnesses) checkMissing(n *node, r *raftgroup.Replica, p *metadata.Partition, i segment.Info) {
	file := replicaFile{r.ID(), i.Name()}
	s.mu.Lock()
	isJudged, isRemoved := s.missed[file], s.removed[file]
	s.missed[file] = true
	s.mu.Unlock()
	if isJudged || p == nil {
		return
	}

	if !isRemoved && n.fileOf(r.Spec(), i) == "" {
		s.w.count(witnessOmissions, 1)
	}
	for _, other := range p.Replicas {
		o := s.w.nodes[other.Node-1]
		if !other.Voter() || other.Witness || other.Lost || o.disk.hasLostBytes() {
			continue
		}
		if reaches, _ := checkpointed(o.disk.files(), r.Spec(), i); !reaches {
			s.w.fail("a witness misses only what the replicas have stored", "node %d misses %s of %s, and node %d has "+
				"no checkpoint behind it", n.id, i.Name(), r.Spec().Name, o.id)
		}
	}
}

// removes checks a file that a node is about to remove. If a witness drops it, two other disks have it, or have had it
// until their loss (rule V15).
func (s *witnesses) removes(n *node, of *run, name string) {
	host, _ := of.groups()
	if host == nil || path.Ext(name) != ".seg" || strings.Contains(name, ".staging/") {
		return
	}
	for _, r := range host.Replicas() {
		if !strings.HasPrefix(name, r.Dir()+"/") || stateOf(r) == nil {
			continue
		}
		missing, _ := stateOf(r).Missing()
		k := slices.IndexFunc(missing, func(i segment.Info) bool { return i.Name() == path.Base(name) })
		if k >= 0 && r.Status().Flaws.Any(replicastate.Witness) {
			s.checkRemoval(n, r, missing[k])
		}
	}
}

func (s *witnesses) checkRemoval(n *node, r *raftgroup.Replica, i segment.Info) {
	s.w.count(witnessDrops, 1)
	s.mu.Lock()
	s.removed[replicaFile{r.ID(), i.Name()}] = true
	s.mu.Unlock()

	has := func(mem *vfs.MemFS) bool {
		_, keeps := checkpointed(mem, r.Spec(), i)
		return keeps
	}
	holders := s.w.nodesThat(func(o *node) bool {
		return o != n && (o.disk.mayForget() || has(o.disk.files()) ||
			slices.ContainsFunc(o.disk.replaced(), func(d *replacedDisk) bool { return d.wasHarmed || has(d.mem) }))
	})

	least := groupSize/2 + 1
	if s.w.check != nil {
		least = int(s.w.check.quorum.Load())
	}
	if holders.len() < least {
		s.w.fail("a witness leaves each record on two disks", "node %d removes %s of %s, which the nodes %v have", n.id,
			i.Name(), r.Spec().Name, holders)
	}
}

// hasLostBytes reports whether the node has ever lost a disk, or durable bytes of this one.
func (d *disk) hasLostBytes() bool { return d.mayForget() || len(d.replaced()) > 0 }

// checkpointed reports whether a checkpoint of a group on a disk reaches behind a segment, and whether it also keeps its
// records. It keeps those that retention, compaction or tiering have taken from that file.
func checkpointed(mem *vfs.MemFS, spec raftgroup.Spec, i segment.Info) (reaches, keeps bool) {
	walk(mem, "data/replicas", func(name string) {
		if ok, _ := path.Match("data/replicas/"+spec.Key+".*/g*[0-9]/"+checkpoint.FileName, name); !ok {
			return
		}
		_, blob, err := checkpoint.Read(mem, path.Dir(name))
		if err != nil {
			return
		}
		state, err := partition.ReadState(blob)
		if err != nil || state.NextOffset < i.NextOffset {
			return
		}

		isNamed := slices.ContainsFunc(state.Segments, func(o segment.Info) bool {
			return !o.IsRemote() && o.Name() == i.Name()
		})
		st, err := mem.Stat(path.Join(path.Dir(name), i.Name()))
		reaches, keeps = true, keeps || !isNamed || (err == nil && st.Size() >= i.Size)
	})
	return reaches, keeps
}

// lead makes a witness of the repaired cluster the leader: a follower misses records, and returns when the leader dies.
// The partition must take records while that one is down, so the witness has all that the follower lacks (rule V16).
func (s *witnesses) lead() {
	w := s.w
	p := s.learn().TopicPartition(topic, watched)
	if p.WitnessNode() == 0 || !w.has("witness-leads", witnessLeadsEvery) {
		return
	}
	leader, follower := w.nodes[p.ReplicaNodes()[0]-1], w.nodes[p.ReplicaNodes()[1]-1]
	if w.leaderOf(watched) == follower.id {
		leader, follower = follower, leader
	}
	behind := follower.replicaOf(topic, watched)
	installed := behind.Status().SnapshotsInstalled

	f := newFault(w, w.rand("lag before a witness leads"), []string{"isolate"})
	f.node, f.span = follower.id, time.Hour
	end := f.begin()
	w.pass(snapshotLag + time.Duration(f.n%3000)*time.Millisecond)
	w.racks.excuse()
	leader.hold()
	leader.kill(f.percent)
	w.pass(step) // its last answers arrive
	end()

	before := w.load.ackedEnds()[watched]
	w.await("a witness brings a replica up to date", leavesWithin+servedWithin, func() error {
		// Without the leader, an acknowledgement needs the follower. It leads only on a healthy node (rule V6).
		if w.load.ackedEnds()[watched] == before || (w.leaderOf(watched) != follower.id && !follower.isDemoted()) {
			return fmt.Errorf("%s is led by node %d, and node %d has %+v", p.Name(), w.leaderOf(watched), follower.id,
				behind.Status())
		}
		return nil
	})
	w.count(witnessSnapshots, int64(behind.Status().SnapshotsInstalled-installed))

	leader.release()
	w.load.mark()
	w.await("the leader is back", convergence, w.well)
}

// end waits until the witnesses have no file of a sealed segment.
func (s *witnesses) end() {
	s.w.await("witnesses keep no old segment", pinsEnd, func() error {
		for _, n := range s.w.nodes {
			for _, r := range n.replicas() {
				if !s.is(r.ID()) || stateOf(r) == nil {
					continue
				}
				all := stateOf(r).Segments()
				for _, i := range all[:max(0, len(all)-1)] {
					if name := n.fileOf(r.Spec(), i); strings.HasPrefix(name, r.Dir()+"/") {
						return fmt.Errorf("node %d has %s", n.id, name)
					}
				}
			}
		}
		return nil
	})
}
