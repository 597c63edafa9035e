//go:build integration

package broker

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/transport"
)

// TestMessagesOfOlderReleases: nodes of older releases send these requests, and expect answers that begin like these,
// or are empty.
func TestMessagesOfOlderReleases(t *testing.T) {
	inVirtualTime(t, 1, func(t *testing.T, c *trio) {
		c.Start(1)
		c.serving(1)
		s := c.parts(1)
		from := transport.PeerInfo{Node: s.id, DirectoryID: s.dataDir.ID()}
		cluster := s.meta.Image().ClusterID
		versions := "\x00\x00\x00\x0b\x00\x12\x00\x00\x00\x00\x00\x07\x00\x01a" // ApiVersions with correlation id 7
		for _, m := range []struct{ method, request, answer string }{
			{"meta.submit", string(testkit.Must(metadata.Encode(&metadata.CreateTopics{}))), "\x00"},
			{"peers.reached", "", "\x00\x00\x00\x01"},
			{"peers.serving", "", "\x00\x00\x00\x01"},
			{"peers.progress", "", `{"created":`},
			{"leaders.elect", `[7]`, `{"7":{"`},
			{"leaders.remaining", "", `{"node":`},
			{"groups.loads", "\x01", ""},
			{"meta.store_of", "\x00\x00\x00\x01", string(from.DirectoryID[:])},
			{"boot.prepare", `{"cluster_id":"c"}`, "error: "},
			{"address.try", `{"node":1,"listener":"none","tls":true}`, "error: node 1 has no listener"},
			{"boot.commit", cluster, ""},
			{"boot.init", "", ""},
			{"boot.join", "", "error: "},
			{"partition.log_starts", "", ""},
			{"partition.spans", "\x07", ""},
			{"partition.peek", `[{"partition":77,"from":5}]`, `[{"offset":-1,`},
			{"txn.find", `{"producer_id":5,"epoch":1,"partitions":[77]}`, `{}`},
			{"share.ends", `{"partitions":[77]}`, `{"ends":{}}`},
			{"share.view", `[{"group":"am9icw==","partition":77,"state":"AQAA","max_locks":9}]`, `[{"waiting":-1,`},
			{
				"share.delayed",
				`{"group":"am9icw==","partitions":[77],"after":{"due":1,"partition":2,"offset":3},"limit":9}`,
				`{"jobs":null,"not_led":[77]}`,
			},
			{"share.remind", `[{"group":"am9icw==","shard":5,"partition":77}]`, ""},
			{"share.wakeup", `[18446744073709551615]`, "false"},
			{"share.letters", `{"partition":77,"batch":"AA=="}`, "error: UNKNOWN_TOPIC_OR_PARTITION"},
			{"group.lag_summaries", `{"77":5}`, "{}"},
			{
				"partition.fetchers", `[{"consumers":[{"id":1,"host":2,"from_ms":9,"to_ms":0}],"partitions":[77]}]`,
				`{"found":[[{"offset":0,"match":0}]]}`,
			},
			{"group.lag_history", `{"group":"billing"}`, "{}"},
			{"security.disconnect", `{"user":"anna"}`, `{"closed":0,"sessions":0}`},
			{"security.denied", "", "[]"},
			{"security.denied_since", "", `"2`},
			{"security.sessions", "", "null"},
			{"security.version", "", `{"index":`},
			{"clock.date", "", "946"}, // virtual time begins in the year 2000
			{"admin.state", "", `{"replicas":{"node":1,"version":"test",`},
			{"admin.report", "", "\x01"},
			{"admin.relayed_report", "1", "\x01"},
			{"admin.storage", `"AQAAAAAAAAAAAAAAAAAAAA"`, `{"object_store":false,"disk_bytes":0,"requests":{"get":0,`},
			{"debug.file", `"node.json"`, `{"build":`},
			{"debug.log_level", `{"level":"debug","seconds":1}`, "error: "},
			{"admin.clients", `{"throttled":true}`, "[]"},
			{"admin.clients", `{"user":"anna","address":"10.0.0.1","client_id":"a","topic":"t"}`, "[]"},
			{"admin.saturation", "", "null"},
			{"losses.batch_digest", `{"topic":"none","partition":0,"offset":5,"applied":7}`, "error: "},
			{"losses.copy", `[{"cause":"fork","node":2,"restored":3,"groups":["t-0"],"more":true}]`, ""},
			{"losses.accept", "false", `[{"cause":"fork","node":2,"restored":3,"groups":["t-0"],"more":true}]`},
			{"validation.senders", `"t"`, "[]"},
			{"admin.quorum", "", `{"term":`},
			{"backup.upload", `{"groups":[77],"forget":true}`, `{"snapshots":null}`},
			{"backup.watch", `[{"name":"none","groups":[77]}]`, `{}`},
			{"backup.upload", `{"groups":[77],"changed":true,"closed":{"77":5}}`, `{"snapshots":null}`},
			{"backup.sending", `[77]`, `false`},
			{"backup.repair", `{"77":2000000000}`, `{}`},
			{"backup.ends", `[77]`, `{}`},
			{"admin.snapshot", `{"topic":"none","partition":-1,"upload":false}`, `{"snapshots":null}`},
			{
				"admin.history", "\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x00\x00\x00\x00\x08",
				`{"first":8,"series":[[-1],[`,
			},
			{"kafka.request", "\x00\x0f" + `{"user":"anna"}` + versions, "\x00\x00"},
			{"kafka.unknown_groups", "\x00\x1f" + `{"user":"anna","groups":"AAo="}` + versions, "\x00\x00"},
			{"schema.unknown_groups", `{"method":"GET","path":"/subjects","groups":"\u0000\n"}`, `{"status":500,`},
			{"snapshot.done", "", "error: "},
			{"mirror.report", `{"mirror":"old","whole":true}`, `{"bytes_per_second":0}`},
			{"mirror.try", `{"name":"..","from":["a:1"],"cluster":""}`, `{"node":1,"error":"`},
			{"mirror.reach", `{"mirror":"old","addr":"a:1"}`, "error: "},
			{"clone.report", "", "{}"},
			{"upgrade.release", `{"index":1}`, `{"node":0,"version":"test","generation":`},
			{
				"clone.create", `{"topic":{"name":"..","id":"AQAAAAAAAAAAAAAAAAAAAA"},"principal":"User:a","host":""}`,
				`{"refused":"`,
			},
			{
				"clone.offsets", `{"step":"members","shard":7,"groups":[{"group":"g","offsets":[{"partition":1}]}]}`,
				"error: ",
			},
			{"mirror.old_producers", "", "null"},
			{"repair.read", `{"group":77,"file":"00000000000000000000.seg","at":61}`, ""},
			{"repair.index", `{"group":77,"file":"00000000000000000000.seg"}`, ""},
			{
				"repair.doubt", `{"group":77,"file":"00000000000000000000.seg","at":61}`,
				`"this node knows no partition with Raft group 77"`,
			},
			{"repair.state", "77", `{"applied":0,"complete":false,"history":{"epochs":null,"next":0}}`},
			{"repair.suspect", "77", ""},
			{"history.checked", "", "false"},
			{"recovery.speed_up", "0", ""},
			{"settings.file", "", `{"values":{}}`},
			{
				"stop.intent", `{"node":2,"stopping":true,"claim":true,"consent":true,"whole_cluster":true}`,
				`{"node":1,"claim":true}`, // it has just started
			},
			{"start.rehearse", "", "null"},
			{"start.dial_back", `{"node":2,"addr":"127.0.0.1:1"}`, `{"error":"`},
			{"upkeep.surplus", "", "{}"},
			{
				"probe.complain", `{"probe":"p","from":"127.0.0.1","address":"a:1","failing_ms":7,"reached":2}`,
				"error: ",
			},
			{"producers.full", `{"node":2,"percent":80}`, ""},
			{"tier.usable", "", "false"},
			{"tier.cold_topics", "", "null"},
			{"partition.cold_segments", `{"7":100}`, "null"},
			{
				"schema.request", `{"method":"GET","path":"/subjects","query":"a=b","user":"anna","addr":"10.0.0.1"}`,
				`{"status":500,"code":50004,"body":"`,
			},
			{"new", "", `error: unknown method "new"`},
		} {
			answer, err := s.network.Call(t.Context(), from, m.method, []byte(m.request))
			if err != nil {
				answer = []byte("error: " + err.Error())
				testkit.GoldenErr(t, m.method, err, testkit.MaskValue(from.DirectoryID.String(), "<own store>"))
			}
			if !strings.HasPrefix(string(answer), m.answer) || (m.answer == "" && len(answer) > 0) {
				t.Errorf("%s: %q, want %q", m.method, answer, m.answer)
			}
		}
	})
}

