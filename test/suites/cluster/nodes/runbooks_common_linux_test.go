//go:build long

package nodes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/security/certs"
	"chronik/test/lib/harness"
)

// This file has the scenes of TestRunbooks in which no data is lost.

func nodeIsDown(s *scene) {
	s.start(harness.Options{})
	s.Stop(2)

	s.see("chronik health", 1)
	s.do("journalctl")
	s.do("systemctl start")
	s.do("health --wait")
}

func majorityIsDown(s *scene) {
	s.start(harness.Options{})
	s.Kill(2)
	s.Kill(3)

	s.see("status --admin", 0)
	s.do("systemctl start")
	s.do("health --wait")
	expect(s.t, s.Cluster, "orders", 0, 10)
}

// keep repeats f until the scene ends, or until the returned function is called.
func (s *scene) keep(f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for ctx.Err() == nil {
			f(ctx)
		}
	})
	stop = func() {
		cancel()
		running.Wait()
	}
	s.t.Cleanup(stop)
	return stop
}

// throttle sets Kafka's replication throttle of a node to 64 KiB/s, as kafka-configs.sh does.
func (s *scene) throttle(id int32) (lift func()) {
	s.Must("topic", "alter", "orders", "--config", "follower.replication.throttled.replicas=*")
	alter := func(change kadm.AlterConfig) {
		change.Name = "follower.replication.throttled.rate"
		adm := kadm.NewClient(s.Client())
		for _, r := range testkit.Must(adm.AlterBrokerConfigs(s.t.Context(), []kadm.AlterConfig{change}, id)) {
			noErr(s.t, r.Err)
		}
	}
	alter(kadm.AlterConfig{Value: new("65536")})
	return func() { alter(kadm.AlterConfig{Op: kadm.DeleteConfig}) }
}

// startLarge starts a cluster whose partition has 70 records with 30 MB, which take a throttled node minutes.
func (s *scene) startLarge(o harness.Options) {
	s.start(o)
	s.ProduceEach(s.Client(), "orders", 60, 500_000)
}

// replaceDisk gives a node an empty disk.
func (s *scene) replaceDisk(id int) {
	s.Kill(id)
	s.Wipe(id)
	s.Restart(id)
}

func nodeRejoins(s *scene) {
	s.startLarge(harness.Options{})
	lift := s.throttle(3)
	s.replaceDisk(3)

	s.see("chronik health", 1)
	s.see("may-stop 2", 0)
	s.do("speed-up")
	lift()
	s.do("health --wait")
	s.awaitRecords("orders", 70)
}

func nodeDoesNotGain(s *scene) {
	s.startLarge(harness.Options{Set: []string{"snapshot.backfill=false"}})
	lift := s.throttle(3)
	cl, value := s.Client(kgo.ClientID("shop")), testkit.Noise(1, 100_000)
	pace := time.Tick(time.Second / 2)
	s.keep(func(ctx context.Context) {
		<-pace
		cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: value})
	})
	s.replaceDisk(3)

	s.see("chronik health", 1)
	lift()
	s.do("quota set")
	s.do("health --wait")
}

func diskIsFull(s *scene) {
	s.Cluster = harness.Start(s.t, harness.Options{DiskBytes: 512 << 20, Set: []string{"raftlog.file_bytes=1MiB"}})
	s.CreateTopic("orders", 1)
	cl := s.Client()
	for range 10 {
		old := &kgo.Record{Topic: "orders", Value: []byte("old"), Timestamp: time.Now().Add(-2 * time.Hour)}
		noErr(s.t, cl.ProduceSync(s.t.Context(), old).FirstErr())
	}
	produceRange(s.t, cl, "orders", 0, 10, 20)
	s.awaitHealthy()
	s.FillDisk(2, 3<<19) // a disk is full without space for two files of the Raft log

	s.see("chronik health", 1)
	s.do("topic alter")
	s.do("delete-records")
	s.EmptyDisk(2)
	s.do("health --wait")
	produceRange(s.t, cl, "orders", 0, 20, 30)
	s.wantRecords("orders", 10, 30)
}

// committed returns the offset of the group billing in orders-0.
func (s *scene) committed() int64 {
	cl := s.Client()
	defer cl.Close()
	o, _ := testkit.Must(kadm.NewClient(cl).FetchOffsets(s.t.Context(), "billing")).Lookup("orders", 0)
	return o.At
}

