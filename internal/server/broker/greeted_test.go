package broker

import (
	"errors"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
)

// TestHelloIsKeptBeforeItCounts: a peer's Hello is accepted only once its boot is durable here. Otherwise this node,
// killed just after, would accept an older copy of the peer's disk and vote with it.
func TestHelloIsKeptBeforeItCounts(t *testing.T) {
	fs := vfs.NewCrashableMem()
	b := standalone(t, testConfig(t, nil), slowSyncs{fs}) // so that nothing becomes durable by chance
	var s *session
	eventually(t, "a session", func() error {
		if s = b.session(); s == nil || !s.serving.Load() {
			return errors.New("not yet")
		}
		return nil
	})
	h := identity.Hello{
		Cluster:     s.dataDir.ClusterID(),
		Node:        9,
		DirectoryID: ident.NewDirectoryID(),
		State:       identity.Member,
		Boot:        4,
		Run:         8,
		LSN:         100,
		RaftAddr:    "127.0.0.1:1",
	}
	enc, err := h.Encode()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (peerHandler{s}).AcceptHello(enc); err != nil {
		t.Fatal(err)
	}
	crashed := unopened(t, testConfig(t, nil), fs.CrashClone(vfs.CrashCloneCfg{}))
	ls, err := crashed.listen()
	if err != nil {
		t.Fatal(err)
	}
	defer ls.close()
	again, err := crashed.open(ls)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		again.stop(t.Context())
		if err := again.dataDir.Close(); err != nil {
			t.Error(err)
		}
	}()
	h.Boot, h.Run = 3, 9
	if again.memory.Witness.Greeted(h) == "" {
		t.Error("after a power loss an older boot is welcome")
	}
	// A known run is not written again when the peer reconnects.
	before := s.rlog.DurableLSN()
	if _, err := (peerHandler{s}).AcceptHello(enc); err != nil {
		t.Fatal(err)
	}
	if after := s.rlog.DurableLSN(); after != before {
		t.Errorf("a known Hello was written: LSN %d, before %d", after, before)
	}
}

// slowSyncs delays each sync of log data.
type slowSyncs struct{ vfs.FS }

func (fs slowSyncs) OpenReadWrite(name string, cat vfs.WriteCategory) (vfs.File, error) {
	f, err := fs.FS.OpenReadWrite(name, cat)
	if err != nil {
		return nil, err
	}
	return slowSync{f}, nil
}

type slowSync struct{ vfs.File }

func (f slowSync) SyncData() error {
	time.Sleep(20 * time.Millisecond)
	return f.File.SyncData()
}
