package records

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
)

// TestIndexNeverGuesses: a full index goes on with the keys that it has, and refuses all others.
func TestIndexNeverGuesses(t *testing.T) {
	k := newKeyIndex(nil, kadm.TopicDetail{Topic: "t"})
	k.room = 1
	k.Note([]byte("seen"), 4)
	testkit.NoErr(t, k.Track([]byte("tracked")))
	testkit.NoErr(t, k.Track([]byte("absent")))
	for _, partition := range []int32{2, 0, 2} {
		for _, key := range []string{"too many", "seen", "tracked"} {
			k.Note([]byte(key), partition)
		}
	}

	for key, want := range map[string][]int32{"seen": {0, 2, 4}, "tracked": {0, 2}, "absent": nil} {
		if err, got := k.Track([]byte(key)), k.Partitions([]byte(key)); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s is in %v, want %v; error %v", key, got, want, err)
		}
	}
	if k.Track([]byte("too many")) == nil {
		t.Error("the index takes a key whose records it has passed over")
	}
}
