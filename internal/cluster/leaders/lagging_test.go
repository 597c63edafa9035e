package leaders

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
)

// TestLagging: the voters of every node's latest list lag, until a newer list or as long as the list is valid.
func TestLagging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, a, b := NewLagging(), Voter{7, 2}, Voter{8, 3}
		want := func(when string, lagA, lagB bool) {
			t.Helper()
			if l.Has(a) != lagA || l.Has(b) != lagB {
				t.Errorf("%s: %v %v, want %v %v", when, l.Has(a), l.Has(b), lagA, lagB)
			}
		}
		want("no list", false, false)
		if err := l.Merge(1, EncodeVoters([]Voter{a, b})); err != nil {
			t.Fatal(err)
		}
		want("one list", true, true)
		l.Set(3, []Voter{a}) // the new leader of group 7
		l.Set(1, []Voter{b})
		want("two lists", true, true)
		time.Sleep(listValid / 2)
		l.Set(1, nil)
		want("a newer list", true, false)
		time.Sleep(listValid / 2)
		want("an old list", false, false)
	})
}

// TestWorstVoters: 1 MiB from a peer takes no more than its share of memory.
func TestWorstVoters(t *testing.T) {
	var many []byte
	for i := range testkit.MaxInput / 4 {
		many = append(many, byte(i)|0x80, byte(i>>7)|0x80, byte(i>>14), 1)
	}
	many = many[:len(many)-8]
	n := len(many) / 4
	head := []byte{votersVersion, byte(n) | 0x80, byte(n>>7) | 0x80, byte(n >> 14)}
	equal := append([]byte{votersVersion, 0xff, 0xff, 0x1f}, bytes.Repeat([]byte{1, 1}, testkit.MaxInput/2-2)...)
	testkit.Worst(t, map[string][]byte{"different": append(head, many...), "equal": equal},
		func(b []byte) { _ = NewLagging().Merge(2, b) })
}

func FuzzVoters(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(EncodeVoters([]Voter{{7, 2}, {1 << 40, 1<<31 - 1}}))
	f.Add([]byte{1, 1, 7, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		if err := NewLagging().Merge(2, b); err != nil && !errors.Is(err, ErrFrame) {
			t.Fatal(err)
		}
		voters, err := decodeVoters(b)
		if err != nil {
			return
		}
		again, err := decodeVoters(EncodeVoters(voters))
		if err != nil || !slices.Equal(voters, again) {
			t.Fatalf("%v %v %v", voters, again, err)
		}
	})
}
