package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/availability"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/transport"
)

// Calls between nodes on their way into a cluster.
const (
	// methodPrepare has a founder hold the genesis durably.
	methodPrepare transport.Method[identity.Genesis, struct{}] = "boot.prepare"
	// methodCommit sends the cluster id when every founder holds the genesis and the caller is a member.
	methodCommit transport.Method[[]byte, struct{}] = "boot.commit"
	// methodJoin sends an encoded metadata.RegisterBroker. The answer is an encoded metadata.Reply.
	methodJoin transport.Method[[]byte, []byte] = "boot.join"
)

// bootstrapper brings a data directory that is no member into a cluster. It founds a cluster with all configured peers,
// or joins a running one. identity.Decide makes the decisions.
type bootstrapper struct {
	*Member
	peers []ident.NodeID
	hash  string
	// failed has the members through which joining has failed, the latest last. Only becomeMember uses it.
	failed []ident.NodeID

	mu      sync.Mutex
	live    map[ident.NodeID]identity.Hello
	changed task.Signal
	// leaseEnd is the time until which 'chronik cluster init' permits a founding.
	leaseEnd time.Time
}

func newBootstrapper(m *Member) *bootstrapper {
	b := &bootstrapper{Member: m, live: map[ident.NodeID]identity.Hello{}}
	addrs := map[ident.NodeID]string{}
	for _, p := range m.opt.Config.Cluster.Peers {
		addrs[p.ID] = p.Addr
		b.peers = append(b.peers, p.ID)
	}
	b.hash = identity.PeersHash(addrs)
	return b
}

// greeted records the latest Hello of a peer. It is valid while the peer is connected.
func (b *bootstrapper) greeted(h identity.Hello) {
	b.mu.Lock()
	b.live[h.Node] = h
	b.mu.Unlock()
	b.changed.Notify()
}

// heard returns the latest Hello of each node, connected or not.
func (b *bootstrapper) heard() map[ident.NodeID]identity.Hello {
	b.mu.Lock()
	defer b.mu.Unlock()
	return maps.Clone(b.live)
}

func (b *bootstrapper) situation() identity.Situation {
	b.mu.Lock()
	defer b.mu.Unlock()
	live := make(map[ident.NodeID]identity.Hello, len(b.live))
	for n, h := range b.live {
		if b.opt.Transport.Connected(n) {
			live[n] = h
		}
	}
	return identity.Situation{
		Node: b.opt.Node, Peers: b.peers, Me: b.Hello(), Live: live, Heard: maps.Clone(b.live),
		Failed: slices.Clone(b.failed),
	}
}

// listenFirst is the time after its start in which a node founds no cluster, because the members of a former one may
// not have dialed it yet. These dial an absent node at least once a second.
const listenFirst = 2 * time.Second

// listensFirst reports whether the node waits for listenFirst. One that founds by itself on a loopback address is
// usually for tests.
func (b *bootstrapper) listensFirst() bool {
	return b.hasLease() || (identity.FoundsAlone(b.opt.Config) && !config.IsLoopbackAddr(b.raftAddr()))
}

// bootRetry is the time after which the situation is checked again without an event.
const bootRetry = 200 * time.Millisecond

// becomeMember returns once the data directory is a member and its metadata replica exists.
func (b *bootstrapper) becomeMember(ctx context.Context) error {
	// the last logged state by member, so that each is logged once
	said, before := map[ident.NodeID]string{}, b.opt.DataDir.State()
	began := time.Now()
	for b.opt.DataDir.State() != identity.Member {
		if err := b.CheckForeignCluster(); err != nil { // a peer refuses only once, perhaps while another was away
			return err
		}
		changed := b.changed.Wait()
		sit := b.situation()
		sit.AwaitsInit = !b.mayFound()
		sit.Early = b.listensFirst() && time.Since(began) < listenFirst
		act := identity.Decide(sit)
		err := b.carryOut(ctx, sit, act)
		if fatal := (*hint.Error)(nil); errors.As(err, &fatal) {
			return err
		}
		text := b.describe(act, err)
		b.opt.Phase(text)
		if text != said[act.Via] {
			said[act.Via] = text
			b.logStep(ctx, act, text)
		}
		if err == nil && act.Kind != identity.ActWait {
			continue
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(bootRetry):
		}
	}
	b.greetOthers()
	if before != identity.Member {
		b.announceFounding()
	}
	return b.retryOnFullDisk(ctx, b.ensureMeta)
}

