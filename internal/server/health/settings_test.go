package health

import (
	"testing"

	"chronik/internal/base/api"
)

func TestDifferentSettings(t *testing.T) {
	node := func(all ...api.SettingDifference) Answer {
		return Answer{State: &api.State{Replicas: api.Replicas{Node: all[0].Node, SettingDifferences: all}}}
	}
	retention := func(id int32, file string) api.SettingDifference {
		return api.SettingDifference{Node: id, Name: "topic.retention", InForce: "2160h", File: file, Missing: file == ""}
	}
	factor := api.SettingDifference{
		Node: 1, Name: "cluster.replication_factor", InForce: "3", File: "2", Conflict: "cluster.min_replication_factor",
	}
	got := settingNotes([]Answer{node(retention(1, "1h"), factor), node(retention(2, "")), {}, node(retention(4, "1h"))})
	golden(t, "notes", got)

	unchanged := Answer{State: &api.State{Replicas: api.Replicas{Node: 3}}}
	golden(t, "a forgotten node", settingNotes([]Answer{node(retention(1, "1h")), unchanged}))
}
