package quota

import (
	"fmt"
	"testing"
	"time"
)

// TestPrecedence removes the quota that counts again and again: the next one in Kafka's order follows.
func TestPrecedence(t *testing.T) {
	order := []map[string]string{
		{User: "u", ClientID: "c"},
		{User: "u", ClientID: ""},
		{User: "u"},
		{User: "", ClientID: "c"},
		{User: "", ClientID: ""},
		{User: ""},
		{ClientID: "c"},
		{ClientID: ""},
	}
	owners := []string{"u c", "u c", "u ", "u c", "u c", "u ", " c", " c"}
	for first := range order {
		quotas := []Quota{{Entity: map[string]string{User: "other"}, Limits: map[string]float64{Requests: 1}}}
		for i := first; i < len(order); i++ {
			quotas = append(quotas, Quota{order[i], map[string]float64{Requests: float64(10 + i)}})
		}
		quotas = append(quotas, Quota{order[0], map[string]float64{ProducerBytes: 1}}) // another limit has no influence
		rate, o, ok := New(quotas).Find("u", "c", Requests)
		if got := o.user + " " + o.client; !ok || rate != float64(10+first) || got != owners[first] {
			t.Errorf("%v: rate %v of %q, want that of %q", order[first], rate, got, owners[first])
		}
	}
	if _, _, ok := New(nil).Find("u", "c", Requests); ok {
		t.Error("a limit without quotas")
	}
}

func TestAddresses(t *testing.T) {
	table := New([]Quota{
		{map[string]string{IP: ""}, map[string]float64{Connections: 1}},
		{map[string]string{IP: "10.0.0.1"}, map[string]float64{Connections: 2}},
	})
	for ip, want := range map[string]float64{"10.0.0.1": 2, "10.0.0.2": 1} {
		if rate, o, ok := table.FindIP(ip); !ok || rate != want || o.ip != ip {
			t.Errorf("%s: %v %+v", ip, rate, o)
		}
	}
}

func TestBucket(t *testing.T) {
	b, o, now := NewBuckets(), Owner{user: "a"}, time.Now()
	take := func(rate, units float64, want time.Duration) {
		t.Helper()
		if got := b.Take(o, rate, units, now); (got - want).Abs() > time.Millisecond {
			t.Errorf("%v, want %v", got, want)
		}
	}
	take(100, 1000, 0) // ten seconds of the rate
	take(100, 500, 5*time.Second)
	now = now.Add(2 * time.Second)
	take(100, 0, 3*time.Second)
	take(200, 0, 3*time.Second) // a higher rate forgives no time, but is used from now on
	take(200, 200, 4*time.Second)
	now = now.Add(time.Hour)
	take(200, 2000, 0)
	take(200, 1, 5*time.Millisecond)
	now = now.Add(-time.Hour) // the clock goes back
	take(200, 0, 5*time.Millisecond)
}

// A client that changes its client id all the time uses bounded memory.
func TestManyOwners(t *testing.T) {
	b, now := NewBuckets(), time.Now()
	for i := range 20 * maxBuckets {
		now = now.Add(time.Millisecond)
		b.Take(Owner{client: fmt.Sprint(i)}, 10, 1, now)
	}
	if len(b.all) > 2*maxBuckets {
		t.Errorf("%d buckets", len(b.all))
	}
}

// BenchmarkFind is the cost of each request in a cluster with quotas.
func BenchmarkFind(b *testing.B) {
	table, buckets, now := New([]Quota{{
		map[string]string{ClientID: ""},
		map[string]float64{Requests: 1e9},
	}}), NewBuckets(), time.Now()
	for b.Loop() {
		rate, o, _ := table.Find("u", "c", Requests)
		buckets.Take(o, rate, 1, now)
	}
}
