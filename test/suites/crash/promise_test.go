package crash

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/raft/transport/transporttest"
	"chronik/test/lib/check/raftmsg"
)

// The one group of this file: replicas 11, 12, 13 on nodes 1, 2, 3.
const (
	promiseGroup = ident.RaftGroupID(7)
	firstReplica = ident.ReplicaID(11)
)

// trio is three hosts of one group over an in-memory network. The test inspects every frame
// when it is sent.
type trio struct {
	t     *testing.T
	power *power
	disks []*disk
	nodes []*host

	mu       sync.Mutex
	checked  map[byte]int
	commit   uint64 // the highest claimed so far
	promises []error
}

// host is one of them, and its transport's Handler.
type host struct {
	trio  *trio
	i     int
	end   *transporttest.Node
	log   *raftlog.Log
	srv   *snapshot.Server
	host  *raftgroup.Host
	ready chan struct{}
}

func dirID(i int) ident.DirectoryID { return ident.DirectoryID{byte(i + 1), 1} }

func (tr *trio) boot(net *transporttest.Network, i int) *host {
	tr.t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	h := &host{trio: tr, i: i, ready: make(chan struct{})}
	fs := tr.disks[i]
	must(tr.t, vfs.MkdirAllSync(fs, dataDir))
	var err error
	h.log, err = raftlog.Open(raftlog.Options{
		FS:          fs,
		Dir:         dataDir + "/raftlog",
		DirectoryID: dirID(i),
		Create:      true,
		FileBytes:   fileBytes,
		MaxBytes:    logBytes,
		Logger:      quiet,
	})
	must(tr.t, err)
	h.srv = snapshot.NewServer(snapshot.ServerOptions{FS: fs, Logger: quiet})
	h.end = net.Join(ident.NodeID(i+1), h)
	h.host, err = raftgroup.NewHost(raftgroup.Options{
		Node:              ident.NodeID(i + 1),
		DirectoryID:       dirID(i),
		FS:                fs,
		Dir:               dataDir + "/replicas",
		Log:               h.log,
		Sender:            watched{h.end, h},
		Server:            h.srv,
		Receiver:          snapshot.NewReceiver(snapshot.ReceiverOptions{FS: fs, Logger: quiet}),
		Events:            noEvents{},
		Logger:            quiet,
		ElectionTimeout:   400 * time.Millisecond,
		HeartbeatInterval: 40 * time.Millisecond,
		Workers:           1,
		Policy:            raftgroup.Policy{ThresholdEntries: threshold, KeepEntries: -1, MaxConcurrent: 1},
	})
	must(tr.t, err)
	close(h.ready)
	must(tr.t, h.host.OpenAll(func(raftgroup.Spec) raftgroup.OpenFunc { return openCounter }))
	for _, r := range h.host.Replicas() {
		h.host.Start(r)
	}
	return h
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// watched is a host's Sender that inspects the frames.
type watched struct {
	transport.Sender
	h *host
}

// Send inspects the frame together with the sender's disk at this moment.
func (w watched) Send(node ident.NodeID, class transport.Class, bufs ...[]byte) bool {
	var frame []byte
	for _, b := range bufs {
		frame = append(frame, b...)
	}
	ms, err := raftmsg.Messages(frame)
	if err != nil {
		w.h.trio.t.Errorf("node %d sends: %v", w.h.i+1, err)
	}
	for _, m := range ms {
		w.h.trio.judge(w.h.i, m)
	}
	return w.Sender.Send(node, class, bufs...)
}

// judge compares a message of node i with the disks without their unsynced data.
func (tr *trio) judge(i int, m raftmsg.Message) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	var err error
	switch {
	case m.Kind == raftmsg.AppResp && !m.Reject:
		err = tr.checkAck(i, m)
	case m.Kind == raftmsg.VoteResp && !m.Reject:
		err = tr.checkVote(i, m)
	case (m.Kind == raftmsg.App || m.Kind == raftmsg.Heartbeat) && m.Commit > tr.commit:
		tr.commit = m.Commit
		err = tr.checkCommit(m)
	default:
		return
	}
	tr.checked[m.Kind]++
	if err != nil {
		tr.promises = append(tr.promises, err)
	}
}

