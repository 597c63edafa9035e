//go:build integration

package cluster

import (
	"bytes"
	"cmp"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/cli/ui"
	"chronik/internal/objstore/restore"
	"chronik/internal/server/health"
)

// The age of the newest snapshot does not hold for the groups that the newest restore point lacks.
func TestRestoreNamesGroupsThatAreBehind(t *testing.T) {
	var out strings.Builder
	now := time.Now()
	printKept(&out, &restore.Report{BackupAt: now, Behind: []string{"orders-0", "orders-3"}}, now)
	if got := out.String(); !strings.Contains(got, "lacks 2 partitions") ||
		!strings.Contains(got, "orders-0, orders-3") {
		t.Errorf("got %q", got)
	}
}

func TestBackupLine(t *testing.T) {
	now := time.Date(2026, 12, 22, 14, 29, 30, 0, time.FixedZone("", 3600))
	for want, b := range map[string]api.BackupState{
		"backup complete up to 14:29":                    {State: api.BackupComplete, CompleteUpTo: now.UTC()},
		"no backup, because object_store.url is not set": {State: api.BackupNone},
		"backup at risk, and not complete":               {State: api.BackupAtRisk},
		"backup at risk, and complete only up to 2026-12-21 14:29": {
			State: api.BackupAtRisk, CompleteUpTo: now.AddDate(0, 0, -1),
		},
	} {
		if got := BackupLine(b, now); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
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
	if err := v.verdict(); err == nil || !strings.Contains(err.Error(), "not all replicas were compared: node 2: ") {
		t.Errorf("%v", err)
	}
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
	if !strings.HasPrefix(short.String(), "healthy: 2 nodes, 1 partition") || strings.Contains(short.String(), "t-0") {
		t.Errorf("%s", short.String())
	}
	if n := strings.Count(wide.String(), "old leader"); n != 1 || strings.Count(wide.String(), "  leader") != 1 {
		t.Errorf("%s", wide.String())
	}

	cl.Nodes[0].Rack, cl.Nodes[1].Rack = "east", "west"
	if got := statusWords(t, health.Look(cl, answers)); !strings.Contains(got, "not survive the loss of node 1 or 2") ||
		!strings.HasSuffix(got, "LOSS STOPS east 1 1 west 2 1") {
		t.Error(got)
	}
	answers[1].State.Replicas.Peers = []api.Peer{{Node: 1, Error: "i/o timeout"}}
	if got := statusWords(t, health.Look(cl, answers)); !strings.HasSuffix(got, "LAST ERROR 2 to 1 i/o timeout") {
		t.Error(got)
	}
}

func statusWords(t *testing.T, v *health.View) string {
	t.Helper()
	var out bytes.Buffer
	if err := printStatus(&out, &ui.Listing{}, v); err != nil {
		t.Fatal(err)
	}
	return strings.Join(strings.Fields(out.String()), " ")
}

// TestRecoverySummary: the summary speaks of empty groups only if there are any.
func TestRecoverySummary(t *testing.T) {
	rep := &restore.Report{RaftGroups: []restore.RaftGroup{{RaftGroup: "t-0", Outcome: restore.Kept}}}
	var kept, lost bytes.Buffer
	printGroups(&kept, &ui.Listing{}, rep)
	rep.RaftGroups = append(rep.RaftGroups, restore.RaftGroup{RaftGroup: "t-1", Outcome: restore.Lost})
	printGroups(&lost, &ui.Listing{}, rep)
	if strings.Contains(kept.String(), "empty") ||
		!strings.Contains(lost.String(),
			"1 Raft group kept, 1 lost, 0 corrupt; the lost and corrupt ones start again, empty") {
		t.Errorf("%s%s", kept.String(), lost.String())
	}
}
