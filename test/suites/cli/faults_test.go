//go:build long

package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// faulty is a cluster with the topic orders and the group billing, and a client whose connections outlast the faults.
type faulty struct {
	*harness.Cluster
	t       *testing.T
	control string
	client  *kgo.Client
	acked   int
}

// faultAnswer is an answer of the control server.
type faultAnswer struct {
	Node, From int
	Nodes      []int
	Kept       []int
	Unused     []unusedError `json:"unused_errors"`
	Error      string
}

// TestFaults checks the effect of each fault on a secure cluster, and that no acknowledged record is lost.
func TestFaults(t *testing.T) {
	t.Parallel()
	f := &faulty{Cluster: harness.Start(t, harness.Options{Secure: true, Faults: true}), t: t}
	f.Eventually(time.Minute, "dev names the control server", func() error {
		out, err := os.ReadFile(filepath.Join(f.Dir, "dev.out"))
		if f.control = string(regexp.MustCompile(`http://\S+/\w{26}`).Find(out)); f.control == "" {
			return fmt.Errorf("dev has printed %q: %w", out, err)
		}
		return nil
	})
	f.CreateTopic("orders", 1)
	f.client = f.Client()
	f.write(f.client)
	offsets := kadm.Offsets{}
	offsets.AddOffset("orders", 0, 1, -1)
	testkit.NoErr(t, kadm.NewClient(f.client).CommitAllOffsets(t.Context(), "billing", offsets))

	f.refused("/kill?topic=order")
	f.refused("/kill?topic=orders&partition=1")
	f.refused("/kill?group=biling")
	f.refused("/move-leader?topic=orders&to=4")
	f.failNext()
	f.moves()
	f.slowDown()
	f.cutOff()
	f.freeze()
	f.restart()
	f.write(f.client)
	testkit.NoErr(t, f.CheckRecords("orders", 0, f.acked, func(n int) string { return fmt.Sprint(n) }))
}

func (f *faulty) try(route string) (a faultAnswer) {
	f.t.Helper()
	resp, err := http.Post(f.control+route, "", nil)
	testkit.NoErr(f.t, err)
	defer func() { _ = resp.Body.Close() }()
	testkit.NoErr(f.t, json.NewDecoder(resp.Body).Decode(&a))
	if (resp.StatusCode == http.StatusOK) != (a.Error == "") {
		f.t.Errorf("%s: status %d with %+v", route, resp.StatusCode, a)
	}
	return a
}

func (f *faulty) post(format string, args ...any) faultAnswer {
	f.t.Helper()
	a := f.try(fmt.Sprintf(format, args...))
	if a.Error != "" {
		f.t.Fatalf("%s: %s", fmt.Sprintf(format, args...), a.Error)
	}
	return a
}

func (f *faulty) refused(route string, masks ...testkit.Mask) {
	f.t.Helper()
	a := f.try(route)
	if a.Error == "" {
		f.t.Errorf("%s is not refused: %+v", route, a)
	}
	golden(f.t, route, a.Error, masks...)
}

// maskDigits hides the node that a test has found as a leader.
var maskDigits = testkit.MaskPattern(`\b\d\b`, "<n>")

func (f *faulty) dev(args ...any) string {
	f.t.Helper()
	return f.Must(append(strings.Fields("dev "+fmt.Sprintln(args...)), "--data-dir", f.Dir)...)
}

func (f *faulty) says(args ...any) {
	f.t.Helper()
	golden(f.t, fmt.Sprintln(args...), f.dev(args...), maskDigits, testkit.MaskValue(f.Dir, "<cluster>"))
}

// wantState checks the state of a node in 'dev ps', and that its log names the fault.
func (f *faulty) wantState(node int, state string) {
	f.t.Helper()
	if ps := f.dev("ps"); strings.Fields(strings.Split(ps, "\n")[node])[2] != state {
		f.t.Errorf("node %d is not %s:\n%s", node, state, ps)
	}
	if state != "ready" && !strings.Contains(f.NodeLog(node), "faults="+state+"\n") {
		f.t.Errorf("the log of node %d does not say %s", node, state)
	}
}

func (f *faulty) write(cl *kgo.Client) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	record := &kgo.Record{Topic: "orders", Value: fmt.Append(nil, f.acked)}
	testkit.NoErr(f.t, cl.ProduceSync(ctx, record).FirstErr())
	f.acked++
}

