package controller

import (
	"slices"
	"testing"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/base/testkit"
)

func led(g ident.RaftGroupID, size int64, traffic uint64) Led {
	return Led{RaftGroup: g, Size: func() int64 { return size }, Traffic: traffic}
}

// TestTrafficRates: a rate needs two measurements of the same leader, is the mean of the window, and ends with it.
func TestTrafficRates(t *testing.T) {
	var m traffic
	now := time.Now()
	check := func(step string, sizes bool, led []Led, want ...load) {
		t.Helper()
		if got := m.loads(led, sizes); !slices.Equal(got, want) {
			t.Errorf("%s: %+v, want %+v", step, got, want)
		}
	}
	first := []Led{led(7, 500, 0), led(3, 100, 1000)}
	m.measure(now, first)
	check("the first measurement", false, first)
	check("sizes", true, first, load{3, 100, 0}, load{7, 500, 0})
	m.measure(now.Add(10*time.Second), []Led{led(7, 500, 0), led(3, 100, 5000)})
	check("400 bytes a second", false, first, load{3, 0, 400})
	m.measure(now.Add(20*time.Second), []Led{led(7, 500, 0), led(3, 100, 13_000)})
	check("400 and 800", false, first, load{3, 0, 600})
	m.measure(now.Add(30*time.Second), []Led{led(7, 500, 0)})
	m.measure(now.Add(40*time.Second), []Led{led(7, 500, 0), led(3, 100, 90_000)})
	check("it led no more in between", false, first)
	for i := range 12 {
		m.measure(now.Add(time.Duration(50+10*i)*time.Second), []Led{led(3, 100, 102_000)})
	}
	check("a burst at the start of the window", false, first, load{3, 0, 100})
	m.measure(now.Add(170*time.Second), []Led{led(3, 100, 102_000)})
	check("idle", false, first)
	m.measure(now.Add(180*time.Second), []Led{led(3, 100, 500)})
	check("a new replica", false, first)
	m.measure(now.Add(190*time.Second), []Led{led(3, 100, 700)})
	check("its first rate", false, first, load{3, 0, 20})
}

// TestKnownLoads: a new leader has no rate, so the old leader's rate stays for a while.
func TestKnownLoads(t *testing.T) {
	m := newModel(t, 1)
	m.topic("t", 2, 1)
	g := m.img().Topic("t").Partitions[0].RaftGroup
	var k knownLoads
	k.learn(m.img(), []load{{g, 5000, 70}, {g + 100, 1, 1}}, true)
	k.learn(m.img(), []load{{g, 0, 80}}, false)
	k.learn(m.img(), []load{{g, 6000, 0}}, true)
	if got := k.now(); len(got) != 1 || got[g] != (load{g, 6000, 80}) || k.size(g) != 6000 {
		t.Errorf("%+v", got)
	}
	k.all[g] = knownLoad{load{g, 6000, 80}, time.Now().Add(-2 * rateHolds)}
	if got := k.now(); got[g] != (load{g, 6000, 0}) {
		t.Errorf("an old rate: %+v", got)
	}
}

// FuzzLoads decodes a peer's answer to methodLoads.
func FuzzLoads(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add(encodeLoads([]load{{3, 100, 0}, {7, 1 << 40, 5000}, {1 << 33, 0, 1}}))
	f.Add([]byte{1, 0})
	f.Add([]byte{0, 0, 0})
	f.Add([]byte{255, 255, 255, 255, 255, 255, 255, 255, 255, 1, 0, 0})
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		loads, err := decodeLoads(b)
		if err != nil {
			return
		}
		again, err := decodeLoads(encodeLoads(loads))
		if err != nil || !slices.Equal(again, loads) {
			t.Fatalf("%x: %v, encoded again %v, %v", b, loads, again, err)
		}
	})
}