// recorded has the last request of each method that a node receives.
type recorded struct {
	transport.Handler
	requests *sync.Map
}

func (r recorded) Call(ctx context.Context, from transport.PeerInfo, method string, req []byte) ([]byte, error) {
	r.requests.Store(method, string(req))
	return r.Handler.Call(ctx, from, method, req)
}

// TestRequestsToOlderReleases: nodes of older releases expect these requests.
func TestRequestsToOlderReleases(t *testing.T) {
	inVirtualTime(t, 2, func(t *testing.T, c *trio) {
		var requests sync.Map
		c.Node(2).Net.Receive = func(h transport.Handler) transport.Handler { return recorded{h, &requests} }
		c.Start(1, 2)
		c.serving(1, 2)
		s := c.parts(1)
		silent := s.clients.Disconnect(t.Context(), "anna").Silent
		taken, err := s.source.Backups.TakeCheckpoints(t.Context(), "none", 3, false)
		if len(silent)+len(taken.Failed) > 0 || !errors.Is(err, api.ErrNotFound) {
			t.Errorf("nodes %v do not answer: %+v, %v", silent, taken, err)
		}
		for method, want := range map[string]string{
			"security.disconnect": `{"user":"anna"}`,
			"admin.snapshot":      `{"topic":"none","partition":3,"upload":false}`,
		} {
			if got, _ := requests.Load(method); got != want {
				t.Errorf("%s: %v, want %s", method, got, want)
			}
		}
	})
}

