package router

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
	"chronik/internal/schema/registry"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/storage/replicas"
)

// node is node 1, which has no replica of the topic. It also plays the other nodes.
type node struct {
	*Link
	transport.Sender
	peers.Cluster
	t     *testing.T
	sm    raftgroup.StateMachine
	index ident.Index
	// leader answers a forwarded request. calls has the nodes that got one.
	leader func(ctx context.Context, node ident.NodeID) (registry.Answer, error)
	calls  []ident.NodeID
	// unreadable is the result of ReadMetadata.
	unreadable error
}

func (*node) May(*acl.Client, acl.Operation, acl.Resource, string) bool  { return true }
func (*node) Sees(*acl.Client, acl.Operation, acl.Resource, string) bool { return true }
func (*node) Connected(ident.NodeID) bool                                { return true }

func (*node) MayUseSubject(*acl.Client, acl.Operation, string, audit.SubjectUse) bool { return true }

func (*node) Decide(*acl.Client, acl.Operation, acl.Resource, string) acl.Decision {
	return acl.Decision{Allowed: true}
}

func (*node) Confirm(context.Context, *acl.Client) error { return nil }

func (*node) Alive(ident.NodeID) bool              { return true }
func (n *node) ReadMetadata(context.Context) error { return n.unreadable }

func (n *node) Call(ctx context.Context, to ident.NodeID, _ string, _ []byte) ([]byte, error) {
	n.calls = append(n.calls, to)
	a, err := n.leader(ctx, to)
	return testkit.Must(json.Marshal(a)), err
}

func (n *node) Submit(_ context.Context, cmd metadata.Command) (any, error) {
	n.index++
	entry := raftgroup.Entry{Index: n.index, Term: 1, Data: testkit.Must(metadata.Encode(cmd))}
	reply := testkit.Must(n.sm.Apply([]raftgroup.Entry{entry}))[0].(*metadata.Reply)
	if reply.Err != nil {
		n.t.Fatal(reply.Err)
	}
	return reply.Result, nil
}

func runNode(t *testing.T, test func(n *node)) {
	synctest.Test(t, func(t *testing.T) {
		n, cache, yes := &node{t: t}, metadata.NewCache(), func() bool { return true }
		n.sm, _ = metadata.Open(cache)(nil, "", nil, nil)
		id := ident.DirectoryID{1}
		_, _ = n.Submit(t.Context(), &metadata.Genesis{
			ClusterID: "abcdefghijklmnopqrstuv", Coordinators: 1,
			Members: []metadata.GenesisMember{{Node: 1, DirectoryID: id, Replica: 1}},
		})
		_, _ = n.Submit(t.Context(), &metadata.RegisterBroker{
			Node: 1, DirectoryID: id, Previous: id, KafkaHost: "h", KafkaPort: 1, RaftAddr: "r", AdminAddr: "a",
		})
		n.Link = New(Options{
			Self: peers.Self{
				Cluster: n, Node: 1, Sender: n, Metadata: cache, Leaders: leaders.New(1),
				Wall: time.Now, Log: slog.New(slog.DiscardHandler),
			},
			Schemas: &replicas.Table[*registry.Registry]{}, Rights: n, Ready: yes,
			Claims: func(context.Context, []string) []string { return nil },
		})
		test(n)
	})
}

// elect creates the topic if it is missing, and lets a node lead it.
func (n *node) elect(leader ident.NodeID) {
	if n.partition() == nil {
		testkit.WantErr(n.t, n.RegistryOptions().Cluster.Prepare(n.t.Context()), registry.ErrAgain)
	}
	n.opt.Leaders.Observe(n.partition().RaftGroup, ident.Term(leader), leader)
}

// expect sends a request, and compares the status and the start of the body.
func (n *node) expect(method, path, body, want string) {
	n.t.Helper()
	w := httptest.NewRecorder()
	n.Serve(w, httptest.NewRequest(method, path, strings.NewReader(body)), &acl.Client{})
	if got := fmt.Sprint(w.Code, " ", w.Body); !strings.HasPrefix(got, want) {
		n.t.Fatalf("%s %s: got %s, want %s", method, path, got, want)
	}
}

const intSchema = `{"schema":"\"int\""}`

