package health

import (
	"testing"

	"chronik/internal/base/api"
)

func TestDifferentSettingsOfGroups(t *testing.T) {
	const lock, tries = "group.share.max.record.lock.duration.ms", "group.share.delivery.count.limit"
	node := func(id int32, set map[string]string) Answer {
		return Answer{State: &api.State{Replicas: api.Replicas{Node: id, GroupSettings: set}}}
	}
	got := groupSettingNotes([]Answer{
		node(1, map[string]string{lock: "600000", tries: "5"}), node(2, nil), {}, node(4, nil),
	})
	golden(t, "notes", got)
}
