package broker

import (
	"errors"
	"path"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/ident"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/metadata"
)

func idText(id ident.ReplicaID) string { return strconv.FormatUint(uint64(id), 10) }

// TestSweepDonors removes only the directories that the Image has retired.
func TestSweepDonors(t *testing.T) {
	fs := vfs.NewCrashableMem()
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, fs)
	cl := client(t, cfg, kgo.DefaultProduceTopic("t"))
	if err := cl.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "gone", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	s := b.session()
	retired := s.meta.Image().TopicPartition("gone", 0).Replicas[0].ID
	if _, err := s.controller.Submit(t.Context(),
		&metadata.DeleteTopics{Topics: []metadata.TopicRef{{Name: "gone"}}}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the deleted topic's replica is gone", func() error {
		if s.host.ByID(retired) != nil {
			return errors.New("it is there")
		}
		return nil
	})
	img := s.meta.Image()
	p := img.TopicPartition("t", 0)
	live := p.Replicas[0].ID
	dirs := map[string]bool{ // name → must stay
		p.Key() + "." + idText(live):                            true,
		p.Key() + "." + idText(img.NextReplica):                 true, // younger than the Image
		p.Key() + "." + idText(retired):                         false,
		"00112233445566778899aabbccddeeff-0." + idText(retired): false, // a deleted topic's
		"00112233445566778899aabbccddeeff-0.9999":               true,
		"meta.1":         true,
		"not understood": true,
		"meta.x":         true,
	}
	for name := range dirs {
		if err := fs.MkdirAll(path.Join(s.replicasDir(), name, "g1"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.upkeep.RemoveRetired(img); err != nil {
		t.Fatal(err)
	}
	left := map[string]bool{}
	names, err := fs.List(s.replicasDir())
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range names {
		left[n] = true
	}
	for name, stay := range dirs {
		if left[name] != stay {
			t.Errorf("%s: stayed %v, want %v", name, left[name], stay)
		}
	}
	eventually(t, "still serving", func() error {
		return cl.ProduceSync(t.Context(), kgo.StringRecord("y")).FirstErr()
	})
}

// TestForgetDataDirs forgets only replaced data directories, and only when there are many.
func TestForgetDataDirs(t *testing.T) {
	cfg := testConfig(t, nil)
	b := standalone(t, cfg, vfs.NewCrashableMem())
	var s *session
	eventually(t, "serving", func() error {
		if s = b.session(); s == nil || !s.serving.Load() {
			return errors.New("not yet")
		}
		return nil
	})
	const manySightings = 1024 // from there on, replaced data directories are forgotten
	w := s.memory.Witness
	greet := func(id ident.DirectoryID) {
		w.Greeted(identity.Hello{Node: 7, DirectoryID: id, Boot: 1, Run: 1})
	}
	greet(s.dataDir.ID()) // a data directory that the metadata names
	for range manySightings - 1 {
		greet(ident.NewDirectoryID())
	}
	s.memory.Forget(s.meta.Image())
	if n := len(w.Sightings()); n != manySightings {
		t.Fatalf("%d of %d sightings left", n, manySightings)
	}
	greet(ident.NewDirectoryID())
	s.memory.Forget(s.meta.Image())
	if left := w.Sightings(); len(left) != 1 || left[0].DirectoryID != s.dataDir.ID() {
		t.Fatalf("%d sightings left", len(left))
	}
}
