package hint

import (
	"strings"
	"testing"
)

func TestRebuild(t *testing.T) {
	if alone := Rebuild("/data", false); !strings.HasPrefix(alone, "keep /data") || strings.Contains(alone, "aside") {
		t.Errorf("without peers: %s", alone)
	}
	advice := Rebuild("/data", true)
	verify, move := strings.Index(advice, "may-stop NODE --destroy"), strings.Index(advice, "/data aside")
	if verify < 0 || move < verify {
		t.Errorf("with peers: %s", advice)
	}
}
