package admin

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/upgrade"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
)

// fake is an empty node.
type fake struct{ t *testing.T }

func (f *fake) Node() int32                            { return 1 }
func (f *fake) Ready() error                           { return nil }
func (f *fake) CaughtUp(context.Context) (bool, error) { return true, nil }
func (f *fake) Objection() error                       { return nil }
func (f *fake) Warnings() []string                     { return nil }
func (f *fake) Cluster() api.Cluster                   { return api.Cluster{} }
func (f *fake) Replicas() api.Replicas                 { return api.Replicas{} }
func (f *fake) Health(context.Context) api.Health      { return api.Health{} }

func (f *fake) ClusterUpTo(int) api.Cluster                { return api.Cluster{} }
func (f *fake) Status(bool) api.Status                     { return api.Status{} }
func (f *fake) WriteReplicaMetrics(io.Writer) error        { return nil }
func (f *fake) Mirrors() (Mirrors, error)                  { return nil, api.ErrUnavailable }
func (f *fake) Audit() *audit.Log                          { return nil }
func (f *fake) Confirm(context.Context, *acl.Client) error { return nil }
func (f *fake) Overview(context.Context) adminapi.Overview { return adminapi.Overview{} }

func (f *fake) History(_ context.Context, since int64) api.History {
	if since < 0 {
		f.t.Errorf("history since %d", since)
	}
	return api.History{}
}

func (f *fake) LagHistory(context.Context, *string, bool) api.LagHistory { return api.LagHistory{} }

func (f *fake) Kafka(c *acl.Client) (*kgo.Client, error) {
	if c == nil {
		f.t.Error("a Kafka client without a user")
	}
	return nil, api.ErrUnavailable
}

func (f *fake) AskRegistry(context.Context, *acl.Client, string, string) (int, []byte) {
	return http.StatusInternalServerError, []byte(`{"error_code":50004,"message":"no leader"}`)
}

func (f *fake) Registry() (Registry, error) { return silentRegistry{}, nil }

// silentRegistry is a registry without a leader.
type silentRegistry struct{ Registry }

func (silentRegistry) Serve(w http.ResponseWriter, _ *http.Request, _ *acl.Client) {
	w.WriteHeader(http.StatusServiceUnavailable)
}

func (f *fake) Sizes(context.Context) api.PartitionSizes { return nil }

func (f *fake) TopicStorage(context.Context, string) (api.TopicStorage, error) {
	return api.TopicStorage{}, nil
}

func (f *fake) StateOf(_ context.Context, node int32) (api.State, error) {
	if node < 1 {
		f.t.Errorf("state of node %d", node)
	}
	return api.State{}, nil
}

func (f *fake) PendingGroups(producer int64) []string {
	if producer < 0 {
		f.t.Errorf("groups of producer %d", producer)
	}
	return nil
}

func (f *fake) Transfers() []api.Transfer { return nil }

func (f *fake) Disconnect(context.Context, string) api.Disconnected { return api.Disconnected{} }

func (f *fake) Sessions(context.Context) api.Sessions { return api.Sessions{} }

func (f *fake) Denied() []api.Refusal { return nil }

func (f *fake) ClusterDenied(context.Context) api.Refusals { return api.Refusals{} }

func (f *fake) ExplainToken(context.Context, string, bool) (api.TokenVerdict, error) {
	return api.TokenVerdict{}, nil
}

func (f *fake) Security() api.Security { return api.Security{} }

func (f *fake) Digest(_ context.Context, _ string, partition int32, from, to int64) (api.Digest, error) {
	if partition < 0 || from < -1 || to < -1 {
		f.t.Errorf("digest of partition %d from %d to %d", partition, from, to)
	}
	return api.Digest{}, api.ErrNotFound
}

func (f *fake) Checkpoints() []api.Checkpoint          { return nil }
func (f *fake) ObjectStore() *api.ObjectStore          { return nil }
func (f *fake) Backups(context.Context) api.BackupList { return api.BackupList{} }

func (f *fake) TakeCheckpoint(_ context.Context, _ string, partition int32, _ bool) ([]api.Checkpoint, error) {
	if partition < -1 {
		f.t.Errorf("checkpoint of partition %d", partition)
	}
	return nil, nil
}

func (f *fake) BackupTopics(context.Context) (api.BackupTopics, error) {
	return api.BackupTopics{}, nil
}

func (f *fake) RecoveryPoints(context.Context) (api.RecoveryPoints, error) {
	return api.RecoveryPoints{}, nil
}

func (f *fake) Forget(_ context.Context, topic string, _ bool) (api.Forgotten, error) {
	return api.Forgotten{Topic: topic}, nil
}

func (f *fake) Complain(_ context.Context, node int32, c api.Complaint) (api.ComplaintReceipt, error) {
	if node < 1 || c.Probe == "" || len(c.Probe) > maxProbeName || c.FailingMs < 0 {
		f.t.Errorf("a complaint about node %d: %+v", node, c)
	}
	return api.ComplaintReceipt{}, nil
}

func (*fake) NoteCorruption([]ident.RaftGroupID, string) (api.CorruptionReport, error) {
	return api.CorruptionReport{}, nil
}

func (f *fake) NoteDrill(restore time.Duration, problem string) (api.Drills, error) {
	if (restore < 0) == (problem == "") {
		f.t.Errorf("a drill of %v with the problem %q", restore, problem)
	}
	return api.Drills{}, nil
}

