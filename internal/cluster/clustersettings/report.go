package clustersettings

import (
	"context"
	"maps"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
)

// Differences returns the settings for which this node's file has another value than the one in force.
func (s *Service) Differences() []api.SettingDifference {
	return differences(s.self.Node, s.own, s.self.Metadata.Image().ClusterSettings().Named())
}

func differences(node ident.NodeID, file, inForce config.ClusterValues) (all []api.SettingDifference) {
	_, conflicts := inForce.Updated([]config.ClusterValues{file})
	for _, name := range config.ClusterSettingNames() {
		if _, isNamed := file[name]; file.Of(name) != inForce.Of(name) {
			all = append(all, api.SettingDifference{
				Node: int32(node), Name: name, InForce: inForce.Of(name), File: file.Of(name), Missing: !isNamed,
				Conflict: conflicts[name],
			})
		}
	}
	return all
}

// Describe returns the values in force, and where the files of the nodes differ.
func (s *Service) Describe(ctx context.Context) api.ClusterSettings {
	files, silent := s.askFiles(ctx, s.self.Metadata.Image().SettingsNodes())
	img := s.self.Metadata.Image()
	inForce := img.ClusterSettings().Named()
	_, index := img.StoredSettings()

	out := api.ClusterSettings{Stored: index != 0, Differences: []api.SettingDifference{}, Unknown: []api.UnknownFile{}}
	for _, name := range config.ClusterSettingNames() {
		out.Settings = append(out.Settings,
			api.ClusterSetting{Name: name, Value: inForce.Of(name), Default: config.ClusterValues{}.Of(name)})
	}
	for _, node := range slices.Sorted(maps.Keys(files)) {
		out.Differences = append(out.Differences, differences(node, files[node], inForce)...)
	}
	for _, node := range slices.Sorted(maps.Keys(silent)) {
		out.Unknown = append(out.Unknown, api.UnknownFile{Node: int32(node), Error: silent[node].Error()})
	}
	return out
}

// CheckFiles returns an error unless the files of all nodes have the stored values, if there are any. A release that
// stores none would apply each node's file.
func (s *Service) CheckFiles(ctx context.Context) error {
	switch all := s.Describe(ctx); {
	case !all.Stored:
	case len(all.Unknown) > 0:
		return api.Errorf(api.ErrRefused, "the file of node %d is not known (%s); start that node, or remove it from "+
			"the cluster", all.Unknown[0].Node, all.Unknown[0].Error)
	case len(all.Differences) > 0:
		d := all.Differences[0]
		return api.Errorf(api.ErrRefused, "%s is %q, but node %d would use %q with an older release; restart the nodes "+
			"with the values that 'chronik cluster settings' shows", d.Name, d.InForce, d.Node, d.File)
	}
	return nil
}