func TestOnlyAValidWriteCreatesTheTopic(t *testing.T) {
	runNode(t, func(n *node) {
		n.expect("GET", "/subjects", "", "200 []")
		n.expect("DELETE", "/subjects/a", "", `404 {"error_code":40401`)
		n.expect("POST", "/subjects/a/versions", `{"schema":"{"}`, `422 {"error_code":42201`)
		n.opt.Claims = func(_ context.Context, topics []string) []string { return topics }
		n.expect("POST", "/subjects/a/versions", intSchema, `422 {"error_code":42205,"message":"a mirror`)
		n.opt.Claims = func(context.Context, []string) []string { return nil }
		if n.partition() != nil {
			t.Fatal("the topic exists")
		}
		n.expect("POST", "/subjects/a/versions", intSchema, `500 {"error_code":50004`) // it never gets a leader
		if findings := n.RegistryOptions().Cluster.Findings(); n.partition() == nil || len(findings) > 0 {
			t.Fatal("rule G16:", n.partition(), findings)
		}
	})
}

func TestOldMetadataDoesNotShowAnEmptyRegistry(t *testing.T) { // rule G11
	runNode(t, func(n *node) {
		n.unreadable = errors.New("no majority")
		n.expect("GET", "/schemas/ids/1", "", `500 {"error_code":50004`)
		n.expect("GET", "/associations/resources/-/a", "", `404 {"error_code":404,`)
		n.expect("GET", "/schemas/types", "", `200 ["JSON","PROTOBUF","AVRO"]`)
	})
}

func TestDeletionIsNotRepeated(t *testing.T) { // rule G12
	runNode(t, func(n *node) {
		n.elect(2)
		failFirst := func(a registry.Answer, err error) {
			n.calls = nil
			n.leader = func(context.Context, ident.NodeID) (registry.Answer, error) {
				if len(n.calls) == 1 {
					return a, err
				}
				return registry.Success(1), nil
			}
		}
		failFirst(registry.Answer{}, errors.New("the connection has ended"))
		n.expect("POST", "/subjects/a/versions", intSchema, "200 1")
		failFirst(registry.Answer{}, errors.New("the connection has ended"))
		n.expect("DELETE", "/subjects/a", "", `500 {"error_code":50003`)
		failFirst(registry.Failure(registry.ErrAgain), nil)
		n.expect("DELETE", "/subjects/a", "", "200 1")
	})
}

func TestRequestLeavesASilentLeader(t *testing.T) {
	runNode(t, func(n *node) {
		n.elect(2)
		n.leader = func(ctx context.Context, to ident.NodeID) (registry.Answer, error) {
			if to == 2 {
				<-ctx.Done()
			}
			return registry.Success(to), ctx.Err()
		}
		began := time.Now()
		n.expect("GET", "/subjects", "", `500 {"error_code":50003`)
		if took := time.Since(began); took != answerWithin {
			t.Errorf("the error came after %v", took)
		}
		time.AfterFunc(time.Second, func() { n.elect(3) })
		n.expect("GET", "/subjects", "", "200 3")
	})
}

func TestLargeBodies(t *testing.T) {
	runNode(t, func(n *node) {
		for range maxLargeBodies + 1 {
			n.expect("PUT", "/config", strings.Repeat(" ", smallBody), `400 {"error_code":400`)
		}
		n.expect("PUT", "/config", strings.Repeat(" ", maxBody+1), `413 {"error_code":413`)
		n.hugeBody <- struct{}{}
		n.expect("PUT", "/config", strings.Repeat(" ", largeBody-1), `400 {"error_code":400`)
		n.expect("PUT", "/config", strings.Repeat(" ", largeBody), `500 {"error_code":50004`)
		for range maxLargeBodies {
			n.largeBodies <- struct{}{}
		}
		n.expect("PUT", "/config", strings.Repeat(" ", smallBody), `500 {"error_code":50004`)
		n.expect("PUT", "/config", "{}", `422 {"error_code":42203`)
	})
}

func TestStartingNodeRefusesNoLogin(t *testing.T) {
	runNode(t, func(n *node) {
		for ready, want := range map[bool]int{true: http.StatusUnauthorized, false: http.StatusInternalServerError} {
			n.opt.Ready = func() bool { return ready }
			w := httptest.NewRecorder()
			n.Refuse(w, httptest.NewRequest("GET", "/", nil), http.StatusUnauthorized, "wrong password")
			if w.Code != want || !json.Valid(w.Body.Bytes()) {
				t.Error(ready, w.Code, w.Body)
			}
		}
	})
}

func TestHeadersOfClients(t *testing.T) {
	runNode(t, func(n *node) {
		for accept, want := range map[string]string{
			"*/*": "application/vnd.schemaregistry.v1+json", "application/json": "application/json",
			"application/json, application/vnd.schemaregistry.v1+json": "application/vnd.schemaregistry.v1+json",
		} {
			w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/subjects/a/versions", nil)
			r.Header.Set("Accept", accept)
			n.Serve(w, r, &acl.Client{})
			if got := w.Header().Get("Content-Type"); got != want {
				t.Errorf("%s: %s", accept, got)
			}
		}
	})
}
