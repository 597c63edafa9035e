package scheduler

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/layout"
)

// ErrEmptied reports a directory that has nothing of the cluster, although this node has written to it before.
var ErrEmptied = errors.New("the directory is empty, but this node has written to it before")

// Memory keeps the URL of the object store that the node uses, across restarts.
type Memory interface {
	// Used returns the URL, "" if there is none.
	Used() (string, error)
	Use(url string) error
}

// StoreCheck is the result of a check of the marks.
type StoreCheck struct {
	// Err is the reason why the node uploads nothing, nil if it uploads.
	Err error
	// Absent has the running nodes that do not use this object store.
	Absent []ident.NodeID
	// At is the time of the check, zero before the first one.
	At time.Time
	// Settling: the node has just started, and the marks of the others may come soon.
	Settling bool
}

// Refused reports whether the node may not use the store, although the store answers.
func (s StoreCheck) Refused() bool {
	return errors.Is(s.Err, layout.ErrNotShared) || errors.Is(s.Err, ErrEmptied)
}

// marks checks that the nodes use the same object store. Each node writes a mark there and looks for the marks
// of the others. doc.go has the reasons.
type marks struct {
	c    *layout.Cluster
	node ident.NodeID
	// nodes returns the registered nodes. The value is true if the node runs.
	nodes func() map[ident.NodeID]bool
	// began is the start of the node. It takes marksSettle to connect with the other nodes, which count as running
	// until then.
	began  time.Time
	memory Memory // nil if the store cannot be a directory whose disk is not mounted
	turn   chan struct{}
	// emptied counts how often the node's mark has disappeared. Then the store may have lost everything else, too.
	emptied  atomic.Int64
	wasThere atomic.Bool
	dates    markDates

	mu         sync.Mutex
	last       StoreCheck
	remembered bool // memory has the URL of this store
}

func newMarks(opt Options, began time.Time) *marks {
	return &marks{
		c:      opt.Cluster,
		node:   opt.Node,
		nodes:  opt.RaftGroups.Nodes,
		began:  began,
		memory: opt.Memory,
		turn:   make(chan struct{}, 1),
	}
}

// Uploads rely on the last check for some time: less if it refused the store.
const (
	marksValid   = 5 * time.Second
	refusalValid = time.Second / 10
)

// state returns the result of the last check.
func (k *marks) state() StoreCheck {
	k.mu.Lock()
	defer k.mu.Unlock()
	st := k.last
	st.Settling = time.Since(k.began) < marksSettle
	return st
}

// checkWritable returns nil if the node may write to the store. It checks the marks if the last check is too old. Other
// callers wait for the result.
func (k *marks) checkWritable(ctx context.Context) error {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	last := k.state()
	age := time.Since(last.At)
	found := last.Err == nil && len(last.Absent) == 0
	if (found && age < marksValid) || (last.Refused() && age < refusalValid) {
		return last.Err
	}
	return k.check(ctx).Err
}

// check writes this node's mark if it is missing, and looks for the marks of the others.
func (k *marks) check(ctx context.Context) StoreCheck {
	absent, err := k.look(ctx)
	now := StoreCheck{Err: err, Absent: absent, At: time.Now()}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !errors.Is(ctx.Err(), context.Canceled) { // a caller that has left shows nothing about the store
		k.last = now
	}
	return now
}

func (k *marks) look(ctx context.Context) (absent []ident.NodeID, err error) {
	dates, err := k.list(ctx)
	if err != nil {
		return nil, err
	}
	if _, marked := dates[k.node]; !marked {
		if err := k.mark(ctx, len(dates) == 0); err != nil {
			return nil, err
		}
		if k.wasThere.Load() {
			k.emptied.Add(1)
		}
	}
	k.wasThere.Store(true)
	nodes := k.nodes()
	nodes[k.node] = true
	if time.Since(k.began) < marksSettle {
		for n := range nodes {
			nodes[n] = true
		}
	}
	if absent, err = k.c.CheckShared(ctx, k.node, nodes, dates); err != nil {
		return absent, err
	}
	return absent, k.remember()
}

// mark writes the mark of this node. It makes the directory of a store only if the node has never used one: later,
// a wrong path or a disk that is not mounted must not get a new directory.
func (k *marks) mark(ctx context.Context, empty bool) error {
	if !empty { // so the store is there, and a memory that cannot be read does no harm
		return k.c.WriteMark(ctx, k.node)
	}

	used := ""
	if k.memory != nil {
		var err error
		if used, err = k.memory.Used(); err != nil {
			return err
		}
	}
	if used == k.c.Bucket().String() {
		return fmt.Errorf("%s: %w: is its disk mounted?", k.c.Bucket(), ErrEmptied)
	}
	if used == "" {
		if err := k.c.Bucket().Create(ctx); err != nil {
			return err
		}
	}
	return k.c.WriteMark(ctx, k.node)
}

// remember keeps the URL of the store in the node's memory.
func (k *marks) remember() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.memory == nil || k.remembered {
		return nil
	}
	err := k.memory.Use(k.c.Bucket().String())
	k.remembered = err == nil
	return err
}
