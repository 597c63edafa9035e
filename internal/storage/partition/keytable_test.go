package partition

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"testing"
)

// TestKeyHash compares with the vectors of the authors of SipHash for the key 00 01 .. 0f.
func TestKeyHash(t *testing.T) {
	h := keyHash{0x0706050403020100, 0x0f0e0d0c0b0a0908}
	input := []byte{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14}
	for n, want := range map[int]string{
		0:  "a3817f04ba25a8e66df67214c7550293",
		1:  "da87c1d86b99af44347659119b22fc45",
		15: "5493e99933b0a8117e08ec0f97cfc3d9",
	} {
		lo, hi := h.sum(input[:n])
		got := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, lo), hi)
		if hex.EncodeToString(got) != want {
			t.Errorf("%d bytes: %x, want %s", n, got, want)
		}
	}
}

// TestKeyTable compares the table with a map, up to the limit of its memory.
func TestKeyTable(t *testing.T) {
	const base, limit = 1 << 40, 1 << 20
	tab, last := newKeyTable(base, limit), map[string]int64{}
	old := map[int64]bool{} // whether a later record supersedes the one at this offset
	rng := rand.New(rand.NewPCG(1, 2))
	offset := int64(base)
	for ; ; offset += 1 + rng.Int64N(3) {
		key := fmt.Sprint(rng.IntN(200_000))
		if !tab.put(tab.hashOf([]byte(key)), offset) {
			break
		}
		if before, ok := last[key]; ok {
			old[before] = true
		}
		last[key] = offset
	}
	if tab.used != len(last) || len(last) < limit/keySlotSize*2/3 {
		t.Errorf("%d keys, want %d", tab.used, len(last))
	}
	for at := int64(base); at <= offset+oldPage; at++ {
		if got := tab.supersedes(nil, at); got != old[at] {
			t.Fatalf("record %d of the range: %v, want %v", at-base, got, old[at])
		}
	}
	for k := range 200_000 {
		key := fmt.Sprint(k)
		if _, want := last[key]; tab.supersedes([]byte(key), base-1) != want {
			t.Fatalf("key %s before the range: want %v", key, want)
		}
	}
	size := partBytes + 8*len(tab.parts)
	for k, part := range tab.parts {
		if k == 0 || tab.parts[k-1] != part {
			size += partBytes
		}
	}
	for _, page := range tab.old {
		if page != nil {
			size += len(page) * 8
		}
	}
	if size > limit {
		t.Errorf("%d bytes, the limit is %d", size, limit)
	}
}

// TestKeyTableSpan: a table has room for the offsets of its whole range, and for none behind it.
func TestKeyTableSpan(t *testing.T) {
	const base = 7
	tab := newKeyTable(base, 1<<20)
	k := tab.hashOf([]byte("k"))
	if tab.put(k, base+maxKeySpan) || !tab.put(k, base+maxKeySpan-2) || !tab.put(k, base+maxKeySpan-1) {
		t.Error("the end of the range is wrong")
	}
	if !tab.supersedes(nil, base+maxKeySpan-2) || tab.supersedes(nil, base+maxKeySpan-1) ||
		!tab.supersedes([]byte("k"), base-1) || tab.supersedes([]byte("x"), base-1) {
		t.Error("the last record is not the only one that stays")
	}
}

// A table uses its memory at any size, and not only just above a power of two.
func TestKeyTableIsFilled(t *testing.T) {
	for _, limit := range []int64{8 << 20, 11 << 20} {
		if n := fillTable(newKeyTable(0, limit)); n*20 < limit {
			t.Errorf("%d keys in %d bytes", n, limit)
		}
	}
}

func fillTable(tab *keyTable) (keys int64) {
	for key := make([]byte, 8); tab.put(tab.hashOf(key), keys); keys++ {
		binary.LittleEndian.PutUint64(key, uint64(keys+1))
	}
	return keys
}

// BenchmarkKeysOfAPass fills a table of the default size.
func BenchmarkKeysOfAPass(b *testing.B) {
	for b.Loop() {
		b.ReportMetric(float64(fillTable(newKeyTable(0, 128<<20))), "keys")
	}
}

func BenchmarkKeyTable(b *testing.B) {
	tab := newKeyTable(0, 128<<20)
	var key [20]byte
	b.ReportAllocs()
	for k := 0; b.Loop(); k++ {
		binary.LittleEndian.PutUint32(key[:], uint32(k%4_000_000))
		tab.put(tab.hashOf(key[:]), int64(k))
	}
}

func BenchmarkKeyHash(b *testing.B) {
	var key [20]byte
	h := keyHash{1, 2}
	for b.Loop() {
		h.sum(key[:])
	}
}

func TestKeyTableFindsAMarkBehindAGap(t *testing.T) {
	const base, far = 1 << 40, 1<<40 + 1<<31 + 5
	tab := newKeyTable(base, 1<<20)
	for _, offset := range []int64{far, far + 1} {
		tab.put(tab.hashOf([]byte("key")), offset)
	}
	for _, c := range []struct {
		from, to int64
		want     bool
	}{{base, far, false}, {base + 7, far + 1, true}, {far, far + 1, true}, {far + 1, far + 1<<30, false}} {
		if got := tab.supersedesAny(c.from, c.to); got != c.want {
			t.Errorf("from %d to %d: %v", c.from-base, c.to-base, got)
		}
	}
}
