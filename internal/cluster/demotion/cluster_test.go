package demotion

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/base/task"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// fault is what is wrong with one node.
type fault struct {
	// data and log are the times for a sync.
	data, log time.Duration
	diskError error
	// logHangs: only the raftlog's own write hangs.
	logHangs bool
	// loss is the share of the pings that take 200 ms. distance is added to all.
	loss     float64
	distance time.Duration
	// largeLostFrom has the nodes whose large frames do not arrive here.
	largeLostFrom []ident.NodeID
	// writes is the number of bytes that it writes in a second.
	writes            int64
	dead, unreachable bool
	rejoins           bool
	// deafTo is a node from which no frame arrives here.
	deafTo ident.NodeID
	since  time.Time
}

// cluster is a set of Judges in virtual time.
type cluster struct {
	t      *testing.T
	judges map[ident.NodeID]*Judge
	mu     sync.Mutex
	faults map[ident.NodeID]fault
}

// host is the machine of one Judge.
type host struct {
	peers.Cluster
	c  *cluster
	id ident.NodeID
}

func (host) Connected(ident.NodeID) bool { return true }

func (h host) Send(to ident.NodeID, class transport.Class, bufs ...[]byte) bool {
	there := h.c.fault(to)
	lost := len(bufs[0]) > 1400 && slices.Contains(there.largeLostFrom, h.id)
	if !lost && there.deafTo != h.id && !there.dead && !h.c.fault(h.id).dead {
		h.c.judges[to].Saw(h.id, class, len(bufs[0]))
		testkit.NoErr(h.c.t, h.c.judges[to].Frame(h.id, bufs[0]))
	}
	return true
}

func (h host) Call(ctx context.Context, to ident.NodeID, _ string, _ []byte) ([]byte, error) {
	here, there := h.c.fault(h.id), h.c.fault(to)
	took := time.Millisecond + here.distance + there.distance
	if rand.Float64() < here.loss+there.loss {
		took += 200 * time.Millisecond
	}
	if here.dead || there.dead {
		took = time.Hour
	}
	task.Sleep(ctx, took)
	return nil, ctx.Err()
}

func (h host) options(ctx context.Context) Options {
	fs := vfs.NewCrashableMem()
	testkit.Mkdirs(h.c.t, fs, "/data", "/log")
	log := slog.New(slog.DiscardHandler)
	return Options{
		Self: peers.Self{
			Cluster: h, Node: h.id, Sender: h, Log: log, Jobs: jobs.NewRunner(log, nil),
		},
		FS: testkit.Watch(fs, func(op testkit.Op) error {
			if err := h.c.fault(h.id).diskError; err != nil {
				return err
			}
			for began := time.Now(); op.Kind == testkit.OpSyncData; {
				f := h.c.fault(h.id)
				takes := map[string]time.Duration{"/data": f.data, "/log": f.log}[path.Dir(op.Path)]
				if time.Since(began) >= takes || !task.Sleep(ctx, min(takes, 100*time.Millisecond)) {
					break
				}
			}
			return nil
		}),
		DataDir: "/data", LogDir: "/log",
		LogWriting: func() time.Duration {
			if f := h.c.fault(h.id); f.logHangs {
				return time.Since(f.since)
			}
			return 0
		},
		Work: func() Work {
			f := h.c.fault(h.id)
			return Work{DiskBytes: f.writes * int64(time.Since(f.since).Seconds())}
		},
		Rejoining:   func() bool { return h.c.fault(h.id).rejoins },
		Unreachable: func() string { return map[bool]string{true: "no client"}[h.c.fault(h.id).unreachable] },
	}
}

func metadataOf(t *testing.T, nodes int) *metadata.Cache {
	t.Helper()
	cache := metadata.NewCache()
	sm := testkit.Must(metadata.Open(cache)(nil, "g1", nil, nil))
	commands := []metadata.Command{&metadata.Genesis{
		ClusterID: "c", Coordinators: 1, Level: 1,
		Members: []metadata.GenesisMember{{Node: 1, DirectoryID: ident.DirectoryID{1}, Replica: 1}},
	}}
	for n := 1; n <= nodes; n++ {
		commands = append(commands, &metadata.RegisterBroker{
			Node: ident.NodeID(n), DirectoryID: ident.DirectoryID{byte(n)}, KafkaHost: "127.0.0.1", KafkaPort: 9092,
			RaftAddr: "127.0.0.1:9192",
		})
	}
	for i, c := range commands {
		entry := raftgroup.Entry{Index: ident.Index(i + 1), Term: 1, Data: testkit.Must(metadata.Encode(c))}
		_, err := sm.Apply([]raftgroup.Entry{entry})
		testkit.NoErr(t, err)
	}
	return cache
}

func inCluster(t *testing.T, nodes int, demote bool, test func(c *cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, judges: map[ident.NodeID]*Judge{}, faults: map[ident.NodeID]fault{}}
		cache := metadataOf(t, nodes)
		for n := range ident.NodeID(nodes) {
			opt := host{c: c, id: n + 1}.options(t.Context())
			opt.Metadata, opt.Demote = cache, demote
			c.judges[n+1] = New(opt)
		}
		for _, j := range c.judges {
			go j.Run(t.Context())
		}
		test(c)
	})
}

func (c *cluster) fault(node ident.NodeID) fault {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.faults[node]
}

func (c *cluster) set(node ident.NodeID, f fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f.since = time.Now()
	c.faults[node] = f
}

// seen returns what node 1 says about all nodes, such as "[2 disk_slow demoted]".
func (c *cluster) seen() string {
	var all []string
	for n := range ident.NodeID(len(c.judges)) {
		switch s := c.judges[1].Degradation(n + 1); {
		case s == nil:
		case s.Cause == api.Flapping:
			all = append(all, fmt.Sprint(n+1, " flaps"))
		case s.RecoverySeconds > 0:
			all = append(all, fmt.Sprint(n+1, " recovers"))
		case s.Demoted:
			all = append(all, fmt.Sprint(n+1, " ", s.Cause, " demoted"))
		default:
			all = append(all, fmt.Sprint(n+1, " ", s.Cause, " ", s.KeptBecause))
		}
	}
	return fmt.Sprint(all)
}

// await returns the seconds until seen returns want.
func (c *cluster) await(want string, mostSeconds float64) float64 {
	c.t.Helper()
	began := time.Now()
	for c.seen() != want {
		if time.Since(began).Seconds() > mostSeconds {
			c.t.Fatalf("after %v s: %s, want %s", mostSeconds, c.seen(), want)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return time.Since(began).Seconds()
}

func (c *cluster) expectDemotions(want int64) {
	c.t.Helper()
	var got int64
	for _, j := range c.judges {
		got += j.demotions.Load()
	}
	if got != want {
		c.t.Errorf("%d demotions, want %d", got, want)
	}
}
