package kafka

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/security/acl"
	"chronik/internal/server/wire"
)

// alteration is the change of one resource's settings, by AlterConfigs or by IncrementalAlterConfigs.
type alteration struct {
	typ  kmsg.ConfigResourceType
	name string
	// replace: the resource gets exactly these settings.
	replace bool
	ops     []metadata.ConfigAlterOp
	// done: it has its answer already, from alterSecurity.
	done bool
	// err is the answer; nil if the change succeeded.
	err error
}

// alter checks the alterations and submits the valid ones, or only validates them. It stores
// the outcome in each alteration. Operations without an effect are left out, which relies on the current Image that
// each administrative request gets (admit). A node that lags would acknowledge a change that never happens.
func (h *configRequests) alter(ctx context.Context, r *wire.Request, all []alteration, validateOnly bool) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	img := h.cluster.Image()
	type named struct {
		typ  kmsg.ConfigResourceType
		name string
	}
	times := map[named]int{}
	for i := range all {
		times[named{all[i].typ, all[i].name}]++
	}
	var nodes, groups, others checked
	for i := range all {
		a := &all[i]
		if a.done {
			continue
		}
		if times[named{a.typ, a.name}] > 1 {
			a.err = failf(kerr.InvalidRequest, "the resource is named more than once")
			continue
		}
		if a.err = h.authorizeConfigs(r, a.typ, a.name); a.err != nil {
			continue
		}
		res, err := h.checkAlteration(img, a)
		if err == nil && res.typ == metadata.ResourceGroup {
			err = h.authorizeDeadLetterTopic(r.Client(), img, a)
		}
		if err == nil {
			err = h.keepSchemasCompacted(ctx, a, res)
		}
		if err == nil {
			err = h.checkAlteredTiers(ctx, img, a, res)
		}
		a.err = err
		if err != nil || res.typ == 0 || (len(a.ops) == 0 && !a.replace) {
			continue
		}
		to := &others
		if res.node {
			to = &nodes
		} else if res.typ == metadata.ResourceGroup {
			to = &groups
		}
		to.resources = append(to.resources, metadata.AlterResource{
			Type: res.typ, Name: strings.Clone(a.name), Replace: a.replace, Ops: a.ops,
		})
		to.slots = append(to.slots, a)
	}
	h.submitAlterations(ctx, r.Client(), &metadata.AlterConfigs{Resources: others.resources}, others.slots,
		validateOnly)
	h.submitAlterations(ctx, r.Client(), &metadata.AlterNodeConfigs{Resources: nodes.resources}, nodes.slots,
		validateOnly)
	h.submitAlterations(ctx, r.Client(), &metadata.AlterGroupConfigs{Resources: groups.resources}, groups.slots,
		validateOnly)
}

// checked are the valid alterations of one command.
type checked struct {
	resources []metadata.AlterResource
	slots     []*alteration // of resources
}

// submitAlterations submits a command that alters the resources of slots, or only validates it.
func (h *configRequests) submitAlterations(
	ctx context.Context, by *acl.Client, cmd metadata.Command, slots []*alteration, validateOnly bool,
) {
	if len(slots) == 0 {
		return
	}
	altered, err := submitOrTry[metadata.AlterConfigsResult](ctx, h.commands, by, cmd, validateOnly)
	if err == nil && len(altered.Resources) != len(slots) {
		err = errWrongResult(cmd, altered)
	}
	for i, a := range slots {
		switch {
		case err != nil:
			a.err = err
		case altered.Resources[i].Err != nil:
			a.err = altered.Resources[i].Err
		}
	}
}

// describeOps describes the operations for the audit log.
func (a *alteration) describeOps() string {
	var b strings.Builder
	if a.replace {
		b.WriteString(", replacing all")
	}
	for i, op := range a.ops {
		sep := ", "
		if i == 0 {
			sep = ": "
		}
		b.WriteString(sep + op.Name)
		if op.Op == metadata.OpDelete || op.Value == nil {
			b.WriteString(" removed")
			continue
		}
		b.WriteString(map[metadata.ConfigOp]string{
			metadata.OpSet: "=", metadata.OpAppend: "+=",
			metadata.OpSubtract: "-=",
		}[op.Op] + *op.Value)
	}
	return b.String()
}

