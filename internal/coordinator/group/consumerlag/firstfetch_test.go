package consumerlag

import (
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/cluster/peers"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/fetchers"
)

// TestGroupsThatShareAClientID: each consumer has prefetched up to the end when the coordinator asks.
func TestGroupsThatShareAClientID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, client := New(Options{}), fetchers.ClientOf("rdkafka", "/10.0.0.1")
		names, offsets := []string{"a", "b", "c"}, []int64{100, 0, 100}
		for i, name := range names {
			l.NoteConsumer(name, client, []ident.RaftGroupID{7})
			conn := l.fetchers.Open(client)
			for _, offset := range []int64{offsets[i], 100} {
				conn.Note(1, func(int) (ident.RaftGroupID, int64) { return 7, offset })
				time.Sleep(3 * time.Second)
			}
		}

		for i, name := range names {
			consumers := l.consumers.list(name, group.Subscribers{}, l.now())
			a := l.fetchers.Find([]fetchers.Question{{Consumers: consumers, Partitions: []ident.RaftGroupID{7, 8}}})
			want := fetchers.Found{Offset: offsets[i], Match: fetchers.InTime + fetchers.SameHost}
			if a.Found[0][0] != want || a.Found[0][1].Match != fetchers.None {
				t.Errorf("%s: %+v", name, a)
			}
		}
	})
}

func TestOnlyTheLeaderTellsThatNobodyFetches(t *testing.T) {
	none := [][]fetchers.Found{{{}}}
	replies := []peers.Reply[fetchers.Answer]{
		{Node: 1, Answer: fetchers.Answer{Found: none}},
		{Node: 2, Answer: fetchers.Answer{Found: none, Incomplete: true}},
		{Node: 3, Err: peers.ErrNotConnected},
	}
	for i, want := range []int64{api.NoFetch, api.UnknownFetch, api.UnknownFetch} {
		f := firstFetch{Found: fetchers.Found{Offset: api.UnknownFetch}}
		for range maxMisses {
			f.take(bestOf(replies, 0, 0, replies[i].Node))
		}
		if f.Offset != want {
			t.Errorf("leader %d: %+v", replies[i].Node, f)
		}
	}
}
