package kafka

import (
	"cmp"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
)

// The settings of consumer groups and share groups (groupconfig.Table). As in Kafka, a group need not exist.

// checkGroupName returns an error for a name under which no settings can be stored.
func checkGroupName(name string) error {
	switch {
	case name == "":
		return failf(kerr.InvalidRequest, "the id of the group is missing")
	case !utf8.ValidString(name): // the metadata is JSON
		return failf(kerr.InvalidRequest, "the id of the group is not UTF-8")
	}
	return nil
}

// shownGroup returns all settings of a group.
func shownGroup(img *metadata.Image, name string) ([]shownConfig, error) {
	if err := checkGroupName(name); err != nil {
		return nil, err
	}
	own := img.GroupConfigs(name)
	all := make([]shownConfig, len(groupconfig.Table))
	for i := range groupconfig.Table {
		s := &groupconfig.Table[i]
		values := make([]namedValue, 0, 2)
		if v, ok := own[s.Name]; ok {
			values = append(values, namedValue{s.Name, configValue{v, kmsg.ConfigSourceGroupConfig}})
		}
		byDefault := configValue{s.Default, kmsg.ConfigSourceDefaultConfig}
		values = append(values, namedValue{cmp.Or(s.Broker, s.Name), byDefault})
		all[i] = shownConfig{name: s.Name, typ: s.Type, doc: s.Doc, value: values[0].value, values: values}
	}
	return all, nil
}

// checkGroupAlteration is checkAlteration for a group.
func checkGroupAlteration(a *alteration) error {
	if err := checkGroupName(a.name); err != nil {
		return err
	}
	for i := range a.ops {
		if err := checkGroupOp(&a.ops[i]); err != nil {
			return err
		}
	}
	return nil
}

func checkGroupOp(op *metadata.ConfigAlterOp) error {
	s := groupconfig.Find(op.Name)
	switch {
	case op.Op == metadata.OpDelete:
		return nil // also if there is no such setting, as in Kafka
	case op.Value == nil:
		return failf(kerr.InvalidRequest, "%s has no value", op.Name)
	case s == nil:
		return failf(kerr.InvalidConfig, "groups have no setting %q", op.Name)
	case op.Op == metadata.OpAppend || op.Op == metadata.OpSubtract:
		return failf(kerr.InvalidConfig, "%s is not a list", op.Name)
	case op.Op != metadata.OpSet:
		return failf(kerr.InvalidRequest, "there is no operation %d", op.Op)
	}
	value, err := s.Normalize(*op.Value)
	if err != nil {
		return failf(kerr.InvalidConfig, "%v", err)
	}
	op.Value = &value
	return nil
}
