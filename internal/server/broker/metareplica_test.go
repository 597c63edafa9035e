package broker

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftgroup"
)

// TestDamagedMetadataReplicaIsReplaced flips a byte in node 3's metadata checkpoint. The replica is quarantined, and
// a new one replaces it although the node receives no Image before that.
func TestDamagedMetadataReplicaIsReplaced(t *testing.T) {
	t.Parallel()
	for what, damage := range map[string]func(t *testing.T, fs vfs.FS, id ident.ReplicaID){
		"checkpoint": func(t *testing.T, fs vfs.FS, id ident.ReplicaID) {
			flip(t, fs, fmt.Sprintf("/data/replicas/meta.%d/g1/checkpoint", id), nil)
		},
		"creation": func(t *testing.T, fs vfs.FS, _ ident.ReplicaID) {
			flip(t, fs, "/data/raftlog/00000001.log", []byte(metadata.MetaTopic))
		},
	} {
		t.Run(what, func(t *testing.T) { damagedMetadataReplica(t, damage) })
	}
}

func damagedMetadataReplica(t *testing.T, damage func(t *testing.T, fs vfs.FS, id ident.ReplicaID)) {
	c := newTrio(t)
	c.start(1, 2, 3)
	c.serving(1, 2, 3)
	c.produce(0, 3)
	c.records(3, 3)
	before := c.b[3].session()
	old := before.host.Replica(ident.MetaRaftGroup).ID()
	topic := before.host.Replica(before.meta.Image().TopicPartition("t", 0).RaftGroup).ID()
	c.stop(3)
	damage(t, c.fs[3], old)
	c.produce(3, 3)
	c.start(3)
	eventually(t, "node 3's metadata replica is another and votes", func() error {
		s := c.b[3].session()
		if s == nil {
			return errors.New("no session")
		}
		r := s.host.Replica(ident.MetaRaftGroup)
		if r == nil || r.ID() == old {
			return errors.New("the old one")
		}
		if st := r.Status(); st.State != raftgroup.StateRunning || st.Role == raftgroup.RoleLearner ||
			len(st.Members) != 3 {
			return fmt.Errorf("%v %v of %d", st.State, st.Role, len(st.Members))
		}
		if s.host.ByID(old) != nil {
			return errors.New("the old one is still here")
		}
		return nil
	})
	c.serving(3)
	c.records(3, 6)
	c.produce(6, 1)
	// No other file was changed: unreadable metadata is no reason to delete data (docs/architecture.md).
	s := c.b[3].session()
	p := s.meta.Image().TopicPartition("t", 0)
	if r := s.host.Replica(p.RaftGroup); r.ID() != topic || r.Status().SnapshotsInstalled != 0 {
		t.Errorf("the topic's replica is %d, was %d, with %d installs", r.ID(), topic, r.Status().SnapshotsInstalled)
	}
}

// TestLostAnswerAboutAMetadataLearner damages a metadata learner whose successor was named in a lost answer. The
// metadata does not know the learner any more, and the node still creates the successor.
func TestLostAnswerAboutAMetadataLearner(t *testing.T) {
	c := newPair(t)
	c.start(1, 2)
	c.serving(1, 2)
	r := c.b[2].session().host.Replica(ident.MetaRaftGroup)
	old, role := r.ID(), r.Status().Role
	if role != raftgroup.RoleLearner {
		t.Fatalf("node 2's metadata replica is a %v", role)
	}
	c.stop(2)
	flip(t, c.fs[2], fmt.Sprintf("/data/replicas/meta.%d/g1/checkpoint", old), nil)
	if _, err := c.b[1].session().controller.Submit(t.Context(),
		&metadata.ReplaceReplica{RaftGroup: ident.MetaRaftGroup, Replica: old, Reason: "damaged"}); err != nil {
		t.Fatal(err)
	}
	c.start(2)
	c.serving(2)
	if id, want := c.b[2].session().host.Replica(ident.MetaRaftGroup).ID(),
		c.b[1].session().meta.Image().Meta.OnNode(2).ID; id != want || id == old {
		t.Errorf("node 2 has metadata replica %d, the metadata names %d", id, want)
	}
}

// flip flips a bit of a file: in the first occurrence of text, or in the middle if text is nil.
func flip(t *testing.T, fs vfs.FS, name string, text []byte) {
	t.Helper()
	b, err := vfs.ReadFile(fs, name, 1<<30)
	if err != nil {
		t.Fatal(err)
	}
	at := len(b) / 2
	if text != nil {
		if at = bytes.Index(b, text); at < 0 {
			t.Fatalf("%s does not have %q", name, text)
		}
	}
	b[at] ^= 1
	if err := vfs.WriteFileSync(fs, name, b, vfs.CategorySnapshot); err != nil {
		t.Fatal(err)
	}
}

// TestReplacementWaitsForACurrentImage: a replica that is found damaged at the start may be newer than the Image in
// this node's checkpoint.
func TestReplacementWaitsForACurrentImage(t *testing.T) {
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, nil)
	b, err := Start(t.Context(), Options{Config: cfg, Log: slog.New(slog.DiscardHandler), FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "it serves", func() error {
		if s := b.session(); s == nil || !s.serving.Load() {
			return errors.New("not yet")
		}
		return nil
	})
	b.Stop()
	if err := b.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	b = unopened(t, cfg, fs)
	ls, err := b.listen()
	if err != nil {
		t.Fatal(err)
	}
	defer ls.close()
	s, err := b.open(ls)
	if err != nil {
		t.Fatal(err)
	}
	if s.meta.Image().ClusterID == "" {
		t.Fatal("the checkpoint holds no Image")
	}
	ended := make(chan struct{})
	s.ReplacementNeeded(999, 77, "damaged")
	go func() {
		s.controller.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		t.Error("given up by an Image that is not known to be current")
	case <-time.After(100 * time.Millisecond):
	}
	close(s.metaCurrent)
	<-ended // now the Image shows that the replica is unknown
	s.stop(t.Context())
	if err := s.dataDir.Close(); err != nil {
		t.Error(err)
	}
}
