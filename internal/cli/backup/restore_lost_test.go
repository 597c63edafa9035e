//go:build integration

package backup

import (
	"encoding/json"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/base/testkit"
)

func TestOnlyALostSourceEndsTheWait(t *testing.T) {
	var s api.TopicStorage
	testkit.NoErr(t, json.Unmarshal([]byte(`{"partitions":[{}]}`), &s))
	got := &api.Cloned{Topic: "copy", Source: "orders"}
	s.Partitions[0].Cloning = &api.CloneProgress{Problem: "the store is down"}
	testkit.NoErr(t, lostSource(&s, got))
	s.Partitions[0].Cloning.Lost = true
	if err := lostSource(&s, got); err == nil || !strings.Contains(hint.Of(err), "verify orders --all") {
		t.Errorf("got %v", err)
	}
}
