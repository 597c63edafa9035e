package cluster

import (
	"bytes"
	"cmp"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/restore"
	"chronik/internal/server/health"
)

// The age of the newest snapshot does not hold for the groups that the newest recovery point lacks.
func TestRestoreNamesGroupsThatAreBehind(t *testing.T) {
	var out strings.Builder
	now := time.Date(2026, 12, 22, 14, 29, 30, 0, time.Local)
	printKept(&out, &restore.Report{BackupAt: now, Behind: []string{"orders-0", "orders-3"}}, now)
	testkit.Golden(t, "output", out.String(), testkit.MaskTimes)
}

func TestBackupLine(t *testing.T) {
	now := time.Date(2026, 12, 22, 14, 29, 30, 0, time.FixedZone("", 3600))
	for name, b := range map[string]api.BackupState{
		"complete":       {State: api.BackupComplete, CompleteUpTo: now.UTC()},
		"none":           {State: api.BackupNone},
		"pending":        {State: api.BackupPending},
		"never complete": {State: api.BackupAtRisk},
		"complete until yesterday": {
			State: api.BackupAtRisk, CompleteUpTo: now.AddDate(0, 0, -1),
		},
	} {
		testkit.Golden(t, name, BackupLine("c", b, now))
	}
}

// TestVerifyWithoutANode: a node that does not answer is named, and the other replicas are compared.
func TestVerifyWithoutANode(t *testing.T) {
	one, three := &fakeNode{id: 1}, &fakeNode{id: 3}
	addr := one.serve(t)
	cl := &api.Cluster{
		// at the address of node 2 answers node 1
		Nodes: []api.Node{{ID: 1, Admin: addr}, {ID: 2, Admin: addr}, {ID: 3, Admin: three.serve(t)}},
		Topics: []api.Topic{
			{
				Topic: "t",
				Partitions: []api.Partition{
					{RaftGroup: "t-0", Replicas: []api.PartitionReplica{{Node: 1}, {Node: 2}, {Node: 3}}},
				},
			},
			{Topic: "u", Partitions: []api.Partition{{RaftGroup: "u-0", Replicas: []api.PartitionReplica{{Node: 1}}}}},
		},
	}
	v := verification{cl: cl}
	v.askNodes(t.Context(), []*api.Topic{cl.Topic("t")})
	if err := v.topic(t.Context(), cl.Topic("t")); err != nil || len(v.missed) != 1 {
		t.Fatal(v.missed, err)
	}
	testkit.GoldenErr(t, "verdict", v.verdict(), testkit.MaskPorts)
	if len(v.rows) != 2 || v.rows[0].Node != 1 || v.rows[1].Node != 3 {
		t.Errorf("%+v", v.rows)
	}
	v = verification{cl: cl}
	v.askNodes(t.Context(), []*api.Topic{cl.Topic("u")})
	if err := v.topic(t.Context(), cl.Topic("u")); err != nil || v.verdict() != nil || !v.rows[0].OnlyCopy {
		t.Errorf("only node 1 has a replica of u: %+v, %v, %v", v.rows, err, v.verdict())
	}
}

// TestStatusText: the first line is the verdict. Only -o wide lists the replicas, and a former leader does not look
// like a second one.
func TestStatusText(t *testing.T) {
	cl := &api.Cluster{ClusterID: "c", Nodes: []api.Node{{ID: 1, Admin: "h:1"}, {ID: 2, Admin: "h:2"}}}
	cl.Topics = []api.Topic{
		{
			Topic: "t",
			Partitions: []api.Partition{
				{
					RaftGroup: "t-0",
					Leader:    2,
					Replicas:  []api.PartitionReplica{{ReplicaID: 1, Node: 1}, {ReplicaID: 2, Node: 2}},
				},
			},
		},
	}
	answers := make([]health.Answer, 2)
	for i := range answers {
		r := api.Replica{
			RaftGroup: "t-0", Topic: "t", ReplicaID: uint64(i + 1), Role: "leader",
			Term: uint64(i + 1), State: "running",
		}
		answers[i].State = &api.State{Replicas: api.Replicas{Node: int32(i + 1), Replicas: []api.Replica{r}}}
	}
	v := health.Look(cl, answers)
	var short, wide bytes.Buffer
	if err := cmp.Or(printStatus(&short, &ui.Listing{}, v),
		printStatus(&wide, &ui.Listing{Output: "wide"}, v)); err != nil {
		t.Fatal(err)
	}
	if !v.Healthy || strings.Contains(short.String(), "\nt-0") {
		t.Errorf("%s", short.String())
	}
	testkit.Golden(t, "short", short.String())
	testkit.Golden(t, "wide", wide.String())

	cl.Nodes[0].Rack, cl.Nodes[1].Rack = "east", "west"
	testkit.Golden(t, "zones", printedStatus(t, health.Look(cl, answers)))
	answers[1].State.Replicas.Peers = []api.Peer{{Node: 1, Error: "i/o timeout"}}
	testkit.Golden(t, "a broken link", printedStatus(t, health.Look(cl, answers)))

	cl.Nodes = append(cl.Nodes, api.Node{ID: 3, Admin: "h:3", Rack: "east"})
	answers = []health.Answer{{}, answers[1], {}}
	answers[1].State.Replicas.WithoutQuorum = []api.MissingQuorum{
		{RaftGroup: "t-0", Voters: 2, Present: 1, Missing: []api.MissingVoter{{Node: 1}}},
	}
	testkit.Golden(t, "a lost majority", printedStatus(t, health.Look(cl, answers)))
}

func printedStatus(t *testing.T, v *health.View) string {
	t.Helper()
	var out bytes.Buffer
	if err := printStatus(&out, &ui.Listing{}, v); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// TestRecoverySummary: the summary speaks of empty groups only if there are any.
func TestRecoverySummary(t *testing.T) {
	rep := &restore.Report{RaftGroups: []restore.RaftGroup{{RaftGroup: "t-0", Outcome: restore.Kept}}}
	var kept, lost bytes.Buffer
	printGroups(&kept, &ui.Listing{}, rep)
	rep.RaftGroups = append(rep.RaftGroups, restore.RaftGroup{RaftGroup: "t-1", Outcome: restore.Lost})
	printGroups(&lost, &ui.Listing{}, rep)
	testkit.Golden(t, "all are kept", kept.String())
	testkit.Golden(t, "one is lost", lost.String())
}