// TestCheckpointsOnAllNodes: one request takes the checkpoints of all nodes. It names a node that is away.
func TestCheckpointsOnAllNodes(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 5)
		for i := 1; i <= 3; i++ {
			c.records(i, 5)
		}
		take := func() (got api.TakenCheckpoints, nodes []int32) {
			c.must(1, http.MethodPost, "/v1/snapshots?nodes=all&topic=t", &got)
			for _, s := range got.Checkpoints {
				if s.RaftGroup != "t-0" || s.Index == 0 || s.Error != "" {
					t.Errorf("%+v", s)
				}
				nodes = append(nodes, s.Node)
			}
			return got, nodes
		}
		if got, nodes := take(); !slices.Equal(nodes, []int32{1, 2, 3}) || len(got.Failed) > 0 {
			t.Errorf("%+v", got)
		}
		for i := 1; i <= 3; i++ {
			if !slices.ContainsFunc(c.broker(i).Source().Backups.Checkpoints(), func(s api.Checkpoint) bool {
				return s.RaftGroup == "t-0" && s.Index > 0
			}) {
				t.Errorf("node %d has no snapshot", i)
			}
		}
		if code, text := c.ask(1, http.MethodPost, "/v1/snapshots?nodes=all&topic=none",
			nil); code != http.StatusNotFound {
			t.Errorf("a topic that does not exist: %d %s", code, text)
		}
		c.Stop(3)
		eventually(t, "node 3 is away", func() error {
			if c.parts(1).tr.Connected(3) {
				return errors.New("not yet")
			}
			return nil
		})
		if got, nodes := take(); !slices.Equal(nodes, []int32{1, 2}) || len(got.Failed) != 1 ||
			got.Failed[0].Node != 3 ||
			got.Failed[0].Error == "" {
			t.Errorf("without node 3: %+v", got)
		}
	})
}

// TestOldReleaseIsRecognized: a node of an older release does not know a method.
func TestOldReleaseIsRecognized(t *testing.T) {
	t.Parallel()
	s, _ := underFakeLeader(t, func(_ *fakePeer, _ context.Context, method string) ([]byte, error) {
		return nil, fmt.Errorf("%w %q", transport.ErrUnknownMethod, method)
	})
	eventually(t, "the error", func() error { // the connection may be new
		method := peers.Method[[]byte, []byte]{Name: "new", Timeout: time.Second}
		if _, err := method.Ask(t.Context(), s.self, 9, nil); !errors.Is(err, peers.ErrOldRelease) {
			return fmt.Errorf("%w, want %w", err, peers.ErrOldRelease)
		}
		return nil
	})
}
