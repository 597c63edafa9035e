package kafka

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/txn"
	"chronik/internal/raft/raftgroup"
)

// shard is the only replica of its group. It applies proposals at once.
type shard struct {
	mu    sync.Mutex
	sm    raftgroup.StateMachine
	index ident.Index
	// timesOut reports whether a proposal does; it may be nil.
	timesOut func() bool
}

// newShard returns a real coordinator that leads.
func newShard(t testing.TB, cluster *fakeCluster) *group.Coordinator {
	t.Helper()
	sm, err := group.Open(nil, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	gsm := sm.(*group.StateMachine)
	loaded := make(loadedLog, 1)
	c := group.New(&shard{sm: sm, timesOut: cluster.write}, gsm,
		group.Options{InitialDelay: -1, Logger: slog.New(loaded), Cluster: cluster})
	t.Cleanup(c.Close)
	gsm.RoleChanged(fakeSelf, 1, true)
	<-loaded
	return c
}

// newTxnShard returns a real coordinator of transactions that leads. mark gets its markers.
func newTxnShard(t testing.TB, opt txn.Options) *txn.Coordinator {
	t.Helper()
	sm, err := txn.Open(nil, "", nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	tsm := sm.(*txn.StateMachine)
	opt.Cluster = "c"
	opt.OwnsProducerID = func(int64) bool { return true }
	opt.Settings = func() *config.ClusterSettings {
		return &config.ClusterSettings{TxnMaxTimeout: time.Minute, TxnIDRetention: time.Hour}
	}
	opt.ProposeTimeout = time.Minute
	c := txn.New(&shard{sm: sm}, tsm, opt)
	t.Cleanup(c.Close)
	tsm.RoleChanged(fakeSelf, 1, true)
	for c.Err() != nil {
		time.Sleep(time.Millisecond)
	}
	return c
}

// loadedLog is a log handler that is notified when the coordinator logs that it serves.
type loadedLog chan struct{}

func (l loadedLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "loaded coordinator" {
		l <- struct{}{}
	}
	return nil
}
func (l loadedLog) Enabled(context.Context, slog.Level) bool { return true }
func (l loadedLog) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l loadedLog) WithGroup(string) slog.Handler            { return l }

// Propose implements shard.Replica.
func (s *shard) Propose(data []byte, _ raftgroup.ProposeOptions, w raftgroup.Waiter) {
	if s.timesOut != nil && s.timesOut() {
		w.Applied(0, 0, nil, raftgroup.ErrTimeout)
		return
	}
	s.mu.Lock()
	s.index++
	index := s.index
	res, err := s.sm.Apply([]raftgroup.Entry{{Index: index, Term: 1, Data: data}})
	s.mu.Unlock()
	if err != nil {
		w.Applied(index, 1, nil, err)
		return
	}
	w.Applied(index, 1, res[0], nil)
}

// ReadIndex implements shard.Replica.
func (s *shard) ReadIndex(_ time.Time, done func(ident.Index, error)) {
	s.mu.Lock()
	index := s.index
	s.mu.Unlock()
	done(index, nil)
}

// Current implements group.Cluster.
func (*fakeCluster) Current() bool { return true }

// Upgraded implements group.Cluster.
func (*fakeCluster) Supports(feature.Feature) bool { return true }