// logStep warns of a wait that only an operator may end.
func (b *bootstrapper) logStep(ctx context.Context, act identity.Action, text string) {
	level := slog.LevelInfo
	if act.NeedsInit {
		level = slog.LevelWarn
	}
	b.opt.Log.Log(ctx, level, "on the way into a cluster", "step", text)
}

// retryOnFullDisk repeats a step of the start until the disk has room for it, or ctx ends (correctness rule 31).
func (b *bootstrapper) retryOnFullDisk(ctx context.Context, step func() error) error {
	err := step()
	if vfs.IsNoSpace(err) {
		b.opt.Log.Error("the start waits for disk space", "err", err)
		b.opt.Phase("waiting for disk space: " + err.Error())
	}
	for ; vfs.IsNoSpace(err); err = step() {
		if !task.Sleep(ctx, bootRetry) {
			return ctx.Err()
		}
	}
	return err
}

// announceFounding commits the genesis on the other founders. The proposer does that too. But it may
// lose its data directory when only one founder has the commit. The others know this node only as prepared, from its
// Hello, and would give the genesis up.
func (b *bootstrapper) announceFounding() {
	g := b.opt.DataDir.Genesis()
	if g == nil {
		return // this data directory joined
	}
	for _, m := range g.Members {
		if m.Node == b.opt.Node {
			continue
		}
		b.tasks.Go(func() {
			ctx, cancel := context.WithTimeout(b.opt.Life, foundersHear)
			defer cancel()
			if _, err := methodCommit.Call(ctx, b.opt.Transport, m.Node, []byte(g.ClusterID)); err != nil &&
				b.opt.Transport.Connected(m.Node) {
				b.opt.Log.Info("a founder did not hear of the founding from here: saying Hello again", "peer",
					int32(m.Node), "err", err)
				b.opt.Transport.Rehello()
			}
		})
	}
}

// foundersHear bounds the time of a founder's answer. A founder that is not connected needs no call: the Hello of its
// next connection shows that this node is a member.
const foundersHear = 5 * time.Second

// greetOthers sends new Hellos if a node is connected that is no founder. That node waits for a member and knows this
// node's old state.
func (b *bootstrapper) greetOthers() {
	g := b.opt.DataDir.Genesis()
	if g == nil {
		return // this data directory joined, so there were other members to see
	}
	for _, h := range b.situation().Live {
		if !g.Names(h.DirectoryID) {
			b.opt.Transport.Rehello()
			return
		}
	}
}

func (b *bootstrapper) describe(act identity.Action, err error) string {
	switch tooOld := b.TooOld(); {
	case tooOld != "":
		return tooOld
	case err != nil:
		return err.Error()
	case act.NeedsInit:
		return joinText(act.Why+": "+b.initAdvice(), cmp.Or(b.RefusedAsCopy(), b.OneWay()))
	case act.Why != "":
		return joinText(act.Why, cmp.Or(b.RefusedAsCopy(), b.OneWay()))
	default:
		return "founding or joining a cluster"
	}
}

func (b *bootstrapper) carryOut(ctx context.Context, sit identity.Situation, act identity.Action) error {
	st := b.opt.DataDir
	switch act.Kind {
	case identity.ActPropose:
		if err := st.Unprepare(); err != nil {
			return err
		}
		g := identity.NewGenesis(sit, availability.MetaVoters(max(1, len(b.peers))))
		if err := st.Prepare(g); err != nil {
			return err
		}
		return b.propose(ctx, g)
	case identity.ActResume:
		return b.propose(ctx, st.Genesis())
	case identity.ActCommit:
		return st.Commit()
	case identity.ActUnprepare:
		if err := st.Unprepare(); err != nil {
			return err
		}
		b.opt.Transport.Rehello() // the proposer waits for this
	case identity.ActJoin:
		err := b.join(ctx, act.Via)
		if err != nil {
			b.failed = append(slices.DeleteFunc(b.failed, func(n ident.NodeID) bool { return n == act.Via }), act.Via)
		}
		return err
	case identity.ActWait:
	}
	return nil
}

