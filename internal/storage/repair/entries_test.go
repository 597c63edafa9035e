package repair

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/crc"
	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
	"chronik/internal/raft/fetch"
	"chronik/internal/raft/raftlog"
)

func TestEntryIsReadOnceForAllPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reads := 0
		dataOf := func(term ident.Term) []byte { return bytes.Repeat([]byte{byte(term)}, 4*fetch.WindowBytes) }
		read := func(_ ident.RaftGroupID, _ ident.Index, term ident.Term) (raftlog.Entry, error) {
			reads++
			return raftlog.Entry{Data: dataOf(term)}, nil
		}

		var sent sentEntries
		kept := func() int {
			sent.mu.Lock() // a timer removes entries
			defer sent.mu.Unlock()
			return len(sent.all)
		}
		got := map[ident.Term][]byte{1: nil, 2: nil}
		for range 5 {
			for term, have := range got {
				p := testkit.Must(sent.piece(entryRequest{Group: 1, Index: 1, Term: term, At: len(have)}, read))
				got[term] = append(have, p.Data...)
				if p.Sum != crc.Sum(dataOf(term)) {
					t.Fatal("wrong checksum")
				}
			}
			time.Sleep(keptEntry / 2)
		}
		if reads != 2 || kept() > 0 || !bytes.Equal(got[1], dataOf(1)) || !bytes.Equal(got[2], dataOf(2)) {
			t.Errorf("%d reads; %d entries stay", reads, kept())
		}

		// These fetches end early.
		for index := range ident.Index(3 * maxSentEntries) {
			testkit.Must(sent.piece(entryRequest{Group: 1, Index: index, Term: 1}, read))
		}
		before := kept()
		time.Sleep(2 * keptEntry)
		if left := sent.take(func(*sentEntry) bool { return true }); before != maxSentEntries || left != nil {
			t.Errorf("%d entries are kept, or one stays for good", before)
		}
	})
}
