//go:build integration

package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/raft/raftgroup"
)

const (
	staysFullEvery   = 5 // seeds with random faults
	fullWitnessEvery = 2 // those of them with two replicas
	// These counters are in the result of every run, so that a sweep notices if they stay 0.
	fullDisksFreed       = "full disks that a deletion freed"
	fullWitnessesDropped = "full witnesses that dropped their records"

	// leastFree is the room that a disk has at least when it becomes full.
	leastFree = logFileBytes / 4
	// freesWithin is the time for each step that must go on beside full disks.
	freesWithin = 30 * time.Second
	// excusedWithin is the time at the beginning of such a step in which a lack of room counts as its excuse.
	excusedWithin = 6 * time.Second
)

// staysFull fills one disk or two in a run with random faults. Unlike these, it outlasts the last step. Whatever would
// free the disks must then go on (rule 31). It is nil in other runs.
type staysFull struct {
	w     *world
	nodes []*node
	// hitsWitness: the disk is that of the watched partition's witness. witnessKept: it had sealed segments then.
	hitsWitness, witnessKept bool
}

func newStaysFull(w *world) *staysFull {
	s := &staysFull{w: w, hitsWitness: w.factor < groupSize && w.has("full-witness", fullWitnessEvery)}
	if w.backfill != nil || w.corruption != nil || (!s.hitsWitness && !w.has("stays-full", staysFullEvery)) {
		return nil
	}
	return s
}

func (s *staysFull) faults() (plan []*fault) {
	if s == nil {
		return nil
	}
	rng := s.w.rand("disks that stay full")
	if s.hitsWitness {
		f := newFault(s.w, rng, []string{"witness-stays-full"})
		f.step = min(f.step, s.w.opt.steps/3) // it needs a few seconds
		f.script = func() { s.fillWitness(f) }
		return []*fault{f}
	}

	most := []int{diskReserve / 2, followsFrom}[rng.IntN(2)] // below the first, a node takes no entries
	for range []int{1, 2, 2}[rng.IntN(3)] {
		f := newFault(s.w, rng, []string{"stays-full"})
		if len(plan) > 0 && rng.IntN(2) == 0 {
			f.step = plan[0].step // so the majority has no warning
		}
		f.script = func() { s.fill(s.w.nodes[f.node-1], f, most) }
		plan = append(plan, f)
	}
	return plan
}

// fill leaves a disk less than most bytes.
func (s *staysFull) fill(n *node, f *fault, most int) {
	if f.ctx.Err() != nil || slices.Contains(s.nodes, n) {
		return
	}
	s.w.check.filled.Or(1 << n.id)
	n.disk.fill(int64(leastFree + f.n%(most-leastFree)))
	s.nodes = append(s.nodes, n)
}

// fillWitness fills the disk of a witness that keeps all records, because a replica is away.
func (s *staysFull) fillWitness(f *fault) {
	p := s.w.witnesses.learn().TopicPartition(topic, watched)
	if p.WitnessNode() == 0 {
		s.w.count("fault without effect "+f.kind, 1)
		return
	}
	away, witness := s.w.nodes[p.ReplicaNodes()[f.n%2]-1], s.w.nodes[p.WitnessNode()-1]
	away.hold()
	defer away.release()
	away.kill(f.percent)

	for witness.sealedFiles(watched) == 0 {
		if !f.rest() {
			return
		}
	}
	f.span = time.Second / 2
	f.last()

	// With further records, the witness would fall behind, and a snapshot would take its files.
	s.w.load.paused.Store(f.ctx.Err() == nil)
	f.last()
	s.fill(witness, f, diskReserve/2)
	s.witnessKept = witness.sealedFiles(watched) > 0
	s.writeOne(f.ctx) // the witness cannot apply it
}

// writeOne writes a record to the watched partition before its leader has heard of a full disk, or not at all.
func (s *staysFull) writeOne(ctx context.Context) {
	const value = "last/before the full disk"
	cl := s.w.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.DisableIdempotentWrite(),
		kgo.RecordRetries(1))
	defer cl.Close()
	time.Sleep(10 * time.Millisecond) // the full node reads its free space again
	r, err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: watched, Value: []byte(value)}).First()
	if err == nil {
		s.w.load.ack("last", recordPosition{watched, r.Offset}, value)
	}
}