// durable returns the last index and the hard state that each disk keeps.
func (tr *trio) durable(nodes ...int) (last []ident.Index, hs []raftlog.HardState) {
	disks := make([]*disk, len(nodes))
	for k, i := range nodes {
		disks[k] = tr.disks[i]
	}
	for k, mem := range tr.power.cut(disks, 0) {
		last, hs = append(last, 0), append(hs, raftlog.HardState{})
		l, err := raftlog.Open(raftlog.Options{
			FS:          mem,
			Dir:         dataDir + "/raftlog",
			DirectoryID: dirID(nodes[k]),
			FileBytes:   fileBytes,
			MaxBytes:    logBytes,
			Logger:      slog.New(slog.DiscardHandler),
		})
		if err != nil {
			continue // nothing is durable there
		}
		if v := l.Replica(firstReplica + ident.ReplicaID(nodes[k])); v != nil {
			last[k], hs[k] = max(v.LastIndex(), v.FirstIndex()-1), v.HardState()
		}
		_ = l.Close() // a clone's
	}
	return last, hs
}

func (tr *trio) checkAck(i int, m raftmsg.Message) error {
	last, hs := tr.durable(i)
	if uint64(last[0]) < m.Index || uint64(hs[0].Term) < m.Term {
		return fmt.Errorf("node %d acknowledges index %d in term %d, its disk has index %d, term %d", i+1, m.Index,
			m.Term, last[0], hs[0].Term)
	}
	return nil
}

func (tr *trio) checkVote(i int, m raftmsg.Message) error {
	_, hs := tr.durable(i)
	if uint64(hs[0].Term) < m.Term || (uint64(hs[0].Term) == m.Term && hs[0].Vote != m.To) {
		return fmt.Errorf("node %d votes for %d in term %d, its disk has vote %d, term %d", i+1, m.To, m.Term,
			hs[0].Vote, hs[0].Term)
	}
	return nil
}

func (tr *trio) checkCommit(m raftmsg.Message) error {
	n := 0
	last, _ := tr.durable(0, 1, 2)
	for _, l := range last {
		if uint64(l) >= m.Commit {
			n++
		}
	}
	if n < 2 {
		return fmt.Errorf("replica %d says that %d is committed, the disks have %d", m.From, m.Commit, last)
	}
	return nil
}

func (h *host) Hello() []byte {
	b, _ := json.Marshal(transport.PeerInfo{Node: ident.NodeID(h.i + 1), DirectoryID: dirID(h.i)}) // plain fields
	return b
}

func (h *host) AcceptHello(b []byte) (p transport.PeerInfo, err error) {
	return p, json.Unmarshal(b, &p)
}

func (h *host) Refused(ident.NodeID, transport.Refusal) {}

func (h *host) Frame(from transport.PeerInfo, _ transport.Class, frame []byte) {
	<-h.ready
	if err := h.host.HandleFrame(from, frame); err != nil {
		h.trio.t.Errorf("node %d: %v", h.i+1, err)
	}
}

func (h *host) Call(ctx context.Context, _ transport.PeerInfo, method string, req []byte) ([]byte, error) {
	return h.srv.Handle(ctx, method, req)
}

func (h *host) PeerUp(p transport.PeerInfo) { <-h.ready; h.host.PeerUp(p) }
func (h *host) PeerDown(n ident.NodeID)     { <-h.ready; h.host.PeerDown(n) }

// noEvents ignores all events.
type noEvents struct{}

func (noEvents) LeaderChanged(ident.RaftGroupID, ident.ReplicaID, ident.NodeID, ident.Term, bool) {}
func (noEvents) Quarantined(ident.RaftGroupID, ident.ReplicaID, error)                            {}
func (noEvents) ReplacementNeeded(ident.RaftGroupID, ident.ReplicaID, string)                     {}
func (noEvents) MembersChanged(ident.RaftGroupID, []raftgroup.Member)                             {}
func (noEvents) PeerLSN(ident.NodeID, ident.DirectoryID, uint64)                                  {}
func (noEvents) Fatal(error)                                                                      {}

// counter is a state machine that counts its entries.
type counter struct{ n uint64 }

func openCounter(_ vfs.FS, _ string, blob []byte, _ []raftgroup.CaptureFile) (raftgroup.StateMachine, error) {
	c := &counter{}
	return c, c.Install("", blob)
}

func (c *counter) Apply(es []raftgroup.Entry) ([]raftgroup.Result, error) {
	c.n += uint64(len(es))
	return make([]raftgroup.Result, len(es)), nil
}

func (c *counter) Install(_ string, blob []byte) error {
	c.n, _ = binary.Uvarint(blob) // a new replica has no blob
	return nil
}

func (c *counter) Capture() (raftgroup.Capture, error) { return counted(c.n), nil }
func (c *counter) Close() error                        { return nil }

// counted is a capture of a counter.
type counted uint64

