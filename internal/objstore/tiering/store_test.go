package tiering

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/objstore/bucket/buckettest"
	"chronik/internal/objstore/layout"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/storage/segment"
)

// cluster is the metadata of the cluster "c" with the nodes 1 to 3, which all run.
type cluster struct {
	peers.Cluster
	t    *testing.T
	meta *metadata.Cache
	sm   raftgroup.StateMachine
}

func newCluster(t *testing.T) *cluster {
	c := &cluster{t: t, meta: metadata.NewCache()}
	sm, err := metadata.Open(c.meta)(nil, "", nil, nil)
	c.must(err)
	c.sm = sm
	first := metadata.GenesisMember{Node: 1, DirectoryID: ident.DirectoryID{1}, Replica: 1}
	_, err = c.Submit(t.Context(),
		&metadata.Genesis{ClusterID: "c", Members: []metadata.GenesisMember{first}, Coordinators: 1, Level: 1})
	c.must(err)
	for node := range byte(3) {
		_, err = c.Submit(t.Context(), &metadata.RegisterBroker{
			Node: ident.NodeID(node + 1), DirectoryID: ident.DirectoryID{node + 1}, KafkaHost: "h",
			KafkaPort: 1, RaftAddr: "r",
		})
		c.must(err)
	}
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) Alive(ident.NodeID) bool { return true }

func (c *cluster) Submit(_ context.Context, cmd metadata.Command) (any, error) {
	data, err := metadata.Encode(cmd)
	c.must(err)
	results, err := c.sm.Apply([]raftgroup.Entry{{Index: c.meta.Image().Index + 1, Term: 1, Data: data}})
	c.must(err)
	return nil, results[0].(*metadata.Reply).Err
}

// node returns a node of the cluster that uses the store.
func (c *cluster) node(store *buckettest.Mem) *Tiers {
	log := slog.New(slog.DiscardHandler)
	return New(Options{
		Self:   peers.Self{Cluster: c, Log: log, Jobs: jobs.NewRunner(log, nil), Metadata: c.meta},
		Bucket: store,
	})
}

// storeOf returns a store with the marks of these nodes.
func (c *cluster) storeOf(nodes ...string) *buckettest.Mem {
	store := buckettest.NewMem()
	for _, n := range nodes {
		c.must(store.Put(c.t.Context(), "c/nodes/"+n, nil))
	}
	return store
}

// prepared returns a node whose store has got its id.
func (c *cluster) prepared() (*Tiers, *buckettest.Mem) {
	store := c.storeOf("1", "2")
	n := c.node(store)
	c.must(n.Prepare(c.t.Context()))
	return n, store
}

// restore makes the metadata that of the new cluster "new".
func (c *cluster) restore(ancestors ...string) {
	var blob bytes.Buffer
	img := c.meta.Image()
	_, err := img.Recovered(metadata.Recovery{
		ClusterID: "new", Index: img.Index + 1, Node: 1, DirectoryID: ident.DirectoryID{9}, Ancestors: ancestors,
	}).WriteTo(&blob)
	c.must(errors.Join(err, c.sm.Install("", blob.Bytes())))
}

func TestOnlyASharedStoreGetsTheID(t *testing.T) {
	c := newCluster(t)
	own, shared := c.storeOf("3"), c.storeOf("1", "2")
	if err := c.node(own).Prepare(t.Context()); !errors.Is(err, layout.ErrNotShared) || own.Bytes("c/store") != nil {
		t.Errorf("the store of a single node: %v", err)
	}
	n := c.node(shared)
	if n.Usable() == nil || c.meta.Image().UsesTiers() {
		t.Error("the store is in use without an id")
	}
	c.must(errors.Join(n.Prepare(t.Context()), n.Usable()))
	if id := c.meta.Image().Tiers.StoreID; id == "" || string(shared.Bytes("c/store")) != id+"\n" {
		t.Errorf("the metadata has %q, and the store %q", id, shared.Bytes("c/store"))
	}
}

