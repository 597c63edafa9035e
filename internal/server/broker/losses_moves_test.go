//go:build integration

package broker

import (
	"errors"
	"path"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/metadata"
	"chronik/test/lib/harness/inproc"
)

// noteLoss notes a loss of t on one node, and waits for its copies.
func (s *backfillSite) noteLoss(node int, cause losses.Cause) {
	s.parts(node).store.losses.Add(cause, "t-0", func() {})
	for _, other := range s.Running() {
		s.awaitNote(other, cause, "t-0")
	}
}

// noteLossOnlyOn gives one node a note that no other one gets, as if they had been away.
func (s *backfillSite) noteLossOnlyOn(node int) {
	s.parts(node).store.losses.AddCopies([]losses.Note{{Cause: losses.Fork, Node: 9, Groups: []string{"t-0"}}})
}

// reassign stores a move of t, as Kafka's API does.
func (s *backfillSite) reassign(nodes ...ident.NodeID) {
	testkit.Must(s.parts(1).controller.Submit(s.t.Context(),
		&metadata.AssignReplicas{RaftGroups: []metadata.NewAssignment{{RaftGroup: s.g, Nodes: nodes}}}))
}

func (s *backfillSite) fileOfOldRecord(node int) string {
	s.awaitEqual(1, node)
	name, _ := findOnDisk(s.Disk(node), "replicas", valueOfRecord(5))
	return name
}

// wantKeptUntilAccepted checks that a node keeps a file until the loss is accepted, and no longer.
func (s *backfillSite) wantKeptUntilAccepted(node int, file string) {
	s.t.Helper()
	time.Sleep(time.Minute)
	testkit.Must(s.Disk(node).Stat(file))
	testkit.NoErr(s.t, s.Get(node, "/readyz", nil))

	s.acceptLoss("")
	s.await("the records are deleted", func() error {
		if _, err := s.Disk(node).Stat(file); err == nil {
			return errors.New(file + " stays")
		}
		return nil
	})
}

func (s *backfillSite) wantWaitingMove() {
	s.t.Helper()
	time.Sleep(30 * time.Second)
	var got api.Moves
	testkit.NoErr(s.t, s.Get(1, "/v1/cluster/moves", &got))
	if len(got.Moves) != 1 || !got.Moves[0].Stalled || !strings.Contains(got.Moves[0].WaitsFor, "loss of writes") {
		s.t.Fatalf("the moves are %+v", got.Moves)
	}
}

func TestRequestsThatTakeAReplicaOfALossAreRefused(t *testing.T) {
	withBackfillSite(t, 4, topicKind{}, nil, func(s *backfillSite) {
		s.noteLossOnlyOn(2)
		ctx, ctl := s.t.Context(), s.parts(1).controller
		_, drain := ctl.Drain(ctx, 3, true, false)
		_, lower := ctl.SetReplication(ctx, "t", 2, false)
		for what, err := range map[string]error{"drain": drain, "lower": lower, "remove": ctl.RemoveNode(ctx, 4)} {
			if !errors.Is(err, controller.ErrRefused) || !strings.Contains(err.Error(), "writes may be lost") {
				s.t.Errorf("%s: %v", what, err)
			}
		}

		// These take no replica of t.
		testkit.Must(ctl.Drain(ctx, 4, true, true))
		testkit.Must(ctl.SetReplication(ctx, "t", 4, false))
		s.awaitEqual(1, 2, 3, 4)
	})
}

func TestMoveWaitsForAnAcceptedLoss(t *testing.T) {
	for name, nodes := range map[string][]ident.NodeID{"to another node": {1, 2, 4}, "to a witness": {1, 2}} {
		t.Run(name, func(t *testing.T) {
			withBackfillSite(t, 4, topicKind{}, nil, func(s *backfillSite) {
				s.noteLoss(2, losses.Differs)
				s.reassign(nodes...)
				s.wantWaitingMove()
				if p := s.parts(1).meta.Image().Partition(s.g); p.Move.Begun {
					s.t.Errorf("the move has begun: %+v", p)
				}
				s.wantKeptUntilAccepted(3, s.fileOfOldRecord(3))
			})
		})
	}
}

func TestBegunMoveWaitsForAnAcceptedLoss(t *testing.T) {
	withBackfillSite(t, 4, topicKind{}, nil, func(s *backfillSite) {
		s.noteLoss(2, losses.UnsureMajority)
		s.reassign(1, 2, 4)
		begin := &metadata.BeginMoves{RaftGroups: []ident.RaftGroupID{s.g}}
		testkit.Must(s.parts(1).controller.Submit(s.t.Context(), begin))
		s.wantWaitingMove()
		s.wantKeptUntilAccepted(3, s.fileOfOldRecord(3))
	})
}

// Only a node without a replica has the note, so nothing waits. The node that would delete the files asks for it.
func TestFilesOfALossOutliveTheirReplica(t *testing.T) {
	for name, retire := range map[string]func(*backfillSite){
		"a move":    func(s *backfillSite) { s.reassign(1) },
		"a witness": func(s *backfillSite) { s.reassign(1, 2) },
		"a deleted topic": func(s *backfillSite) {
			deletion := &metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: "t"}}}
			testkit.Must(s.parts(1).controller.Submit(s.t.Context(), deletion))
		},
		"a new identity": func(s *backfillSite) {
			old := s.parts(3).dataDir.ID()
			s.Stop(3)
			testkit.NoErr(s.t, s.Disk(3).RemoveAll(path.Join(inproc.DataDir, "raftlog")))
			s.Start(3)
			s.awaitVoters(old)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBackfillSite(t, 4, topicKind{}, nil, func(s *backfillSite) {
				s.noteLossOnlyOn(4)
				file := s.fileOfOldRecord(3)
				retire(s)
				time.Sleep(30 * time.Second)
				if p := s.parts(1).meta.Image().Partition(s.g); p != nil && p.Move != nil {
					s.t.Fatalf("the move waits: %+v", p)
				}
				s.wantKeptUntilAccepted(3, file)
			})
		})
	}
}
