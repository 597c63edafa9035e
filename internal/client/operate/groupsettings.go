package operate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/kafkaerr"
	"chronik/internal/cluster/groupconfig"
)

// GroupSettings returns all settings of a group in order of name. The group need not exist.
func (c *Cluster) GroupSettings(ctx context.Context, group string) ([]adminapi.Config, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group},
	}
	req.IncludeDocumentation = true
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	list := []adminapi.Config{}
	for _, r := range resp.Resources {
		if err := kafkaerr.FromCode("settings of group "+group, r.ErrorCode, r.ErrorMessage); err != nil {
			return nil, needsRight(err, "reading settings needs the operation DescribeConfigs", group)
		}
		for _, one := range r.Configs {
			list = append(list, adminapi.Config{
				Name: one.Name, Value: valueOf(one.Value), Source: ConfigSources[one.Source],
				Doc: valueOf(one.Documentation),
			})
		}
	}
	slices.SortFunc(list, func(a, b adminapi.Config) int { return strings.Compare(a.Name, b.Name) })
	return list, nil
}

// hasSettings reports whether a group is known to have a setting of its own.
func (c *Cluster) hasSettings(ctx context.Context, group string) bool {
	all, _ := c.GroupSettings(ctx, group) // the user may lack the permission
	return slices.ContainsFunc(all, func(s adminapi.Config) bool {
		return s.Source == ConfigSources[kmsg.ConfigSourceGroupConfig]
	})
}

// needsRight replaces the text of a refusal.
func needsRight(err error, text, group string) error {
	if errors.Is(err, kerr.GroupAuthorizationFailed) {
		return api.Errorf(err, "%s on the group %q", text, group)
	}
	return err
}

// AlterGroup changes settings of a group, which need not exist. With dryRun, the cluster only checks the values.
func (c *Cluster) AlterGroup(
	ctx context.Context, group string, changes []kadm.AlterConfig, dryRun bool,
) ([]api.ConfigChange, error) {
	const advice = "'chronik group settings GROUP -o wide' explains the settings"
	present, err := c.GroupSettings(ctx, group)
	if err != nil {
		return nil, needsRight(err, "changing settings needs the operation AlterConfigs", group)
	}
	layers, err := c.SettingLayers(ctx, kmsg.ConfigResourceTypeGroupConfig, group)
	if err != nil {
		return nil, err
	}
	out := []api.ConfigChange{}
	r := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
	}
	for _, change := range changes {
		one := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: change.Name, Value: change.Value}
		row := api.ConfigChange{Name: change.Name}
		at := slices.IndexFunc(present, func(c adminapi.Config) bool { return c.Name == change.Name })
		if at >= 0 {
			row.Before = present[at].Value
		}
		s := groupconfig.Find(change.Name)
		switch {
		case change.Op == kadm.DeleteConfig && at < 0 && s == nil: // the cluster would ignore the name
			return nil, hint.With(api.Errorf(api.ErrInput, "%v", groupconfig.Unknown(change.Name)), advice)
		case change.Op == kadm.DeleteConfig:
			one.Op = kmsg.IncrementalAlterConfigOpDelete
			if s != nil {
				row.After = cmp.Or(layers[group].Node[s.Broker], s.Default)
			}
		case s != nil:
			row.After, _ = s.Normalize(*change.Value) // the cluster decides about errors
		}
		row.After = cmp.Or(row.After, valueOf(change.Value))
		r.Configs = append(r.Configs, one)
		out = append(out, row)
	}
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, r)
	req.ValidateOnly = dryRun
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		switch err := kafkaerr.FromCode("alter group "+group, r.ErrorCode, r.ErrorMessage); {
		case errors.Is(err, kerr.InvalidConfig):
			return nil, hint.With(err, advice)
		case err != nil:
			return nil, needsRight(err, "changing settings needs the operation AlterConfigs", group)
		case len(out) > 0:
			out[0].Warning = string(detailOf(&r.UnknownTags))
		}
	}
	values := withChanges(layers[group].Own, out)
	for i := range out {
		warnings := []string{out[i].Warning, IneffectiveGroupSetting(out[i].Name, values)}
		out[i].Warning = strings.Join(slices.DeleteFunc(warnings, func(w string) bool { return w == "" }), "; ")
	}
	return out, nil
}
