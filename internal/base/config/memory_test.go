package config

import (
	"reflect"
	"testing"
)

func TestSharesFitTheBudget(t *testing.T) {
	for _, found := range []int64{0, 1 << 20, 512 << 20, 2 << 30, 1 << 40} {
		c := Default()
		c.FoundMemory(found)
		b := c.Budget()
		sum := int64(c.ObjectStore.CacheBytes+c.Log.Cleaner.DedupeBuffer) - b.Total
		for _, share := range reflect.ValueOf(b).Fields() {
			sum += share.Int()
		}
		if b.Total < max(found, leastMemory) || sum > b.Total/4*3 {
			t.Errorf("with %d bytes, the shares have %d of %d", found, sum, b.Total)
		}

		// Recompressions and inspections take at most half of the last quarter, unless one batch is more.
		if n := int64(b.Decompressions()); n < 1 || (n > 1 && 2*n*DecompressedBytes > b.Total/8) {
			t.Errorf("with %d bytes, %d batches are decompressed at a time", found, n)
		}
	}
}

func TestSettingsComeBeforeFoundMemory(t *testing.T) {
	c := Default()
	c.Node.Memory = 512 << 20
	c.origins["object_store.cache_bytes"] = "a file"
	c.derive()
	c.FoundMemory(64 << 30)
	if c.Budget().Total != 512<<20 || c.ObjectStore.CacheBytes != 128<<20 || c.Log.Cleaner.DedupeBuffer != 32<<20 {
		t.Errorf("memory %s, cache %s, keys %s", c.Node.Memory, c.ObjectStore.CacheBytes, c.Log.Cleaner.DedupeBuffer)
	}
}