// ping sends a request that a node answers alone.
func (f *faulty) ping(node int, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(f.t.Context(), limit)
	defer cancel()
	_, err := f.client.Broker(node).Request(ctx, kmsg.NewPtrMetadataRequest())
	return err
}

// failNext checks that all nodes share the errors, and that a failed request stores nothing.
func (f *faulty) failNext() {
	failed := func() (n int) {
		for node := 1; node <= 3; node++ {
			req := kmsg.NewPtrMetadataRequest()
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("orders")}}
			resp := testkit.Must(req.RequestWith(f.t.Context(), f.client.Broker(node)))
			if resp.Topics[0].ErrorCode == kerr.LeaderNotAvailable.Code {
				n++
			}
		}
		return n
	}
	f.post("/fail-next?request=Metadata&error=LEADER_NOT_AVAILABLE&count=1000")
	if n := failed(); n != 3 {
		f.t.Errorf("%d of 3 nodes have answered with the error", n)
	}
	f.post("/heal")
	if n := failed(); n != 0 {
		f.t.Errorf("%d nodes have answered with the error after heal", n)
	}

	f.says("fail-next --request Produce --error INVALID_RECORD")
	f.post("/fail-next?request=Produce&error=NOT_LEADER_OR_FOLLOWER&count=2")
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	err := f.client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("refused")}).FirstErr()
	testkit.WantErr(f.t, err, kerr.InvalidRecord)
	f.write(f.client) // the client retries
	logs := f.NodeLog(1) + f.NodeLog(2) + f.NodeLog(3)
	if n := len(regexp.MustCompile(`error injected.* api=Produce`).FindAllString(logs, -1)); n != 3 {
		f.t.Errorf("the logs name %d injected errors, want 3", n)
	}
}

// moves checks that the new leader and the new coordinator serve a client as soon as the answer has come.
func (f *faulty) moves() {
	a := f.post("/move-leader?topic=orders")
	meta, err := kmsg.NewPtrMetadataRequest().RequestWith(f.t.Context(), f.client.Broker(a.From))
	testkit.NoErr(f.t, err)
	if got := meta.Topics[0].Partitions[0]; a.Node == a.From || int(got.Leader) != a.Node ||
		got.Replicas[0] != got.Leader {
		f.t.Errorf("after %+v, clients see %+v", a, got)
	}
	if again := f.post("/move-leader?topic=orders&to=%d", a.Node); again.Node != a.Node || again.From != a.Node {
		f.t.Errorf("the move to the present leader answers %+v", again)
	}
	f.write(f.client)

	a = f.post("/move-coordinator?group=billing")
	fetch := kmsg.NewPtrOffsetFetchRequest()
	fetch.Groups = []kmsg.OffsetFetchRequestGroup{{Group: "billing", MemberEpoch: -1}}
	for node, serves := range map[int]bool{a.Node: true, a.From: false} {
		got, err := fetch.RequestWith(f.t.Context(), f.client.Broker(node))
		if err != nil || (got.Groups[0].ErrorCode == 0) != serves {
			f.t.Errorf("after %+v, node %d answers %+v, %v", a, node, got, err)
		}
	}
}

func (f *faulty) slowDown() {
	const delay = 150 * time.Millisecond
	node := f.post("/slow-down?topic=orders&delay=%v", delay).Node
	f.wantState(node, "slow+150ms")
	began := time.Now()
	f.write(f.client)
	if took := time.Since(began); took < 2*delay { // the request is late, and so are the answers of the followers
		f.t.Errorf("a write took only %v", took)
	}
	f.Eventually(time.Minute, "the slow node is demoted", func() error {
		if !strings.Contains(f.NodeLog(node), "this node is degraded") {
			return errors.New("its log does not say so")
		}
		return nil
	})
	f.dev("heal", node)
	f.wantState(node, "ready")
	f.post("/move-leader?topic=orders") // in case that it still leads
	f.post("/move-leader?topic=orders&to=%d", node)
}

