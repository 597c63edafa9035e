package layout

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

func TestDescriptionOfAnySizeIsRead(t *testing.T) {
	r := newRig(t)
	for _, size := range []int{1, 2 * usualTopicBytes} {
		value := strings.Repeat("x", size)
		testkit.NoErr(t, r.c.PutDescription(t.Context(), &Topic{ID: "id", Configs: map[string]string{"k": value}}))
		if got := testkit.Must(r.c.Description(t.Context(), "id")); got == nil || got.Configs["k"] != value {
			t.Errorf("a description with %d bytes is not read", size)
		}
	}
}
