package repair

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// incompleteReplica is a hostedReplica with this status.
type incompleteReplica raftgroup.Status

func (incompleteReplica) IsIncomplete() bool         { return true }
func (r incompleteReplica) Status() raftgroup.Status { return raftgroup.Status(r) }

// backfillsWith returns the backfills of groups 1, 2, … whose partitions have so many complete replicas.
func backfillsWith(copies ...int) *backfills {
	b := &backfills{all: map[ident.RaftGroupID]*backfill{}}
	for i, n := range copies {
		ref := metadata.ReplicaRef{RaftGroup: ident.RaftGroupID(i + 1), Replica: ident.ReplicaID(i + 1)}
		b.all[ref.RaftGroup] = &backfill{ref: ref, since: time.Now(), copies: n}
	}
	return b
}

// A leader whose only follower needs a snapshot commits nothing, so it does not serve. Writes wait for its backfill.
func TestLeaderWithoutAMajorityBackfillsFirst(t *testing.T) {
	b := backfillsWith(2, 1, 2)
	due, _, _ := b.survey(metadata.NewCache().Image(), func(id ident.ReplicaID) hostedReplica {
		if id == 3 {
			return incompleteReplica{Role: raftgroup.RoleLeader}
		}
		return incompleteReplica{Role: raftgroup.RoleFollower}
	})

	var order []ident.ReplicaID
	var tasks []fetch.Task
	for _, d := range due {
		start := func(func()) { order = append(order, d.ref.Replica) }
		tasks = append(tasks, fetch.Task{Urgency: d.Urgency, Start: start})
	}
	fetch.New(fetch.Options{}).Replace(fetch.Backfill, tasks)
	if want := []ident.ReplicaID{3, 2, 1}; !slices.Equal(order, want) {
		t.Errorf("the order is %v, want %v", order, want)
	}
}

// Rule V2: a replica that did not vote yet may lack nothing only because it had no snapshot.
func TestOnlyAVoterBecomesComplete(t *testing.T) {
	for _, votes := range []bool{false, true} {
		b := backfillsWith(2)
		b.all[1].votes = votes
		f := b.all[1]
		voted, _ := b.begin(f)
		f.votes = true
		if b.ended(f, voted, nil); f.complete != votes {
			t.Errorf("it voted before the attempt: %v; it is complete: %v", votes, f.complete)
		}
	}
}

// The advice to delete records ends with the first bytes from a disk that has returned, also for replicas that wait.
func TestReturnedCopyEndsTheAdviceToDelete(t *testing.T) {
	b, missing := backfillsWith(0, 0), int64(100)
	plan := func() error {
		b.noticeReturnedCopy(func(ident.ReplicaID) int64 { return missing })
		_, _, failure := b.survey(metadata.NewCache().Image(), func(ident.ReplicaID) hostedReplica {
			return incompleteReplica{}
		})
		return failure
	}
	for _, f := range b.all {
		b.ended(f, true, segment.ErrNoSource)
	}
	_ = plan()

	b.all[1].running = true
	if plan() == nil {
		t.Error("an attempt without progress has ended the error")
	}
	missing--
	if err := plan(); err != nil {
		t.Errorf("records arrive, and the job still reports: %v", err)
	}
}

func TestBackfillWaitsWhileReplicasGetTheirVotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Service{opt: Options{Host: &raftgroup.Host{}}}
		b := &s.backfills
		b.all, b.joining = backfillsWith(2).all, map[ident.RaftGroupID]bool{2: true, 3: true}
		beginsAfter := func(d time.Duration) bool {
			time.Sleep(d)
			due, _, _ := b.survey(metadata.NewCache().Image(), func(ident.ReplicaID) hostedReplica {
				return incompleteReplica{}
			})
			return len(due) > 0
		}

		time.Sleep(votesFirst)
		s.learnGroup(2, &metadata.Partition{Replicas: []metadata.Replica{{ID: 2}}})
		if beginsAfter(votesFirst / 2) {
			t.Error("it begins just after another replica has got its vote")
		}
		if !beginsAfter(votesFirst / 2) {
			t.Error("it waits for a replica that is stuck")
		}
	})
}

// Rule V2: a backfill that began before a snapshot says nothing about the files that this one omits.
func TestSnapshotOutdatesABackfill(t *testing.T) {
	b := backfillsWith(2)
	f := b.all[1]
	f.votes = true
	b.begin(f)
	testkit.NoErr(t, b.outdate(t.Context(), 1))
	if b.ended(f, true, nil); f.complete {
		t.Fatal("a running backfill still counts")
	}

	f.complete = true
	testkit.NoErr(t, b.outdate(t.Context(), 1))
	testkit.NoErr(t, b.whileUnmarking([]metadata.ReplicaRef{f.ref}, func([]metadata.ReplicaRef) error {
		return errors.New("the mark is removed")
	}))
}

// Rule V2: a new mark waits for the removal of the old one, and for a while longer if its outcome is unknown.
func TestMarkDoesNotOvertakeItsRemoval(t *testing.T) {
	for outcome, want := range map[error]error{nil: nil, context.DeadlineExceeded: errMarkInFlight} {
		synctest.Test(t, func(t *testing.T) {
			b, began := backfillsWith(2), time.Now()
			b.all[1].complete = true
			go func() {
				_ = b.whileUnmarking([]metadata.ReplicaRef{b.all[1].ref}, func([]metadata.ReplicaRef) error {
					time.Sleep(time.Second)
					return outcome
				})
			}()
			synctest.Wait()

			if err := b.outdate(t.Context(), 1); !errors.Is(err, want) || time.Since(began) < time.Second {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
			time.Sleep(inFlightFor)
			testkit.NoErr(t, b.outdate(t.Context(), 1))
		})
	}
}

func TestSmallSegmentsAreFetchedTogether(t *testing.T) {
	var segments []segment.Info
	for base, size := range slices.Concat([]int64{9, fetch.Large, fetch.Large}, slices.Repeat([]int64{9}, 10)) {
		segments = append(segments, segment.Info{BaseOffset: int64(base), Size: size})
	}
	var got [][]int64
	for group := range newestFirst(segments) {
		got = append(got, nil)
		for _, i := range group {
			got[len(got)-1] = append(got[len(got)-1], i.BaseOffset)
		}
	}
	if want := "[[12 11 10 9 8 7 6 5] [4 3] [2] [1] [0]]"; fmt.Sprint(got) != want {
		t.Errorf("%v, want %s", got, want)
	}
}

// The fetcher may start a task from an earlier plan, while a later plan has the same replica.
func TestOneAttemptRunsAtATime(t *testing.T) {
	b := backfillsWith(2)
	f := b.all[1]
	_, first := b.begin(f)
	_, second := b.begin(f)
	b.ended(f, true, nil)
	if _, afterwards := b.begin(f); !first || second || afterwards {
		t.Errorf("it begins: %v; beside that: %v; when it is complete: %v", first, second, afterwards)
	}
}