// oldValues describes the present values of the settings that an alteration changes.
func (r *resource) oldValues(a *alteration) (all []string) {
	var names []string
	if a.replace {
		names = slices.Collect(maps.Keys(r.own))
	}
	for _, op := range a.ops {
		names = append(names, op.Name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		switch value, isOwn := r.own[name]; {
		case isOwn:
			all = append(all, name+"="+value)
		case r.values != nil:
			all = append(all, name+"="+r.values(r.find(name))[0].value+" (default)")
		default:
			all = append(all, name+" not set")
		}
	}
	return all
}

// resource is a topic, a node, a group, or the whole cluster. An alteration changes its settings.
type resource struct {
	typ  metadata.ResourceType // 0: it has no settings that can be altered
	node bool                  // a single node
	// find returns a setting by its name in this resource; nil if there is none.
	find func(name string) *topicconfig.Setting
	// own are the settings that the resource has now.
	own map[string]string
	// values lists all values of a setting. The first one holds.
	values func(*topicconfig.Setting) []configValue
	// fixed is the reason why nothing can be altered.
	fixed string
}

func (ts *topicSettings) findResource(img *metadata.Image, a *alteration) (*resource, error) {
	defaults := img.TopicDefaults()
	switch {
	case a.typ == kmsg.ConfigResourceTypeTopic:
		t, err := findTopic(img, a.name, metadata.TopicID{}, false)
		if err != nil {
			return nil, err
		}
		return &resource{
			typ: metadata.ResourceTopic, find: topicconfig.Find, own: t.Configs,
			values: func(s *topicconfig.Setting) []configValue {
				return ts.valuesOf(s, defaults, t.Configs)
			},
		}, nil
	case a.typ == kmsg.ConfigResourceTypeGroupConfig:
		return &resource{typ: metadata.ResourceGroup, own: img.GroupConfigs(a.name)}, nil
	case a.typ == kmsg.ConfigResourceTypeBroker && a.name == "":
		return &resource{
			typ: metadata.ResourceBroker, find: topicconfig.FindBroker, own: defaults,
			values: func(s *topicconfig.Setting) []configValue {
				return ts.valuesOf(s, defaults, nil)
			},
		}, nil
	case a.typ == kmsg.ConfigResourceTypeBroker:
		node, err := findBroker(img, a.name)
		if err != nil {
			return nil, err
		}
		// no lists
		return &resource{
			typ: metadata.ResourceBroker, node: true, find: topicconfig.FindNode,
			own: img.NodeConfigs(node),
		}, nil
	case fixedResources[a.typ] != "":
		return &resource{
			find:  func(string) *topicconfig.Setting { return nil },
			fixed: fixedResources[a.typ],
		}, checkFixed(img, a.typ, a.name)
	default:
		return nil, failf(kerr.InvalidRequest, "settings of resource type %d cannot be altered", a.typ)
	}
}

// fixedResources has the types of resources whose settings cannot be altered, and why.
var fixedResources = map[kmsg.ConfigResourceType]string{
	kmsg.ConfigResourceTypeBrokerLogger:  "the level of a node's log is log.level in its configuration",
	kmsg.ConfigResourceTypeClientMetrics: "metrics of clients are not collected",
}

// checkFixed returns an error for a name that no resource of such a type can have.
func checkFixed(img *metadata.Image, typ kmsg.ConfigResourceType, name string) error {
	if typ == kmsg.ConfigResourceTypeBrokerLogger {
		_, err := findBroker(img, name)
		return err
	}
	if name == "" {
		return failf(kerr.InvalidRequest, "the name of the resource is missing")
	}
	return nil
}

// checkAlteration returns why a resource cannot be altered so, or nil. It puts the values into the form
// in which they are stored, and removes operations that change nothing.
func (h *configRequests) checkAlteration(img *metadata.Image, a *alteration) (*resource, error) {
	named := map[string]bool{}
	for _, op := range a.ops {
		if named[op.Name] {
			return nil, failf(kerr.InvalidRequest, "%s is altered more than once", op.Name)
		}
		named[op.Name] = true
	}
	r, err := h.findResource(img, a)
	if err != nil {
		return nil, err
	}
	if r.typ == metadata.ResourceGroup {
		return r, checkGroupAlteration(img, a)
	}
	for i := range a.ops {
		if err := r.checkOp(&a.ops[i]); err != nil {
			return nil, err
		}
	}
	a.ops = slices.DeleteFunc(a.ops, func(op metadata.ConfigAlterOp) bool {
		s := r.find(op.Name)
		if op.Op == metadata.OpDelete {
			op.Value = nil // a client may send one
		}
		return s == nil || !s.Stores(op.Value, r.own, img.StoresAllSettings())
	})
	return r, r.checkNewRacks(img, a.ops)
}

// logDirsRate is Kafka's setting for the rate at which replicas move between the directories of a node.
const logDirsRate = "replica.alter.log.dirs.io.max.bytes.per.second"

// checkOp checks one operation. For append and subtract, it checks the resulting list. If the resource
// has no value of its own, the list starts from a value that the metadata may not know: the default
// of this node. So the operation is then replaced by one that sets the resulting list.
func (r *resource) checkOp(op *metadata.ConfigAlterOp) error {
	s := r.find(op.Name)
	switch {
	case op.Op == metadata.OpDelete:
		return nil // also if there is no such setting, as in Kafka: mirrors delete all that they know
	case r.fixed != "":
		return failf(kerr.InvalidConfig, "%s cannot be altered by request: %s", op.Name, r.fixed)
	case s == nil && isSecuritySetting(op.Name) && r.typ == metadata.ResourceBroker && !r.node:
		return failf(kerr.InvalidConfig,
			"%s is altered by IncrementalAlterConfigs only, which all tools of Kafka 4 use", op.Name)
	case s == nil && op.Name == logDirsRate:
		return failf(kerr.InvalidConfig,
			"%s has no effect: a node has one data directory, so no replica moves between directories", op.Name)
	case s == nil && r.node:
		return failf(kerr.InvalidRequest, "%q of a single node cannot be altered by request, only %s and %s. Other "+
			"settings are in the node's configuration, or apply to the whole cluster",
			op.Name, topicconfig.SendRate, topicconfig.ReceiveRate)
	case s == nil && r.typ == metadata.ResourceBroker && groupconfig.DefaultNode.Has(op.Name):
		return failf(kerr.InvalidConfig, "%s cannot be altered by request: set it in the configuration of each node",
			op.Name)
	case s == nil && r.typ == metadata.ResourceBroker:
		return failf(kerr.InvalidConfig, "there is no setting %q for the whole cluster that can be altered by request",
			op.Name)
	case s == nil:
		return unknownSetting(op.Name)
	case op.Value == nil:
		return failf(kerr.InvalidRequest, "%s has no value", op.Name)
	}
	value := *op.Value
	switch op.Op {
	case metadata.OpSet:
	case metadata.OpAppend, metadata.OpSubtract:
		if s.Type != kmsg.ConfigTypeList {
			return failf(kerr.InvalidConfig, "%s is not a list", op.Name)
		}
		value = changedList(r.values(s)[0].value, value, op.Op == metadata.OpAppend)
	default:
		return failf(kerr.InvalidRequest, "there is no operation %d", op.Op)
	}
	value, err := normalized(s, value)
	if _, set := r.own[op.Name]; !set || op.Op == metadata.OpSet {
		op.Op, op.Value = metadata.OpSet, &value
	}
	return err
}

// changedList returns a list with the members of change at its end, or without them.
func changedList(list, change string, add bool) string {
	members := topicconfig.Members(change)
	items := slices.DeleteFunc(topicconfig.Members(list), func(m string) bool { return slices.Contains(members, m) })
	if add {
		items = append(items, members...)
	}
	return strings.Join(items, ",")
}