// free runs when all other faults have ended. It is the operator who follows the runbook, and enlarges the disks only
// afterwards.
func (s *staysFull) free() {
	if s == nil {
		return
	}
	defer s.w.load.paused.Store(false)
	if len(s.nodes) == 0 {
		return
	}
	s.w.pass(5 * time.Second) // the other nodes start, and elect leaders
	s.dropAsWitness(watched)
	if s.w.undone == nil { // a cluster that is put back deletes nothing before its operator confirms that
		for p := range int32(partitions) {
			s.deleteAll(p)
		}
	}
	for _, n := range s.nodes {
		n.disk.fill(0)
		n.start()
	}
}

// dropAsWitness waits until a witness on a full disk has dropped what both replicas have.
func (s *staysFull) dropAsWitness(p int32) {
	for _, n := range s.nodes {
		s.expect("a full witness drops its records", p, func() error {
			r := n.replicaOf(topic, p)
			if r == nil || !s.w.witnesses.is(r.ID()) || len(s.nodes) > 1 || s.w.placed(n.source().Cluster()) != nil {
				return nil
			}
			if left := n.sealedFiles(p); left > 0 {
				return fmt.Errorf("node %d has %d sealed files: %+v", n.id, left, r.Status())
			}
			if s.witnessKept {
				s.w.count(fullWitnessesDropped, 1)
			}
			return nil
		})
	}
}

// deleteAll deletes the records of a partition, and waits until the full nodes have removed their sealed segments.
func (s *staysFull) deleteAll(p int32) {
	w, end := s.w, s.w.load.ackedEnds()[p]
	had := s.w.nodesThat(func(n *node) bool { return slices.Contains(s.nodes, n) && n.sealedBefore(p, end) > 0 })
	s.expect("a deletion frees full disks", p, func() error {
		w.beside(func() { w.load.deleteRecords(context.Background(), p, func(int64) int64 { return end }) })
		leader := w.leaderOf(p)
		if leader == 0 || stateOf(w.nodes[leader-1].replicaOf(topic, p)) == nil {
			return fmt.Errorf("no leader serves: %+v", w.statuses()[fmt.Sprint(topic, "-", p)])
		}
		r := w.nodes[leader-1].replicaOf(topic, p)
		if start, _ := stateOf(r).Offsets(); start < end {
			return fmt.Errorf("the log begins at %d, not at %d: %+v", start, end, r.Status())
		}
		for _, n := range s.nodes {
			if left := n.sealedBefore(p, end); left > 0 {
				return fmt.Errorf("node %d has %d sealed files: %+v", n.id, left, n.replicaOf(topic, p).Status())
			}
		}
		w.count(fullDisksFreed, int64(had.len()))
		return nil
	})
}

// expect waits for a step, unless the manual names a reason why it needs more space first.
func (s *staysFull) expect(check string, p int32, done func() error) {
	w, began, why := s.w, time.Now(), ""
	var err error
	ended := w.happens(freesWithin, func() error {
		// Later, the other groups have used up the room in any case.
		if time.Since(began) < excusedWithin {
			why = cmp.Or(why, s.excuse())
		}
		err = done()
		return err
	})

	switch {
	case ended || w.failed():
	case why != "":
		w.count("full disks that had to grow, because "+why, 1)
	default:
		w.fail(check, "partition %d, not within %v: %v", p, freesWithin, err)
	}
}

// excuse returns why only more space helps, or "".
func (s *staysFull) excuse() string {
	for _, n := range s.nodes {
		if n.image() == nil {
			return "a node could not start"
		}
		_, log := n.current().groups()
		st := log.Stats()
		if n.waitsForRaftlog() || (st.Spare == 0 && st.ActiveLeft < diskReserve/4 && !n.hasBallast()) {
			return "a Raft log had no room left"
		}
	}
	return ""
}

func (n *node) hasBallast() bool {
	_, err := n.disk.files().Stat("data/ballast")
	return err == nil
}

// sealedFiles counts the files of sealed segments that the running node has of a partition of the load.
func (n *node) sealedFiles(p int32) int { return n.sealedBefore(p, 1<<62) }

// sealedBefore is sealedFiles for the segments that end at an offset or before it.
func (n *node) sealedBefore(p int32, end int64) (count int) {
	r := n.replicaOf(topic, p)
	if r == nil || stateOf(r) == nil || r.Status().State == raftgroup.StateReceiving {
		return 0
	}
	all := stateOf(r).Segments()
	for _, i := range all[:max(0, len(all)-1)] {
		if i.NextOffset <= end && strings.HasPrefix(n.fileOf(r.Spec(), i), r.Dir()+"/") {
			count++
		}
	}
	return count
}