// A node may die between the object and the command.
func TestTheIDInTheStoreIsTaken(t *testing.T) {
	c := newCluster(t)
	store := c.storeOf("1", "2")
	c.must(store.Put(t.Context(), "c/store", []byte("first\n")))
	c.must(c.node(store).Prepare(t.Context()))
	if id := c.meta.Image().Tiers.StoreID; id != "first" {
		t.Errorf("the id is %q", id)
	}
}

// Rule S30.
func TestOtherStoresAreNotUsed(t *testing.T) {
	c := newCluster(t)
	_, right := c.prepared()
	emptied, other, moved := c.storeOf("1", "2", "3"), c.storeOf(), c.storeOf()
	c.must(other.Put(t.Context(), "c/store", []byte("other\n")))
	c.must(moved.Put(t.Context(), "c/store", right.Bytes("c/store")))
	for store, want := range map[*buckettest.Mem]error{emptied: ErrOtherStore, other: ErrOtherStore, moved: nil} {
		n, before := c.node(store), store.Bytes("c/store")
		if err := n.Usable(); !errors.Is(err, ErrUnchecked) {
			t.Errorf("before the first check: %v", err)
		}
		if err := n.Prepare(t.Context()); !errors.Is(err, want) || !errors.Is(n.Usable(), want) {
			t.Errorf("a store with the id %q: %v, want %v", before, err, want)
		}
		if after := store.Bytes("c/store"); !bytes.Equal(before, after) {
			t.Errorf("the id %q has become %q", before, after)
		}
	}
	if err := New(Options{}).Usable(); !errors.Is(err, ErrNoStore) {
		t.Errorf("without a store: %v", err)
	}
}

func TestAStoreThatIsDownKeepsItsVerdict(t *testing.T) {
	c := newCluster(t)
	n, store := c.prepared()
	down := func(buckettest.Op, string) error { return errDown }
	store.Fault(down)
	if err := n.Prepare(t.Context()); !errors.Is(err, errDown) || n.Usable() != nil {
		t.Errorf("the right store: %v, %v", err, n.Usable())
	}
	store.Fault(nil)
	store.Lose("c/store")
	_ = n.Prepare(t.Context())
	store.Fault(down)
	if err := n.Prepare(t.Context()); !errors.Is(err, errDown) || !errors.Is(n.Usable(), ErrOtherStore) {
		t.Errorf("an emptied store: %v, %v", err, n.Usable())
	}
}

func TestARestoredClusterInheritsTheID(t *testing.T) {
	c := newCluster(t)
	_, store := c.prepared()
	c.restore("between", "c")
	elsewhere := c.storeOf("1", "2")
	if err := c.node(elsewhere).Prepare(t.Context()); !errors.Is(err, ErrOtherStore) {
		t.Errorf("a store without the old folder: %v", err)
	}
	if names := elsewhere.Names("new/"); len(names) > 0 {
		t.Errorf("that store has got %v", names)
	}
	c.must(c.node(store).Prepare(t.Context()))
	store.Lose("c/store")
	_, err := c.Submit(t.Context(), &metadata.ClearAncestors{})
	c.must(errors.Join(err, c.node(store).Prepare(t.Context())))
}

// Rule S30: the disk of a directory is unmounted between two checks, or during an upload.
func TestUploadsCheckTheID(t *testing.T) {
	c := newCluster(t)
	n, store := c.prepared()
	empty := segment.Info{Folder: segment.Folder{Term: 1}}
	c.must(n.put(t.Context(), 5, empty, strings.NewReader("")))
	store.Fault(func(op buckettest.Op, _ string) error {
		if op == buckettest.OpPut {
			store.Lose("c/store")
		}
		return nil
	})
	if err := n.put(t.Context(), 6, empty, strings.NewReader("")); !errors.Is(err, ErrOtherStore) {
		t.Errorf("the id has gone during the upload: %v", err)
	}
	if err := n.put(t.Context(), 7, empty, strings.NewReader("")); err == nil || len(store.Names("c/groups/7/")) > 0 {
		t.Errorf("the id has gone before the upload: %v, %v", err, store.Names("c/groups/7/"))
	}
}