func (f *fake) TakeCheckpoints(_ context.Context, _ string, partition int32, _ bool) (api.TakenCheckpoints, error) {
	if partition < -1 {
		f.t.Errorf("checkpoints of partition %d", partition)
	}
	return api.TakenCheckpoints{}, nil
}

func (f *fake) Release(context.Context, []string, bool) (api.Release, error) {
	return api.Release{}, nil
}

func (f *fake) Rebalance(context.Context, bool) (api.Rebalance, error) {
	return api.Rebalance{}, api.ErrUnavailable
}

func (f *fake) Moves(context.Context) api.Moves { return api.Moves{} }

func (f *fake) Upgrade(context.Context, upgrade.Decision, bool) (api.Upgrade, error) {
	return api.Upgrade{}, nil
}

func (f *fake) SetMaintenance(ctx context.Context, node int32, _, _ bool) (api.Leaderships, error) {
	return f.Leaderships(ctx, node)
}

func (f *fake) Leaderships(_ context.Context, node int32) (api.Leaderships, error) {
	return api.Leaderships{Node: node}, nil
}

func (f *fake) MayStop(_ context.Context, q api.StopQuestion) (api.StopCheck, error) {
	if len(q.Nodes) == 0 || q.Nodes[0] < 1 {
		f.t.Errorf("stop of q.Nodes %v", q.Nodes)
	}
	return api.StopCheck{Nodes: q.Nodes}, nil
}

func (f *fake) Drain(_ context.Context, node int32, _, _ bool) (api.Plan, error) {
	if node < 1 {
		f.t.Errorf("drain of node %d", node)
	}
	return api.Plan{}, nil
}

func (f *fake) RemoveNode(_ context.Context, node int32) error {
	if node < 1 {
		f.t.Errorf("removal of node %d", node)
	}
	return hint.With(fmt.Errorf("node %d has replicas: %w", node, api.ErrRefused), "drain it")
}

func (f *fake) ReadmitNode(_ context.Context, node int32, _ bool) (bool, error) {
	if node < 1 {
		f.t.Errorf("readmission of node %d", node)
	}
	return true, nil
}

func (f *fake) SetReplication(_ context.Context, topic string, factor int, _ bool) (api.Plan, error) {
	if topic == "" || factor < 1 {
		f.t.Errorf("%d replicas of topic %q", factor, topic)
	}
	return api.Plan{}, nil
}

func (f *fake) Clone(_ context.Context, _ *acl.Client, req api.CloneRequest) (api.Cloned, error) {
	if req.As == "" && req.At.IsZero() && !req.Last {
		f.t.Errorf("a clone without a name: %+v", req)
	}
	return api.Cloned{}, nil
}

func (f *fake) Compact(_ context.Context, topic string, partition int32, _ bool) (api.Compactions, error) {
	if topic == "" || partition < -1 {
		f.t.Errorf("compaction of partition %d of topic %q", partition, topic)
	}
	return api.Compactions{}, nil
}

// FuzzRequest: every HTTP request gets a status, and JSON if the status is 200. Only parameters
// within their limits reach the node.
func FuzzRequest(f *testing.F) {
	testkit.AddCorpus(f)
	for _, target := range []string{
		"GET /healthz", "GET /readyz", "GET /readyz?replicas=caught-up", "GET /v1/cluster", "GET /v1/replicas",
		"GET /v1/transfers", "GET /v1/denied", "GET /v1/security", "GET /v1/health", "GET /v1/overview",
		"GET /v1/topics/a/records?from=3", "POST /v1/groups/reset?group=g", "GET /v1/history?since=-3",
		"GET /v1/state?node=2", "GET /v1/state?node=0", "GET /v1/snapshots?archived=false",
		"POST /v1/topics/a/settings?config=retention.ms=1&delete_config=b",
		"GET /v1/groups/settings?group=g", "POST /v1/groups/settings?group=g&config=a=1&dry_run=true",
		"POST /v1/transactions/abort?transactional_id=a&since=2026-12-24T18:00:00Z",
		"GET /v1/digest?topic=a&partition=1&from=0&to=10", "GET /v1/digest?partition=-1&from=x",
		"POST /v1/snapshots?topic=a&partition=0&upload=true", "POST /v1/snapshots?nodes=all",
		"POST /v1/snapshots?nodes=2",
		"POST /v1/cluster/rebalance?dry_run=true", "POST /v1/cluster/rebalance?dry_run=1", "GET /v1/cluster/moves",
		"POST /v1/cluster/nodes/3/drain?cancel=true", "POST /v1/cluster/nodes/-3/drain?cancel=2",
		"POST /v1/cluster/nodes/3/remove",
		"POST /v1/topics/a/replication?factor=3&dry_run=true", "POST /v1/topics/a/replication",
		"POST /v1/topics//replication?factor=0",
		"POST /v1/topics/a/compact?partition=3&wait=true", "POST /v1/topics/a/compact?partition=-3",
		"GET /v1/../v1//digest?partition=%zz", "GET /metrics",
	} {
		f.Add([]byte(target + " HTTP/1.1\r\nHost: a\r\n\r\n"))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		r, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(b)))
		if err != nil || strings.Contains(r.URL.Path, "/debug/") { // profiles take their time
			return
		}
		w := httptest.NewRecorder()
		newServer(&fake{t}).http.Handler.ServeHTTP(w, r)
		if w.Code < 200 || w.Code > 599 {
			t.Fatalf("status %d", w.Code)
		}
		if w.Header().Get("Content-Type") == "application/json" &&
			(w.Code != http.StatusOK || !json.Valid(w.Body.Bytes())) {
			t.Fatalf("status %d with %q", w.Code, w.Body)
		}
	})
}
