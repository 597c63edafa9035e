package fairshare

import (
	"strconv"
	"testing"
	"time"

	"chronik/internal/base/testkit"
)

func TestFairShares(t *testing.T) {
	testkit.SkipRacing(t)
	type sender struct {
		flow               Flow
		connections, bytes int
		share              float64
	}
	const size = 100 * kib
	for name, senders := range map[string][]sender{
		"users": {
			{Flow{User: "a", ClientID: "x"}, 4, size, 0.25},
			{Flow{User: "a", ClientID: "y"}, 4, size, 0.25},
			{Flow{User: "b"}, 1, size, 0.5},
		},
		"client ids": {
			{Flow{ClientID: "x", Topic: 1}, 4, size, 0.25},
			{Flow{ClientID: "x", Topic: 2}, 4, size, 0.25},
			{Flow{ClientID: "y"}, 1, size, 0.5},
		},
		"topics":           {{Flow{Topic: 1}, 8, size, 0.5}, {Flow{Topic: 2}, 1, size, 0.5}},
		"connections":      {{Flow{}, 3, size, 0.75}, {Flow{}, 1, size, 0.25}},
		"sizes":            {{Flow{ClientID: "x"}, 4, mib, 0.5}, {Flow{ClientID: "y"}, 4, 30 * kib, 0.5}},
		"1000 connections": {{Flow{ClientID: "x"}, 1000, size, 0.5}, {Flow{ClientID: "y"}, 1, size, 0.5}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(m *model) {
				var loads []*load
				for _, s := range senders {
					loads = append(loads, m.heavy(s.flow, s.connections, 1000, s.bytes))
				}
				pass(5)
				for i, r := range observe(10, loads...) {
					m.within("share", r.rate/speed, senders[i].share-0.05, senders[i].share+0.05)
				}
			})
		})
	}
}

func TestTreeIsBounded(t *testing.T) {
	now := time.Now()
	tr := newTree(now)
	top := tr.child(&tr.root, key{})
	for i := range maxNodes {
		tr.charge(tr.leaf(top, &Flow{ClientID: strconv.Itoa(i)}), requestCost)
	}
	if tr.nodes > maxNodes+4 {
		t.Errorf("%d nodes", tr.nodes)
	}

	// Only the flow that waits outlasts a long idle time.
	turn := &waiter{leaf: tr.leaf(top, &Flow{ClientID: "1"})}
	enqueue(top, turn)
	tr.advance(now.Add(1000 * time.Hour))
	if tr.nodes != 5 || top.next() != turn || tr.root.use != 0 || tr.scale != 1 {
		t.Errorf("%d nodes with a use of %v, scale %v", tr.nodes, tr.root.use, tr.scale)
	}
}

func TestReportNamesTheLargestUsers(t *testing.T) {
	simulate(t, func(m *model) {
		repairs := m.Background(Kind{Name: "repairs"})
		m.Background(Kind{Name: "idle"})
		if r := m.Report(); len(r.Writes.Users)+len(r.Background.Users) > 0 {
			t.Errorf("an idle node has %+v", r)
		}

		for i := 1; i <= 7; i++ {
			m.ChargeRead(&Flow{User: "anna", ClientID: strconv.Itoa(i)}, i*mib)
		}
		repairs.ask(mib)
		pass(0.1)
		r := m.Report()
		u := r.Requests.Users
		if len(u) != maxUsers || u[0].User != "anna" || u[0].ClientID != "7" || u[4].ClientID != "3" {
			t.Fatalf("%+v", u)
		}
		m.within("largest share", u[0].Share, 0.249, 0.251)
		if u := r.Background.Users; len(u) != 1 || u[0] != (User{Work: "repairs", Share: 1}) {
			t.Errorf("%+v", u)
		}
	})
}

func BenchmarkWrite(b *testing.B) {
	s := New(Options{})
	b.ReportAllocs()
	for i := uint64(0); b.Loop(); i++ {
		w, err := s.AdmitWrite(b.Context(), &Flow{User: "anna", ClientID: "shop", Connection: i % 100}, Cost{kib, 1})
		if err != nil {
			b.Fatal(err)
		}
		w.Done()
	}
}