func (c counted) WriteTo(w io.Writer) (int64, error) {
	n, err := w.Write(binary.AppendUvarint(nil, uint64(c)))
	return int64(n), err
}

func (counted) Sync() error                    { return nil }
func (counted) Files() []raftgroup.CaptureFile { return nil }
func (counted) Published()                     {}
func (counted) Release()                       {}

// answer is a Waiter.
type answer chan error

func (a answer) Applied(_ ident.Index, _ ident.Term, _ raftgroup.Result, err error) { a <- err }

// runTrio proposes entries, sometimes changes the leader, and returns the promises that were not kept.
func runTrio(t *testing.T, judge func(*disk, string, bool) verdict) *trio {
	t.Helper()
	tr := &trio{t: t, power: &power{}, checked: map[byte]int{}}
	net := transporttest.NewNetwork(1)
	var members []raftgroup.Member
	for i := range 3 {
		d := newDisk(vfs.NewCrashableMem(), tr.power)
		d.lag, d.judge = 2*time.Millisecond, judge
		tr.disks = append(tr.disks, d)
		members = append(members,
			raftgroup.Member{
				Replica: firstReplica + ident.ReplicaID(i), Node: ident.NodeID(i + 1), DirectoryID: dirID(i),
			})
	}
	for i := range 3 {
		tr.nodes = append(tr.nodes, tr.boot(net, i))
	}
	defer func() {
		for _, h := range tr.nodes {
			must(t, h.host.Stop(context.Background()))
			h.end.Close()
			must(t, h.srv.Close())
			must(t, h.log.Close())
			tr.disks[h.i].late.Wait()
		}
		net.Close()
	}()
	for i, m := range members {
		must(t, tr.nodes[i].host.Create([]raftgroup.Spec{{
			Group: promiseGroup, Replica: m.Replica, Name: "promise-0", Key: "promise-0", Topic: "promise",
			Members: members,
		}}))
		tr.nodes[i].host.Start(tr.nodes[i].host.Replica(promiseGroup))
	}
	for n := range 240 {
		tr.propose(fmt.Sprintf("k%d=%0100d", n%10, n))
		if n%60 == 59 {
			leader := tr.leader()
			leader.TransferLeadership(firstReplica + (leader.ID()-firstReplica+1)%3)
		}
	}
	return tr
}

// leader waits for a replica that serves.
func (tr *trio) leader() *raftgroup.Replica {
	tr.t.Helper()
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(settle); time.Now().Before(end); <-tick.C {
		for _, h := range tr.nodes {
			if r := h.host.Replica(promiseGroup); r != nil && r.IsLeader() {
				return r
			}
		}
	}
	tr.t.Fatalf("no leader in %v", settle)
	return nil
}

// propose proposes until it is applied.
func (tr *trio) propose(data string) {
	tr.t.Helper()
	for end := time.Now().Add(settle); time.Now().Before(end); {
		a := make(answer, 1)
		tr.leader().Propose([]byte(data), raftgroup.ProposeOptions{Deadline: time.Now().Add(time.Second)}, a)
		if err := <-a; err == nil {
			return
		}
	}
	tr.t.Fatalf("not applied in %v", settle)
}

// TestPromisesAreDurable inspects every acknowledgement, vote and commit index when it leaves a
// node. The synced part of the disk must already contain it (correctness rule 5).
func TestPromisesAreDurable(t *testing.T) {
	t.Parallel()
	tr := runTrio(t, nil)
	for _, err := range tr.promises {
		t.Error(err)
	}
	t.Logf("%d acknowledgements, %d votes, %d commit indexes", tr.checked[raftmsg.AppResp],
		tr.checked[raftmsg.VoteResp], tr.checked[raftmsg.App]+tr.checked[raftmsg.Heartbeat])
	if tr.checked[raftmsg.AppResp] < 200 || tr.checked[raftmsg.VoteResp] == 0 || tr.checked[raftmsg.App] == 0 {
		t.Errorf("too little was checked: %v", tr.checked)
	}
}

// TestBrokenPromisesAreNoticed reports the raftlog as synced a little too early, which the test must notice.
func TestBrokenPromisesAreNoticed(t *testing.T) {
	t.Parallel()
	tr := runTrio(t, func(_ *disk, name string, dir bool) verdict {
		if isLog(name) && !dir {
			return syncLate
		}
		return syncNow
	})
	if len(tr.promises) == 0 {
		t.Errorf("no broken promise among %v", tr.checked)
		return
	}
	t.Logf("%d of %v broken, the first: %v", len(tr.promises), tr.checked, tr.promises[0])
}