func groupFallsBehind(s *scene) {
	s.start(harness.Options{})
	s.Must("quota", "set", "--client-id", "billing", "--consume", "5kB")
	s.ProduceEach(s.Client(), "orders", 200, 10_000)
	cl := s.Client(kgo.ClientID("billing"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"),
		kgo.FetchMaxBytes(20_000), kgo.FetchMaxWait(time.Second), kgo.AutoCommitInterval(time.Second),
		kgo.GreedyAutoCommit())
	s.keep(func(ctx context.Context) { cl.PollFetches(ctx) })

	s.see("group describe", 0)
	s.do("quota set")
	s.Eventually(10*time.Second, "the group catches up", func() error {
		if at := s.committed(); at != 210 {
			return fmt.Errorf("it is at offset %d", at)
		}
		return nil
	})
}

func transactionHangs(s *scene) {
	s.start(harness.Options{})
	s.CreateTopic("paid", 1)
	cl := s.Client(kgo.TransactionalID("payments"), kgo.TransactionTimeout(10*time.Minute))
	noErr(s.t, cl.BeginTransaction())
	noErr(s.t, cl.ProduceSync(s.t.Context(), &kgo.Record{Topic: "paid"}).FirstErr())
	produceRange(s.t, s.Client(), "paid", 0, 1, 2)

	s.see("txn list", 0)
	s.do("txn describe")
	s.do("txn abort")
	s.Eventually(10*time.Second, "consumers get the record behind the transaction", func() error {
		out, err := s.CLI("consume", "paid", "--from-beginning", "--exit-at-end", "--isolation", "read_committed")
		if out != "record 1\n" {
			return errors.Join(err, fmt.Errorf("they get %q", out))
		}
		return err
	})
}

func groupIsBeyondTheEnd(s *scene) {
	s.start(harness.Options{})
	var offsets kadm.Offsets
	offsets.AddOffset("orders", 0, 5000, -1)
	noErr(s.t, kadm.NewClient(s.Client()).CommitAllOffsets(s.t.Context(), "billing", offsets))

	s.see("group describe", 0)
	s.do("group reset")
	if at := s.committed(); at != 0 {
		s.t.Errorf("the group is at offset %d", at)
	}
}

// nodeIsShortOfCPU lets a node run only now and then, as a CPU limit does. It has too few partitions to queue
// elections: TestRecoveryStorm has those.
func nodeIsShortOfCPU(s *scene) {
	s.start(harness.Options{Nodes: 1})
	pid := s.Node(1).PID
	runFor := func(sig syscall.Signal, d time.Duration) {
		if err := syscall.Kill(pid, sig); err != nil {
			s.t.Error(err)
		}
		time.Sleep(d)
	}
	lift := s.keep(func(context.Context) {
		runFor(syscall.SIGSTOP, 2500*time.Millisecond)
		runFor(syscall.SIGCONT, time.Second)
	})

	s.see("chronik health", 0)
	s.do("quota set")
	lift()
	s.do("health --wait")
}

func certificateHasExpired(s *scene) {
	s.start(harness.Options{Secure: true})
	s.env = []string{"CHRONIK_CLIENT=" + s.ClientFile()}
	dir := filepath.Dir(s.ClientFile())
	file := func(name string) []byte { return testkit.Must(os.ReadFile(filepath.Join(dir, name))) }
	cert, key := filepath.Join(dir, "node-1.crt"), filepath.Join(dir, "node-1.key")
	noErr(s.t, os.MkdirAll(filepath.Join(s.hostPath(1, "etc"), "tls"), 0o700))
	noErr(s.t, os.Symlink(cert, filepath.Join(s.hostPath(1, "etc"), "tls", "node.crt")))

	// Like that of the guide to production, the script creates a certificate if there is none, and delivers it.
	noErr(s.t, os.MkdirAll(filepath.Join(s.home, "node-1", "tls"), 0o700))
	noErr(s.t, os.WriteFile(filepath.Join(s.home, "configure.sh"), fmt.Appendf(nil, `set -e
[ -d node-$1/tls ] || "$EXE" cert node --ca %q --node-id $1 --kafka-addr %s --out node-$1/tls
cp node-$1/tls/node.key %q
cp node-$1/tls/node.crt %q
`, dir, s.Node(1).Kafka, key, cert), 0o600))

	// A node loads no expired certificate, so this one outlasts two of its looks at the files.
	pair := testkit.Must(testkit.Must(certs.ReadAuthority(file("ca.crt"), file("ca.key"))).Issue(certs.Request{
		Node: 1, Names: []string{"localhost", "127.0.0.1"}, From: time.Now(), Until: time.Now().Add(25 * time.Second),
	}))
	noErr(s.t, errors.Join(os.WriteFile(key, pair.Key, 0o600), os.WriteFile(cert, pair.Cert, 0o600)))

	s.see("chronik health", 1)
	s.do("cert describe")
	s.do("configure.sh")
	s.do("health --wait")
}

func backgroundJobFails(s *scene) {
	s.start(harness.Options{})
	keys := filepath.Join(s.hostPath(2, "etc"), "keys.json")
	s.Set(2, "oauth.keys="+keys, "oauth.issuer=https://127.0.0.1", "oauth.audience=chronik")
	s.Stop(2)
	s.Restart(2)

	s.see("chronik health", 1)
	noErr(s.t, os.MkdirAll(filepath.Dir(keys), 0o700))
	noErr(s.t, os.WriteFile(keys,
		[]byte(`{"keys":[{"kty":"OKP","crv":"Ed25519","x":"WGZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmZmY"}]}`), 0o600))
	s.do("health --wait")
}

func nodeWouldNotReturn(s *scene) {
	s.start(harness.Options{})
	config := filepath.Join(s.hostPath(2, "etc"), "chronik.toml")
	noErr(s.t, os.MkdirAll(filepath.Dir(config), 0o700))
	edit := func(line string) { noErr(s.t, os.WriteFile(config, []byte("[topic]\n"+line+"\n"), 0o600)) }
	edit("auto_create = true")
	nodes := s.Nodes()
	nodes[1].Argv = append(nodes[1].Argv, "--config", config)
	noErr(s.t, os.WriteFile(filepath.Join(s.Dir, "dev.json"),
		testkit.Must(json.Marshal(map[string]any{"nodes": nodes})), 0o644))
	s.Stop(2)
	s.Restart(2)
	s.awaitHealthy()
	edit("auto_creat = true")

	s.see("chronik health", 1)
	edit("auto_create = true")
	s.do("health --wait")
}

// removedRecordsStay deletes a topic while a loss of writes is noted, which keeps its files.
func removedRecordsStay(s *scene) {
	s.start(harness.Options{Nodes: 1, Set: []string{"node.erase_within=10s"}})
	s.Stop(1)
	noErr(s.t, os.WriteFile(filepath.Join(s.Node(1).Dir, "losses"), make([]byte, 100), 0o600))
	s.Restart(1)
	s.Eventually(10*time.Second, "the node serves", func() error { return s.Ready(1) })
	s.Must("topic", "delete", "orders")

	s.see("chronik health", 1)
	if kinds := s.problems(); !slices.Contains(kinds, api.EraseOverdue) {
		s.t.Errorf("the findings are %v", kinds)
	}
	s.Must("cluster", "accept-loss")
	s.do("health --wait")
	if files := s.segments(1); len(files) > 0 {
		s.t.Errorf("these files stay: %v", files)
	}
}

// segments returns the files of a node that have the records of start.
func (s *scene) segments(id int) []string {
	all := testkit.Must(filepath.Glob(filepath.Join(s.Node(id).Dir, "replicas", "*", "*", "*.seg")))
	return slices.DeleteFunc(all, func(name string) bool {
		return !strings.Contains(string(testkit.Must(os.ReadFile(name))), "record 5")
	})
}

// awaitExit waits until a node has ended by itself.
func (s *scene) awaitExit(id int) {
	s.Eventually(10*time.Second, "the node exits", func() error {
		if s.Node(id).Alive() {
			return errors.New("it runs")
		}
		return nil
	})
}

// mountSpare gives a host the directory /mnt/spare.
func (s *scene) mountSpare(ids ...int) {
	for _, id := range ids {
		noErr(s.t, os.Mkdir(s.hostPath(id, "spare"), 0o700))
	}
}

func nodeCannotOpenItsData(s *scene) {
	s.start(harness.Options{})
	s.mountSpare(2)
	s.Stop(2)
	for _, name := range []string{"store.id", "store.id.copy"} {
		noErr(s.t, os.WriteFile(filepath.Join(s.Node(2).Dir, name), testkit.Noise(1, 100), 0o600))
	}
	s.Restart(2)
	s.awaitExit(2)

	s.do("journalctl")
	s.do("--destroy")
	s.do("mv")
	s.do("systemctl start")
	s.do("chronik verify")
	s.awaitRecords("orders", 10)
}

func nodesAreEmpty(s *scene) {
	s.start(harness.Options{})
	for _, n := range s.Nodes() {
		s.Stop(n.ID)
	}
	for _, n := range s.Nodes() {
		move(s.t, n.Dir, s.hostPath(n.ID, "volume"))
		s.Set(n.ID, "node.require_format=")
		s.Restart(n.ID)
	}

	s.see("journalctl", 0)
	s.do("systemctl stop")
	for _, n := range s.Nodes() {
		noErr(s.t, os.RemoveAll(n.Dir))
		move(s.t, s.hostPath(n.ID, "volume"), n.Dir)
	}
	s.do("systemctl start")
	expect(s.t, s.Cluster, "orders", 0, 10)
}

// nodeRefusesItsPeers lets node 3 found a cluster of its own on an empty disk, while the others are down.
func nodeRefusesItsPeers(s *scene) {
	s.start(harness.Options{})
	s.mountSpare(3)
	s.KillAll()
	s.Wipe(3)
	alone := "cluster.peers=3@" + s.Node(3).Raft
	s.Set(3, alone, "node.require_format=false")
	s.Restart(3)
	s.Eventually(10*time.Second, "the other cluster serves", func() error { return s.Ready(3) })
	s.Restart(1)
	s.Restart(2)

	s.see("chronik health", 1)
	s.do("mv")
	s.Unset(3, alone)
	s.Unset(3, "node.require_format=false")
	s.do("systemctl start")
	s.awaitRecords("orders", 10)
}
