package base_test

import (
	"strings"
	"testing"

	"chronik/internal/base/hint"
)

func TestRebuild(t *testing.T) {
	if alone := hint.Rebuild("/data", false); !strings.HasPrefix(alone, "keep /data") || strings.Contains(alone, "aside") {
		t.Errorf("without peers: %s", alone)
	}
	advice := hint.Rebuild("/data", true)
	verify, move := strings.Index(advice, "chronik health"), strings.Index(advice, "/data aside")
	if verify < 0 || move < verify {
		t.Errorf("with peers: %s", advice)
	}
}
