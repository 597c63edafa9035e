package partition

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/vfs"
)

// leading returns a leader's partition that o opens on a memory disk.
func leading(t *testing.T, o Opener) (*Partition, *fakeReplica) {
	t.Helper()
	sm, err := o.Open(vfs.NewCrashableMem(), "p", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { must(t, sm.Close()) })
	r := &fakeReplica{sm: sm.(*StateMachine), alive: 3}
	r.lead(2)
	return New(r, r.sm), r
}

// sends has a function that appends one record of producer id at a sequence.
func sends(t *testing.T, p *Partition, id int64) func(seq int32) error {
	return func(seq int32) error {
		t.Helper()
		return appendTo(t, p, build(t, 1, 5, 1, id, 0, seq), AppendOptions{Acks: -1}).Err
	}
}

// TestSilentProducerGoesOn: a producer that was silent for longer than it is remembered goes on at its next sequence,
// whether it is still in the table or was removed.
func TestSilentProducerGoesOn(t *testing.T) {
	for _, others := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			p, r := leading(t, Opener{})
			send := sends(t, p, 700)
			must(t, errors.Join(send(0), send(1)))
			time.Sleep(3 * 24 * time.Hour)
			if others { // a batch of another producer removes it
				must(t, sends(t, p, 3)(0))
				if _, ok := r.sm.table.Get(700); ok {
					t.Fatal("it is still in the table")
				}
			}
			must(t, errors.Join(send(2), send(3)))
			if err := send(2); !errors.Is(err, ErrDuplicateSequence) {
				t.Errorf("repeated: %v", err)
			}
			if err := send(5); !errors.Is(err, ErrOutOfOrderSequence) {
				t.Errorf("a gap: %v", err)
			}
		})
	}
}

// TestNewPartitionTakesOlderProducers: a producer that may be older than the partition goes on in it, because its topic
// may have been created again. A younger one begins at sequence 0.
func TestNewPartitionTakesOlderProducers(t *testing.T) {
	p, _ := leading(t, Opener{Older: func() int64 { return 1000 }})
	must(t, errors.Join(sends(t, p, 999)(41), sends(t, p, 999)(42)))
	if err := sends(t, p, 1000)(41); !errors.Is(err, ErrOutOfOrderSequence) {
		t.Errorf("a young producer began at sequence 41: %v", err)
	}
	must(t, sends(t, p, 1000)(0))
}

// TestLaterBatchesDoNotOvertake: when a producer's first batch is refused, its next batches are, too, until the first
// comes again (correctness rule 3). This holds for producers that may be forgotten as well.
func TestLaterBatchesDoNotOvertake(t *testing.T) {
	for _, first := range []int32{0, 41} {
		for name, refuse := range map[string]func(p *Partition, r *fakeReplica){
			"not enough replicas": func(p *Partition, r *fakeReplica) {
				r.alive = 1
				res := appendTo(t, p, build(t, 1, 5, 1, 7, 0, first), AppendOptions{Acks: -1, MinISR: 2})
				r.alive = 3
				if !errors.Is(res.Err, ErrNotEnoughReplicas) {
					t.Fatal(res.Err)
				}
			},
			"not the leader": func(p *Partition, r *fakeReplica) {
				r.leading = false
				if err := sends(t, p, 7)(first); !errors.Is(err, ErrNotLeader) {
					t.Fatal(err)
				}
				r.leading = true
			},
			"before Append": func(p *Partition, _ *fakeReplica) { p.Refused(build(t, 1, 5, 1, 7, 0, first)) },
		} {
			t.Run(name, func(t *testing.T) {
				p, r := leading(t, Opener{Older: func() int64 { return 1000 }})
				send := sends(t, p, 7)
				refuse(p, r)
				if err := send(first + 1); !errors.Is(err, ErrOutOfOrderSequence) {
					t.Fatalf("the second batch overtook the first: %v", err)
				}
				must(t, errors.Join(send(first), send(first+1)))
			})
		}
	}
}

// TestNewEpochBeginsAtZero has the batches of Java's producer after its first one was rejected. It raises its epoch
// while the second is in flight, and so sends the third before it repeats the second.
func TestNewEpochBeginsAtZero(t *testing.T) {
	p, _ := leading(t, Opener{Older: func() int64 { return 1000 }})
	send := func(epoch int16, seq int32) error {
		return appendTo(t, p, build(t, 1, 5, 1, 7, epoch, seq), AppendOptions{Acks: -1}).Err
	}
	p.Refused(build(t, 1, 5, 1, 7, 0, 0))
	for _, epoch := range []int16{0, 1, 0, 1} {
		if err := send(epoch, 1); !errors.Is(err, ErrOutOfOrderSequence) {
			t.Fatalf("sequence 1 of epoch %d before sequence 0: %v", epoch, err)
		}
	}
	must(t, errors.Join(send(1, 0), send(1, 1)))
}

// TestResumeInFlight: five batches of a forgotten producer are proposed before the first is applied. Only the first one
// resumes it: if that is lost, the others are refused.
func TestResumeInFlight(t *testing.T) {
	p, r := leading(t, Opener{Older: func() int64 { return 1000 }})
	r.hold = true
	var errs []error
	for seq := range int32(5) {
		p.Append(build(t, 1, 5, 1, 7, 0, 41+seq), AppendOptions{Acks: -1},
			func(r AppendResult) { errs = append(errs, r.Err) })
	}
	r.held = r.held[1:]
	r.release()
	for _, err := range errs {
		if !errors.Is(err, ErrOutOfOrderSequence) {
			t.Errorf("a batch after the lost one: %v", err)
		}
	}
	for seq := range int32(5) {
		must(t, sends(t, p, 7)(41+seq))
	}
}

// TestForeignProducers: an unknown producer of another cluster may go on at any sequence. That one was forgotten, or is
// in a checkpoint, has no effect on the producers of this cluster (rule M14).
func TestForeignProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := Opener{Own: IDRange{1000, 2000}, Older: func() int64 { return 1000 }}
		p, r := leading(t, o)
		must(t, errors.Join(sends(t, p, 7)(40), sends(t, p, 5000)(40)))
		blob, files := takeCheckpoint(t, r.sm)
		sm, err := o.Open(r.sm.fs, "p", blob, files)
		must(t, err)
		if _, forgotten := sm.(*StateMachine).recall(1500, 0); forgotten {
			t.Error("after a restart, a new producer counts as forgotten")
		}
		must(t, sm.Close())
		time.Sleep(3 * 24 * time.Hour)
		must(t, sends(t, p, 1001)(0)) // it removes the others
		if err := sends(t, p, 1500)(1); !errors.Is(err, ErrOutOfOrderSequence) {
			t.Errorf("the second batch of a new producer comes first: %v", err)
		}
		must(t, sends(t, p, 5000)(41))
	})
}