// propose has every founder hold g durably, then commits it here and on the other founders.
func (b *bootstrapper) propose(ctx context.Context, g *identity.Genesis) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := tell(ctx, b, g, methodPrepare, *g); err != nil {
		return fmt.Errorf("founding: %w", err)
	}
	if err := b.opt.DataDir.Commit(); err != nil {
		return err
	}
	b.opt.Log.Info("founded cluster", "cluster", g.ClusterID, "nodes", len(g.Members))
	if err := tell(ctx, b, g, methodCommit, []byte(g.ClusterID)); err != nil {
		b.opt.Log.Warn("a founder did not hear of the founding yet", "err", err)
		b.opt.Transport.Rehello() // the next Hello shows it
	}
	return nil
}

// tell calls a method on all founders but this one.
func tell[Request any](
	ctx context.Context, b *bootstrapper, g *identity.Genesis, method transport.Method[Request, struct{}], req Request,
) error {
	var errs []error
	for _, m := range g.Members {
		if m.Node != b.opt.Node {
			_, err := method.Call(ctx, b.opt.Transport, m.Node, req)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (b *bootstrapper) servePrepare(
	_ context.Context, from transport.PeerInfo, g identity.Genesis,
) (done struct{}, err error) {
	if g.Proposer != from.DirectoryID {
		return done, fmt.Errorf("store %s sends the genesis of store %s", from.DirectoryID, g.Proposer)
	}
	if n := (identity.Situation{Heard: b.heard()}).HeardMember(g.ClusterID); n != 0 {
		return done, fmt.Errorf("node %d of another cluster has connected to node %d: if that cluster has ended, "+
			"restart node %[2]d", n, b.opt.Node)
	}
	if b.opt.DataDir.Blank() && !b.mayFound() {
		return done, fmt.Errorf("node %d waits for 'chronik cluster init'", b.opt.Node)
	}
	return done, b.opt.DataDir.Prepare(&g)
}

func (b *bootstrapper) serveCommit(
	_ context.Context, from transport.PeerInfo, cluster []byte,
) (done struct{}, err error) {
	if g := b.opt.DataDir.Genesis(); g != nil && !g.Names(from.DirectoryID) {
		return done, fmt.Errorf("store %s commits the genesis of store %s and is no founder",
			from.DirectoryID, g.Proposer)
	}
	defer b.changed.Notify()
	return done, b.opt.DataDir.CommitTo(string(cluster))
}

// ensureMeta creates a founder's metadata replica, unless it was created before. A data directory that joined has
// created its own before it became a member.
func (b *bootstrapper) ensureMeta() error {
	g := b.opt.DataDir.Genesis()
	if b.opt.Host.Replica(ident.MetaRaftGroup) != nil {
		if g != nil && !b.opt.DataDir.Founded() {
			return b.opt.DataDir.SetFounded() // a crash came between the two steps
		}
		return nil
	}
	if g == nil || b.opt.DataDir.Founded() {
		const lost = "the metadata replica of this member is lost"
		if b.opt.Config.HasPeers() { // the raftlog has lost its end, perhaps with votes
			return fmt.Errorf("%w: %s", ErrRestored, lost)
		}
		return &hint.Error{Msg: lost, Hint: hint.Rebuild(b.opt.Config.Node.DataDir, false)}
	}
	i := slices.IndexFunc(g.Members, func(m identity.GenesisMember) bool { return m.DirectoryID == b.opt.DataDir.ID() })
	if i < 0 {
		return &hint.Error{Msg: "this store is not among the founders of its own genesis"}
	}
	spec := controller.MetaSpec(g.Members[i].MetaReplica)
	for _, m := range g.Members {
		spec.Members = append(spec.Members,
			raftgroup.Member{Replica: m.MetaReplica, Node: m.Node, DirectoryID: m.DirectoryID, Learner: m.Learner})
	}
	if err := b.opt.Host.Create([]raftgroup.Spec{spec}); err != nil {
		return err
	}
	return b.opt.DataDir.SetFounded()
}
