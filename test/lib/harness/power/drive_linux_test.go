package power

import (
	"math/rand/v2"
	"regexp"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestOutcomesOfACut checks that cuts give all mixtures of the flushed and the cached sectors, and nothing else.
func TestOutcomesOfACut(t *testing.T) {
	outcome := func(seed uint64) string {
		d := drive{data: []byte(".........."), sector: 2}
		d.write([]byte("aaaaaaaa"), 0)
		d.flush()
		d.write([]byte("bbbbbb"), 2)
		d.write([]byte("ccc"), 6)
		d.cut()
		d.write([]byte("xxxx"), 0)
		d.flush()
		if got := string(d.data); got != "xxxxbbccc." {
			t.Fatalf("a read returns %s", got)
		}

		var losses Losses
		d.powerOn(rand.New(rand.NewPCG(seed, 0)), &losses)
		got := string(d.data)
		if losses == (Losses{Kept: 1, Dropped: 1}) && got != "aabbbbbb.." && got != "aaaaaaccc." {
			t.Fatalf("seed %d keeps one whole write, and leaves %s", seed, got)
		}
		return got
	}

	allowed := regexp.MustCompile(`^aa(aa|bb)(aa|bb)(aa|bb|cc)[.c]\.$`)
	seen := map[string]bool{}
	for seed := range uint64(3000) {
		got := outcome(seed)
		if again := outcome(seed); !allowed.MatchString(got) || again != got {
			t.Fatalf("seed %d leaves %s, and then %s", seed, got, again)
		}
		seen[got] = true
	}
	if len(seen) != 2*2*3*2 {
		t.Errorf("only these outcomes: %v", seen)
	}
}

func TestUnreadableSector(t *testing.T) {
	const n = smallestSector
	d, b := drive{data: make([]byte, 3*n), sector: n}, make([]byte, n)
	d.spoil(n)
	d.write(b, n+1)
	if !d.read(b, 0) || d.read(b, 1) || d.read(b, 2*n-1) || !d.read(b, 2*n) {
		t.Error("the wrong reads fail")
	}
	d.write(b, n)
	if !d.read(b, n) || *d.sectors[n] != (Sector{Cured: true, FailedReads: 2}) {
		t.Errorf("after a whole write: %+v", d.sectors[n])
	}
}
