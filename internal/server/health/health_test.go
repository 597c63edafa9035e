package health

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/hint"
	"chronik/internal/base/replicastate"
	"chronik/internal/base/testkit"
)

// healthy returns a cluster of three nodes with one topic of one partition, led by node 1, and the nodes' answers.
func healthy() (*api.Cluster, []Answer) {
	cl := &api.Cluster{
		ClusterID: "c",
		Node:      1,
		Topics:    []api.Topic{{Topic: "t", Partitions: []api.Partition{{RaftGroup: "t-0", Leader: 1, Term: 2}}}},
	}
	answers := make([]Answer, 3)
	leader := api.Replica{
		RaftGroup:    "t-0",
		Topic:        "t",
		ReplicaID:    11,
		Role:         "leader",
		Term:         2,
		State:        "running",
		LastIndex:    5000,
		AppliedIndex: 5000,
	}
	for i := range answers {
		id := int32(i + 1)
		cl.Nodes = append(cl.Nodes, api.Node{
			ID: id, Alive: true, Admin: fmt.Sprintf("10.0.0.%d:9292", id), Raft: fmt.Sprintf("10.0.0.%d:9192", id),
		})
		p := &cl.Topics[0].Partitions[0]
		p.Replicas = append(p.Replicas, api.PartitionReplica{ReplicaID: uint64(10 + id), Node: id})
		r := api.Replica{
			RaftGroup:    "t-0",
			Topic:        "t",
			ReplicaID:    uint64(10 + id),
			Role:         "follower",
			Term:         2,
			State:        "running",
			LastIndex:    5000,
			AppliedIndex: 5000,
		}
		if id == 1 {
			r = leader
		} else {
			f := api.Follower{
				ReplicaID: r.ReplicaID,
				Node:      id,
				Alive:     true,
				State:     "StateReplicate",
				Progress:  api.Progress{MatchIndex: 5000},
			}
			leader.Followers = append(leader.Followers, f)
		}
		answers[i].State = &api.State{Replicas: api.Replicas{
			Node:     id,
			Version:  "0.5.0",
			Replicas: []api.Replica{r},
			Disk:     &api.Disk{SizeBytes: 100, FreeBytes: 50, State: api.DiskOK},
		}}
	}
	answers[0].State.Replicas.Replicas[0] = leader
	return cl, answers
}

func kinds(h api.Health) (all []string) {
	for _, p := range h.Problems {
		all = append(all, p.Kind)
	}
	return all
}

// golden compares the words of problems with the test's golden file.
func golden(t *testing.T, name string, problems []api.Problem) {
	t.Helper()
	var text strings.Builder
	for _, p := range problems {
		fmt.Fprintf(&text, "%s %s: %s\n", p.Level, p.Kind, p.Text)
		if steps := strings.Join(p.AllSteps(), "; "); steps != p.Advice {
			t.Errorf("%s: the advice %q has changed without its steps %q", name, p.Advice, steps)
		}
		if p.Advice != "" {
			fmt.Fprintf(&text, "  %s\n", p.Advice)
		}
	}
	testkit.Golden(t, name, text.String())
}

