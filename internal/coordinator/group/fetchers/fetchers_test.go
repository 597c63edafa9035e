package fetchers

import (
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/ident"
)

const partition = ident.RaftGroupID(7)

var client = ClientOf("app", "10.0.0.1")

func fetch(c *Conn, offset int64) {
	c.Note(1, func(int) (ident.RaftGroupID, int64) { return partition, offset })
}

// find asks about a consumer whose first fetch is expected in this span before now.
func find(table *Table, from, to time.Duration) Found {
	consumer := Consumer{Client: client, FromMs: from.Milliseconds(), ToMs: to.Milliseconds()}
	question := Question{Consumers: []Consumer{consumer}, Partitions: []ident.RaftGroupID{partition}}
	return table.Find([]Question{question}).Found[0][0]
}

// The consumer is expected to begin between the seconds 10 and 20. The question comes at second 30.
func TestWhereAConsumerBegan(t *testing.T) {
	const same, second, proxied, foreign = 0, 1, 2, 3
	type request struct{ at, conn, offset int64 }
	for name, tc := range map[string]struct {
		requests []request
		want     Found
	}{
		"the first offset counts":      {[]request{{10, same, 5}, {25, same, 9}}, Found{5, InTime + SameHost}},
		"at the end of the span":       {[]request{{20, same, 5}}, Found{5, InTime + SameHost}},
		"after the span":               {[]request{{21, same, 5}}, Found{5, Later + SameHost}},
		"it had stopped before":        {[]request{{9, same, 5}}, Found{}},
		"it was fetching already":      {[]request{{9, same, 5}, {10, same, 9}}, Found{9, Earlier + SameHost}},
		"a seek back is a new start":   {[]request{{1, same, 5}, {15, same, 2}}, Found{2, InTime + SameHost}},
		"the partition was not served": {[]request{{15, same, -1}}, Found{}},
		"another client id":            {[]request{{15, foreign, 5}}, Found{}},
		"another host":                 {[]request{{15, proxied, 5}}, Found{5, InTime}},
		"the host outranks the time":   {[]request{{15, proxied, 5}, {25, same, 9}}, Found{9, Later + SameHost}},
		"the time outranks the offset": {[]request{{15, same, 9}, {25, second, 5}}, Found{9, InTime + SameHost}},
		"a tie hides no lag":           {[]request{{15, same, 9}, {16, second, 5}}, Found{5, InTime + SameHost}},
	} {
		synctest.Test(t, func(t *testing.T) {
			table, began := NewTable(), time.Now()
			conns := []*Conn{
				same: table.Open(client), second: table.Open(client),
				proxied: table.Open(ClientOf("app", "10.0.0.2")), foreign: table.Open(ClientOf("other", "10.0.0.1")),
			}
			for _, r := range tc.requests {
				time.Sleep(time.Duration(r.at)*time.Second - time.Since(began))
				fetch(conns[r.conn], r.offset)
			}
			time.Sleep(30*time.Second - time.Since(began))

			if got := find(table, 20*time.Second, 10*time.Second); got != tc.want {
				t.Errorf("%s: %+v, want %+v", name, got, tc.want)
			}
		})
	}
}

func TestAPositionIsRememberedFromItsLastFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable()
		conn := table.Open(client)
		wantAfter := func(d time.Duration, want Found) {
			t.Helper()
			time.Sleep(d)
			table.Sweep()
			if got := find(table, time.Hour, 0); got != want {
				t.Errorf("%+v, want %+v", got, want)
			}
		}

		fetch(conn, 5)
		time.Sleep(Memory)
		fetch(conn, 9)
		wantAfter(Memory, Found{5, InTime + SameHost})
		wantAfter(time.Millisecond, Found{})
		if size := table.size.Load(); size != 0 {
			t.Errorf("an empty table has the size %d", size)
		}

		// The table has forgotten the connection, which is still open.
		fetch(conn, 12)
		wantAfter(0, Found{12, InTime + SameHost})
	})
}

func TestFetchersHaveABound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table := NewTable()
		for _, n := range []int{300_000, 10} {
			table.Open(Client{}).Note(n, func(i int) (ident.RaftGroupID, int64) { return ident.RaftGroupID(i), 0 })
			if got := table.Find(nil).Incomplete; got != (n > 10) {
				t.Errorf("%d partitions: incomplete is %v", n, got)
			}
			time.Sleep(Memory + time.Second)
			table.Sweep()
		}
	})
}

func BenchmarkNoteFetchOf100Partitions(b *testing.B) {
	conn := NewTable().Open(Client{})
	b.ReportAllocs()
	for b.Loop() {
		conn.Note(100, func(i int) (ident.RaftGroupID, int64) { return ident.RaftGroupID(i), 5 })
	}
}
