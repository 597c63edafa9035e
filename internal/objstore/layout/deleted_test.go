package layout

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/objstore/bucket/buckettest"
)

const oneDay = 24 * time.Hour

// deletions is a store with folders of groups, of which those in live exist.
type deletions struct {
	t    *testing.T
	mem  *buckettest.Mem
	c    *Cluster
	live []ident.RaftGroupID
	keep time.Duration
}

func newDeletions(t *testing.T, groups ...ident.RaftGroupID) *deletions {
	d := &deletions{t: t, mem: buckettest.NewMem(), live: groups, keep: oneDay}
	d.c = &Cluster{b: d.mem, id: "c"}
	for _, g := range groups {
		for _, c := range []*Cluster{d.c, {b: d.mem, id: "other"}} {
			for _, name := range []string{ObjectsDir + "a", ManifestsDir + "b", SegmentsDir + "0-1.1/0"} {
				if err := d.mem.Put(t.Context(), c.GroupDir(g)+name, []byte("x")); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	return d
}

// search waits, searches with a metadata whose next id is 9, and checks which groups have a folder.
func (d *deletions) search(after time.Duration, want ...ident.RaftGroupID) {
	d.t.Helper()
	time.Sleep(after)
	k := Known{Next: 9, Needed: func(g ident.RaftGroupID) bool { return slices.Contains(d.live, g) }}
	_, err := d.c.RemoveDeleted(d.t.Context(), k, d.keep)
	if got, _ := d.c.RaftGroups(d.t.Context()); err != nil || !slices.Equal(got, want) {
		d.t.Errorf("the store has the groups %v, want %v: %v", got, want, err)
	}
}

// TestDeletedGroupsGo: rules W4, W5 and W6.
func TestDeletedGroupsGo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeletions(t, 2, 3, 4, 5, 9)
		others := d.mem.Names("other/")
		d.live = []ident.RaftGroupID{3, 4, 5}
		d.search(0, 2, 3, 4, 5, 9)
		d.live = []ident.RaftGroupID{4, 5}
		d.search(30*oneDay, 2, 3, 4, 5, 9)
		d.search(7*oneDay, 2, 3, 4, 5, 9)
		d.live = []ident.RaftGroupID{5}
		d.search(time.Hour, 2, 4, 5, 9)
		d.keep = 30 * oneDay
		d.search(31*oneDay, 2, 4, 5, 9)
		d.search(time.Hour, 2, 5, 9)
		d.search(99*oneDay, 2, 5, 9)
		want := []string{"c/deleted/2.stays", "c/deleted/first", "c/deleted/latest"}
		if got := d.mem.Names("c/deleted/"); !slices.Equal(got, want) || !slices.Equal(d.mem.Names("other/"), others) {
			t.Errorf("left: %v, and of the other cluster %v", got, d.mem.Names("other/"))
		}
	})
}

// TestInterruptedFirstSearch: the next search is the first one again, so all earlier groups stay (rule W5).
func TestInterruptedFirstSearch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDeletions(t, 2, 3)
		d.live = nil
		d.mem.Fault(func(_ buckettest.Op, name string) error {
			if strings.HasSuffix(name, "3.stays") {
				return errors.New("down")
			}
			return nil
		})
		none := Known{Next: 9, Needed: func(ident.RaftGroupID) bool { return false }}
		if _, err := d.c.RemoveDeleted(t.Context(), none, oneDay); err == nil {
			t.Error("no error")
		}
		d.mem.Fault(nil)
		for range 3 {
			d.search(8*oneDay, 2, 3)
		}
		if freed, err := d.c.RemoveRaftGroup(t.Context(), 3); freed != 3 || err != nil {
			t.Errorf("on request, %d bytes are removed: %v", freed, err)
		}
		d.search(0, 2)
	})
}

const exampleDeletion = `{"at":"2026-12-22T14:29:07Z","ends":[68,-1],"offsets":{"2":[{"group":"billing"}]}}`

func FuzzDecodeDeletion(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte(exampleDeletion))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if d, err := decodeDeletion(b); err == nil && min(d.End(0), d.End(len(d.Ends))) < UnknownEnd {
			t.Fatalf("%+v", d)
		}
	})
}

func TestDeletionFixture(t *testing.T) {
	d, err := decodeDeletion([]byte(exampleDeletion))
	if err != nil || d.At.IsZero() || d.End(0) != 68 || len(d.Offsets[2]) == 0 {
		t.Fatalf("%+v, %v", d, err)
	}
}

// TestChooseAmongTopicsOfOneName: a mirror gives its copy the id of the topic that it replaces, and clients create a
// deleted topic again.
func TestChooseAmongTopicsOfOneName(t *testing.T) {
	topic := func(id string, records int64, groups ...ident.RaftGroupID) StoredTopic {
		stored := StoredTopic{Topic: Topic{ID: id, Name: "orders", Partitions: 2}}
		for i, g := range groups {
			stored.Parts = append(stored.Parts, Info{RaftGroup: g, Partition: int32(i % 2), NextOffset: records})
		}
		return stored
	}
	for name, c := range map[string]struct {
		topics []StoredTopic
		want   ident.RaftGroupID
	}{
		"replaced":             {[]StoredTopic{topic("live", 1, 10, 11, 20, 21, 30, 31)}, 20},
		"replaced and deleted": {[]StoredTopic{topic("a", 1, 10, 11, 20, 21)}, 20},
		"an empty one":         {[]StoredTopic{topic("a", 0, 20), topic("b", 1, 10, 11), topic("live", 1, 30)}, 10},
	} {
		got, err := ChooseTopic(c.topics, "orders", func(id string) bool { return id == "live" })
		if err != nil || len(got.Parts) != 2 || got.Parts[0].RaftGroup != c.want {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
