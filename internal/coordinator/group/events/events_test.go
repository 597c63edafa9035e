package events

import (
	"fmt"
	"strings"
	"testing"

	"chronik/internal/base/api"
)

func TestShortLivedGroupsDisplaceNoRunningOne(t *testing.T) {
	var h History
	for i := range int32(12) {
		h.AddRebalance("billing", api.GroupEvent{Generation: i})
	}
	for i := range 2 * maxGroups {
		h.AddRebalance(fmt.Sprint(i), api.GroupEvent{})
		h.SetEmpty(fmt.Sprint(i))
	}
	if got := h.Of("billing").Rebalances; len(got) != maxRebalances || got[0].Generation != 11 {
		t.Errorf("billing has %+v", got)
	}
	for i := range 2 * maxGroups {
		h.AddRebalance(fmt.Sprint(i), api.GroupEvent{})
	}
	if listed := h.running.Len() + h.empty.Len(); len(h.groups) != maxGroups || listed != maxGroups {
		t.Errorf("%d groups, and %d in the lists", len(h.groups), listed)
	}
}

func TestTextsAreShortAndPrintable(t *testing.T) {
	var h History
	h.AddRebalance("\xff", api.GroupEvent{ClientID: "a\x1b[2J\n\xff", ClientReason: strings.Repeat("x", 32000)})
	h.AddRebalance("\xfe", api.GroupEvent{})
	got := h.Of("\xff").Rebalances[0]
	if got.ClientID != "a [2J ?" || len(got.ClientReason) != maxText+len("…") {
		t.Errorf("%q, and a reason of %d bytes", got.ClientID, len(got.ClientReason))
	}
}