func TestVerdict(t *testing.T) {
	type state struct {
		cl      *api.Cluster
		answers []Answer
	}
	row := func(s state, i int) *api.Replica { return &s.answers[i].State.Replicas.Replicas[0] }
	partition := func(s state) *api.Partition { return &s.cl.Topics[0].Partitions[0] }
	kill := func(s state, i int) {
		s.answers[i] = Answer{Err: errors.New("connection refused")}
		s.cl.Nodes[i].Alive = false
	}
	for _, tc := range []struct {
		name    string
		change  func(state)
		kinds   []string
		healthy bool
	}{
		{name: "nothing is wrong", change: func(state) {}, healthy: true},
		{
			name:   "a node is down",
			change: func(s state) { kill(s, 2) },
			kinds:  []string{"node_down", "too_few_replicas"},
		},
		{
			name:   "the leader's node is down",
			change: func(s state) { kill(s, 0) },
			kinds:  []string{"no_leader", "node_down", "too_few_replicas"},
		},
		{
			name: "a node does not tell its state", change: func(s state) {
				s.answers[1] = Answer{Err: hint.With(errors.New("node 1 answers there"), "give it another address")}
			}, kinds: []string{"node_unknown"},
		},
		{
			name: "no majority", change: func(s state) {
				kill(s, 1)
				kill(s, 2)
				partition(s).Leader = 0
				s.answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{
					{RaftGroup: "t-0", Voters: 3, Present: 1, Missing: []api.MissingVoter{{Node: 3}, {Node: 2}}},
				}
			}, kinds: []string{"no_majority", "node_down", "node_down"},
		},
		{
			name: "a node dies while a wiped one returns", change: func(s state) {
				kill(s, 1)
				partition(s).Leader = 0
				s.answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{
					{RaftGroup: "t-0", Voters: 3, Missing: []api.MissingVoter{
						{Node: 2}, {Node: 3, CurrentDirectoryID: "a"},
					}},
				}
			}, kinds: []string{"no_majority", "node_down"},
		},
		{name: "other disks", change: func(s state) {
			partition(s).Leader = 0
			s.answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{
				{RaftGroup: "t-0", Voters: 3, Present: 1, Lost: true, Missing: []api.MissingVoter{
					{Node: 2}, {Node: 3},
				}},
				{RaftGroup: "__meta", Lost: true},
			}
		}, kinds: []string{"no_majority"}},
		{name: "the disk of a single replica is lost", change: func(s state) {
			partition(s).Replicas, partition(s).Leader = partition(s).Replicas[1:2], 0
			s.answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{
				{RaftGroup: "t-0", Voters: 1, Lost: true, Missing: []api.MissingVoter{{Node: 2}}},
			}
		}, kinds: []string{"no_majority"}},
		{name: "a snapshot is on its way", change: func(s state) {
			row(s, 2).State = "receiving-snapshot"
			s.answers[2].State.Transfers = []api.Transfer{
				{RaftGroup: "t-0", Direction: "in", Target: 3, SecondsLeft: 12},
			}
		}, kinds: []string{"receiving"}},
		{name: "a disk was replaced", change: func(s state) {
			partition(s).Replicas[2].Lost = true
			partition(s).Replicas = append(partition(s).Replicas,
				api.PartitionReplica{ReplicaID: 20, Node: 3, Joining: true})
		}, kinds: []string{"receiving"}},
		{name: "a replica moves", change: func(s state) {
			partition(s).Replicas = append(partition(s).Replicas,
				api.PartitionReplica{ReplicaID: 20, Node: 3, Joining: true})
		}, healthy: true},
		{name: "a replica has missed passes of compaction", change: func(s state) {
			row(s, 1).State, row(s, 1).Reason = "halted", "apply waits for a file that was replaced: no node has it"
			row(s, 1).ReasonCodes = replicastate.CauseMissedCompaction.Codes()
		}, kinds: []string{"receiving"}},
		{name: "a node lacks descriptors", change: func(s state) {
			row(s, 1).State, row(s, 1).Reason = "halted", "open 0.log: too many open files"
			row(s, 1).ReasonCodes = replicastate.CauseOpenFiles.Codes()
		}, kinds: []string{"damaged"}},
		{name: "a quarantined replica", change: func(s state) {
			row(s, 1).State, row(s, 1).Reason = "quarantined", "a checksum is wrong"
		}, kinds: []string{"damaged"}},
		{
			name: "a replica of a newer release", change: func(s state) {
				row(s, 1).State, row(s, 1).Reason = "quarantined", "checkpoint: "+codec.CheckVersion(2, 1).Error()
				row(s, 1).ReasonCodes = replicastate.CauseNewerRelease.Codes()
			}, kinds: []string{"damaged"},
		},
		{name: "a replica lags", change: func(s state) {
			row(s, 1).AppliedIndex = 1
			row(s, 0).Followers[0].Progress = api.Progress{MatchIndex: 1, LagEntries: 4999, LagBytes: 4999}
		}, kinds: []string{"behind"}},
		{name: "a replica has lacked one entry for long", change: func(s state) {
			row(s, 1).AppliedIndex = 1
			row(s, 0).Followers[0].Progress = api.Progress{MatchIndex: 1, LagEntries: 1, Late: true}
		}, kinds: []string{"behind"}},
		{name: "a replica has caught up since the leader looked", change: func(s state) {
			row(s, 0).Followers[0].Progress = api.Progress{MatchIndex: 1, LagEntries: 4999, LagBytes: 4999}
		}, healthy: true},
		{
			name:   "a missing replica",
			change: func(s state) { s.answers[1].State.Replicas.Replicas = nil },
			kinds:  []string{"too_few_replicas"},
		},
		{
			name:   "a node starts",
			change: func(s state) { s.answers[1].State.Replicas.Starting = "waiting for peers" },
			kinds:  []string{"node_starting"},
		},
		{
			name: "a transaction without an end", change: func(s state) {
				s.answers[1].State.Replicas.HangingTransactions = []api.Transaction{
					{TransactionalID: "payments", State: "open", RaftGroups: []string{"t-0"}},
				}
			}, kinds: []string{"hanging_transaction"},
		},
		{name: "transactions that a partition does not end", change: func(s state) {
			s.answers[1].State.Replicas.HangingTransactions = []api.Transaction{
				{TransactionalID: "payments", State: "committing", RaftGroups: []string{"u-1"}},
				{TransactionalID: "a", State: "aborting", RaftGroups: []string{"u-1"}},
			}
			s.answers[0].State.Replicas.WithoutQuorum = []api.MissingQuorum{{RaftGroup: "u-1"}}
		}, kinds: []string{"no_majority", "hanging_transaction"}},
		{name: "a transaction whose coordinator has no leader", change: func(s state) {
			s.cl.Internal = []api.Partition{
				{RaftGroup: "__transaction_state-3", Replicas: partition(s).Replicas},
				{RaftGroup: "__transaction_state-4", Leader: 1, Replicas: partition(s).Replicas},
			}
			row(s, 0).OldestTransaction = &api.OpenTransaction{Coordinator: "__transaction_state-3"}
		}, kinds: []string{"no_leader", "hanging_transaction"}},
		{
			name: "a leader refuses writes", change: func(s state) { row(s, 0).RefusesWrites = true },
			kinds: []string{"writes_refused"},
		},
		{
			name: "compaction fails", change: func(s state) {
				row(s, 0).Compaction = &api.Compaction{
					State: api.CompactionFailed, Failures: 3, Reason: "followers do not answer",
				}
			}, kinds: []string{"compaction_fails"},
		},
		{name: "a pass of compaction has failed", change: func(s state) {
			row(s, 0).Compaction = &api.Compaction{
				State: api.CompactionFailed, Failures: 2, Reason: "the leadership moved",
			}
		}, healthy: true},
		{name: "an open transaction", change: func(s state) {
			s.cl.Internal = []api.Partition{
				{RaftGroup: "__transaction_state-3", Leader: 1, Replicas: partition(s).Replicas},
			}
			row(s, 0).OldestTransaction = &api.OpenTransaction{Coordinator: "__transaction_state-3"}
			first := &s.answers[0].State.Replicas
			first.Replicas = append(first.Replicas, api.Replica{RaftGroup: "__transaction_state-3", Role: "leader"})
		}, healthy: true},
		{name: "a full disk", change: func(s state) {
			s.answers[1].State.Replicas.Disk = &api.Disk{State: api.DiskFull, Problem: "the disk is full"}
			s.answers[2].State.Replicas.Disk = &api.Disk{
				State: api.DiskNearlyFull, Problem: "the disk is nearly full",
			}
		}, kinds: []string{"disk_full", "disk_nearly_full"}},
		{
			name: "an object store that is not shared", change: func(s state) {
				s.answers[0].State.Replicas.ObjectStore = &api.ObjectStore{Absent: []int32{3}}
				s.answers[1].State.Replicas.ObjectStore = &api.ObjectStore{Absent: []int32{3}}
				s.answers[2].State.Replicas.ObjectStore = &api.ObjectStore{Problem: "it has nothing of nodes 1, 2"}
			}, kinds: []string{"object_store"},
		},
		{name: "a node without object store", change: func(s state) {
			s.answers[0].State.Replicas.ObjectStore = &api.ObjectStore{Absent: []int32{3}}
			s.answers[1].State.Replicas.ObjectStore = &api.ObjectStore{}
		}, kinds: []string{"object_store"}},
		{name: "a mistyped variable", change: func(s state) {
			s.answers[0].State.Replicas.UnknownVariables = []string{"X is no setting"}
			s.answers[2].State.Replicas.UnknownVariables = []string{"X is no setting"}
		}, kinds: []string{"unknown_variable"}, healthy: true},
		{
			name:    "two versions",
			change:  func(s state) { s.answers[1].State.Replicas.Version = "0.4.0" },
			kinds:   []string{"different_version"},
			healthy: true,
		},
		{
			name: "versions in the order of their numbers", change: func(s state) {
				for i, version := range []string{"0.10.0", "0.9.0", "0.8.0"} {
					s.answers[i].State.Replicas.Version = version
				}
			}, kinds: []string{"different_version"}, healthy: true,
		},
		{
			name: "loopback addresses", change: func(s state) {
				s.cl.Nodes[0].Admin, s.cl.Nodes[1].Admin = "127.0.0.1:9292", "127.0.0.1:9292"
				s.cl.Nodes[2].Admin = "localhost:9292"
			}, kinds: []string{"admin_address", "admin_address"}, healthy: true,
		},
		{name: "admin addresses without a host", change: func(s state) {
			for i := range s.cl.Nodes {
				s.cl.Nodes[i].Admin, s.cl.Nodes[i].Kafka = "0.0.0.0:9292", fmt.Sprintf("10.0.0.%d:9092", i+1)
			}
		}, healthy: true},
		{name: "everything on one machine", change: func(s state) {
			for i := range s.cl.Nodes {
				s.cl.Nodes[i].Admin, s.cl.Nodes[i].Raft = fmt.Sprintf("127.0.0.1:929%d", i),
					fmt.Sprintf("127.0.0.1:919%d", i)
			}
		}, healthy: true},
		{name: "a node that is cut off", change: func(s state) {
			s.answers[2].State.Replicas.Starting = "no leader"
			s.answers[2].State.Replicas.WithoutQuorum = []api.MissingQuorum{{RaftGroup: "t-0", Voters: 3, Present: 1}}
		}, kinds: []string{"node_starting"}},
		{
			name:    "a single replica",
			change:  func(s state) { partition(s).Replicas = partition(s).Replicas[:1] },
			kinds:   []string{"single_replica"},
			healthy: true,
		},
	} {
		cl, answers := healthy()
		tc.change(state{cl, answers})
		v := Look(cl, answers)
		if v.Healthy != tc.healthy || !slices.Equal(kinds(v.Health), tc.kinds) ||
			strings.HasPrefix(v.Summary, "healthy") != tc.healthy {
			t.Errorf("%s: %+v", tc.name, v.Health)
			continue
		}
		golden(t, tc.name, v.Problems)
	}
}

// TestOldLeader: a former leader that was cut off still reports its old role. Its successor counts.
func TestOldLeader(t *testing.T) {
	cl, answers := healthy()
	old := &answers[1].State.Replicas.Replicas[0]
	old.Role, old.Term, old.Followers = "leader", 1, []api.Follower{
		{ReplicaID: 13, Node: 3, Progress: api.Progress{LagEntries: 3000}},
	}
	v := Look(cl, answers)
	if v.Nodes[0].Leaders != 1 || v.Nodes[1].Leaders != 0 {
		t.Errorf("%+v", v.Nodes)
	}
	for _, r := range v.Replicas {
		if r.Progress != nil && r.LagEntries > 0 {
			t.Errorf("%+v lags %d", r, r.LagEntries)
		}
	}
}