// cutOff checks that the others replace a leader that still answers its clients.
func (f *faulty) cutOff() {
	node := f.post("/cut-off?topic=orders").Node
	f.wantState(node, "cut-off")
	f.says("cut-off", node)
	testkit.NoErr(f.t, f.ping(node, time.Minute))
	f.write(f.client)
	if leader := f.post("/heal?topic=orders").Node; leader == node {
		f.t.Errorf("node %d is cut off, and still counts as the leader", node)
	}
	f.refused(fmt.Sprintf("/move-leader?topic=orders&to=%d", node), maskDigits)

	// The node itself knows neither the leaders nor the new topic, so the command must prefer the others.
	f.Must("topic", "create", "unseen", "--partitions", "1", "--bootstrap", f.Node(1+node%3).Kafka)
	var isolated *api.Problem
	f.Eventually(time.Minute, "health names the cause", func() error {
		out, _ := f.CLI("health", "--json", "--admin", f.Node(node).Admin) // it fails, because of the problem
		var h api.Health
		err := json.Unmarshal([]byte(out), &h)
		isolated = problemOf(h, finding.NodeIsolated.Name)
		if isolated == nil || !slices.Equal(isolated.Nodes, []int32{int32(node)}) || !strings.Contains(out, "unseen-0") ||
			problemOf(h, finding.NoLeader.Name) != nil {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	golden(f.t, "health", isolated.Text, maskNodes, testkit.MaskPattern(`: .*`, ": <cause>"))
	f.dev("cut-off --clients", node)
	if f.ping(node, 100*time.Millisecond) == nil {
		f.t.Error("a node that is cut off from its clients has answered")
	}
	if healed := f.post("/heal").Nodes; !slices.Equal(healed, []int{node}) {
		f.t.Errorf("healed %v, want node %d", healed, node)
	}
	if a := f.post("/move-leader?topic=orders&to=%d", node); a.Node != node {
		f.t.Errorf("the healed node does not lead: %+v", a)
	}
}

func (f *faulty) freeze() {
	node := f.post("/freeze?topic=orders").Node
	f.wantState(node, "frozen")
	if f.ping(node, 100*time.Millisecond) == nil {
		f.t.Error("a frozen node has answered")
	}
	f.refused(fmt.Sprintf("/cut-off?node=%d", node), maskDigits)
	leader := f.post("/heal?topic=orders").Node
	if leader == node {
		f.t.Fatalf("node %d is frozen, and still counts as the leader", node)
	}
	f.dev("heal", node)
	// The others leave a silent node out of their metadata, so the client may not know it for a moment.
	f.Eventually(time.Minute, "the healed node answers", func() error { return f.ping(node, time.Minute) })
	f.write(f.client)
}

// restart checks that a new process has no faults, and that reset repairs all.
func (f *faulty) restart() {
	f.dev("freeze 1")
	f.dev("restart 1 --wait 1m")
	f.wantState(1, "ready")
	killed := f.post("/kill?group=billing").Node
	f.refused(fmt.Sprintf("/freeze?node=%d", killed), maskDigits)
	f.says("wipe", killed)
	f.says("wipe", killed)
	f.post("/wipe?node=%d", killed)
	slow := f.post("/slow-down?node=%d", killed%3+1).Node
	if changed := f.post("/reset").Nodes; !slices.Equal(changed, []int{min(killed, slow), max(killed, slow)}) {
		f.t.Errorf("reset has changed %v, want nodes %d and %d", changed, killed, slow)
	}
	f.wantState(killed, "ready")
	f.post("/kill?node=%d", slow) // from now on, the majority needs the replicas of the wiped node
}

func TestDevWithoutFaults(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.Must("dev", "restart", "1", "--data-dir", c.Dir)
	complains(t, c, 1, "", "dev", "freeze", "1", "--data-dir", c.Dir)
}

// TestNoFaultsOutsideDev checks that a node of 'chronik start' takes no faults, even if a dev.json names it.
func TestNoFaultsOutsideDev(t *testing.T) {
	t.Parallel()
	exe, dir := harness.Binary(t), t.TempDir()
	n := harness.Run(t, harness.NewNode(t, exe, filepath.Join(dir, "node-1"))).Node
	n.ID = 1
	text, err := json.Marshal(map[string]any{"nodes": []harness.Node{n}})
	testkit.NoErr(t, err)
	testkit.NoErr(t, os.WriteFile(filepath.Join(dir, "dev.json"), text, 0o600))
	for _, command := range []string{
		"freeze 1", "cut-off 1 --clients", "slow-down 1", "move-leader --topic t",
		"fail-next --request Produce --error INVALID_RECORD",
	} {
		r := run(t, exe, nil, nil, append(strings.Fields("dev "+command), "--data-dir", dir)...)
		if r.code != 1 {
			t.Errorf("%s: %+v", command, r)
		}
		golden(t, command, r.errs)
	}
}
