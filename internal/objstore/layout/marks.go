package layout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/objstore/bucket"
)

var (
	// ErrNotShared reports that the running nodes do not use the same object store.
	ErrNotShared = errors.New("the nodes do not share this object store")
	// ErrEmptied reports a directory that has nothing of the cluster, although this node has written to it before.
	ErrEmptied = errors.New("the directory is empty, but this node has written to it before")
)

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
	return errors.Is(s.Err, ErrNotShared) || errors.Is(s.Err, ErrEmptied)
}

// marks checks that the nodes use the same object store. Each node writes a mark there and looks for the marks
// of the others. doc.go has the reasons.
type marks struct {
	c    *Cluster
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

func newMarks(opt ManagerOptions, began time.Time) *marks {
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

// usable returns nil if the node may write to the store. It checks the marks if the last check is too old. Other
// callers wait for the result.
func (k *marks) usable(ctx context.Context) error {
	select {
	case k.turn <- struct{}{}:
		defer func() { <-k.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	last := k.state()
	age := time.Since(last.At)
	found := last.Err == nil && len(last.Absent) == 0
	if found && age < marksValid || last.Refused() && age < refusalValid {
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
	marked := markedIn(dates)
	if !marked[k.node] {
		if err := k.mark(ctx, len(marked) == 0); err != nil {
			return nil, err
		}
		marked[k.node] = true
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
	absent, shared := compareMarks(nodes, marked)
	if !shared {
		// Nodes of releases without marks have written claims.
		if err := k.c.addClaimants(ctx, marked); err != nil {
			return nil, err
		}
		absent, shared = compareMarks(nodes, marked)
	}
	if !shared {
		return absent, fmt.Errorf("%w: %s has nothing of %s", ErrNotShared, k.c.b, nodeList(absent))
	}
	return absent, k.remember()
}

// mark writes the mark of this node. It makes the directory of a store only if the node has never used one: later,
// a wrong path or a disk that is not mounted must not get a new directory.
func (k *marks) mark(ctx context.Context, empty bool) error {
	used := ""
	if k.memory != nil {
		var err error
		if used, err = k.memory.Used(); err != nil {
			return err
		}
	}
	if used == k.c.b.String() && empty {
		return fmt.Errorf("%s: %w: is its disk mounted?", k.c.b, ErrEmptied)
	}
	if used == "" {
		if err := k.c.b.Create(ctx); err != nil {
			return err
		}
	}
	return k.write(ctx)
}

func (k *marks) name() string { return k.c.marksDir() + k.node.String() }

func (k *marks) write(ctx context.Context) error {
	return k.c.b.Put(ctx, k.name(), []byte("node "+k.node.String()+"\n"))
}

// remember keeps the URL of the store in the node's memory.
func (k *marks) remember() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.memory == nil || k.remembered {
		return nil
	}
	err := k.memory.Use(k.c.b.String())
	k.remembered = err == nil
	return err
}

// compareMarks returns the running nodes without a mark. The store is shared if more nodes have a mark than lack one.
func compareMarks(nodes, marked map[ident.NodeID]bool) (absent []ident.NodeID, shared bool) {
	here := 0
	for n, running := range nodes {
		switch {
		case marked[n]:
			here++
		case running:
			absent = append(absent, n)
		}
	}
	slices.Sort(absent)
	return absent, here > len(absent)
}

// nodeList returns "node 2", or "nodes 2, 3".
func nodeList(ids []ident.NodeID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = id.String()
	}
	if len(ids) == 1 {
		return "node " + names[0]
	}
	return "nodes " + strings.Join(names, ", ")
}

func (c *Cluster) marksDir() string { return c.id + "/" + nodesDir }

// markedIn returns the nodes that have a mark in a listing.
func markedIn(dates map[ident.NodeID]time.Time) map[ident.NodeID]bool {
	nodes := map[ident.NodeID]bool{}
	for n := range dates {
		nodes[n] = true
	}
	return nodes
}

func parseNode(id string) (ident.NodeID, bool) {
	n, err := strconv.ParseInt(id, 10, 32)
	return ident.NodeID(n), err == nil && n > 0
}

// maxClaimGroups limits the groups in which addClaimants looks.
const maxClaimGroups = 64

// addClaimants adds the nodes whose claims are in the store.
func (c *Cluster) addClaimants(ctx context.Context, to map[ident.NodeID]bool) error {
	groups, err := c.RaftGroups(ctx)
	if err != nil {
		return err
	}
	for _, g := range groups[:min(len(groups), maxClaimGroups)] {
		err := c.claims(ctx, g, func(o bucket.Object, _ ident.Term) error {
			var b [32]byte
			n, err := c.b.ReadAt(ctx, o.Name, b[:], 0)
			if isUnreadable(err) {
				return nil // it may have been removed since it was listed
			}
			id, named := strings.CutPrefix(strings.TrimSpace(string(b[:n])), "node ")
			if node, ok := parseNode(id); named && ok {
				to[node] = true
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
