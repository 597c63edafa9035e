package layout

import (
	"testing"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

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
