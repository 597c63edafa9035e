package metadata

import (
	"strings"
	"testing"
)

func TestShardOf(t *testing.T) {
	// Java: "test".hashCode() = 3556498, "".hashCode() = 0, "konsumenten-grüppe".hashCode() is negative.
	if ShardOf("test", 50) != 3556498%50 || ShardOf("", 8) != 0 || ShardOf("a", 0) != 0 {
		t.Fatal(ShardOf("test", 50))
	}
	if got := ShardOf("𝄞", 1000); got != ((0xd834*31+0xdd1e)&0x7fffffff)%1000 {
		t.Fatal(got)
	}
	for i := range 1000 {
		if s := ShardOf(strings.Repeat("g", i), 8); s < 0 || s > 7 {
			t.Fatal(s)
		}
	}
}
