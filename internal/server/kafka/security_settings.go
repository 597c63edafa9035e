package kafka

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// Settings of the whole cluster that are not settings of topics. Kafka has super.users in the files of its brokers.
const (
	settingACLMode    = "acl.mode"    // off, audit or on
	settingSuperusers = "super.users" // User:admin;User:other
)

func isSecuritySetting(name string) bool {
	return name == settingACLMode || name == settingSuperusers || name == settingRevoked
}

// modeOff is the text of metadata.ACLOff.
const modeOff = "off"

// alterSecurity carries out the alterations of security settings, or only validates them. alter leaves these out.
func (h *configRequests) alterSecurity(ctx context.Context, c *acl.Client, all []alteration, validateOnly bool) {
	ctx, cancel := context.WithTimeout(ctx, adminTimeout)
	defer cancel()
	for i := range all {
		a := &all[i]
		isSecurity := func(op metadata.ConfigAlterOp) bool { return isSecuritySetting(op.Name) }
		if a.done || a.typ != kmsg.ConfigResourceTypeBroker || a.name != "" || !slices.ContainsFunc(a.ops, isSecurity) {
			continue
		}
		a.done = true
		if slices.ContainsFunc(a.ops, func(op metadata.ConfigAlterOp) bool { return !isSecurity(op) }) {
			a.err = failf(kerr.InvalidRequest, "%s, %s and %s cannot be altered together with other settings",
				settingACLMode, settingSuperusers, settingRevoked)
			continue
		}
		// Superusers first: the ACL mode "on" needs one.
		slices.SortStableFunc(a.ops, func(x, y metadata.ConfigAlterOp) int { return -strings.Compare(x.Name, y.Name) })
		for _, op := range a.ops {
			if a.err = h.alterSecuritySetting(ctx, c, op, validateOnly); a.err != nil {
				break
			}
		}
	}
}

func (h *configRequests) alterSecuritySetting(
	ctx context.Context, c *acl.Client, op metadata.ConfigAlterOp, validateOnly bool,
) error {
	if err := h.mayChangeSecurity(c); err != nil {
		return err
	}
	if op.Name == settingSuperusers && !isSuperuser(h.cluster.Image().Security(), c) {
		h.record.RefusedNonSuperuser(c, settingSuperusers)
		return failf(kerr.ClusterAuthorizationFailed, "only superusers can change superusers")
	}
	value := strings.TrimSpace(orEmpty(op.Value))
	switch op.Name {
	case settingSuperusers:
		return h.alterSuperusers(ctx, c, op.Op, value, validateOnly)
	case settingRevoked:
		return h.revokeCertificates(ctx, c, op.Op, value, validateOnly)
	}
	if op.Op == metadata.OpDelete {
		value = modeOff
	}
	mode, ok := map[string]metadata.ACLMode{
		modeOff: metadata.ACLOff, "audit": metadata.ACLAudit,
		"on": metadata.ACLOn,
	}[strings.ToLower(value)]
	if !ok || (op.Op != metadata.OpSet && op.Op != metadata.OpDelete) {
		return failf(kerr.InvalidConfig, "%s must be set to off, audit or on", settingACLMode)
	}
	_, err := h.send(ctx, c, &metadata.SetACLMode{Mode: mode, At: h.wall().UnixMilli()}, validateOnly)
	return err
}

// alterSuperusers changes the list of superusers. A user that does not exist is created without a password.
func (h *configRequests) alterSuperusers(
	ctx context.Context, c *acl.Client, how metadata.ConfigOp, value string, validateOnly bool,
) error {
	named, err := superusersOf(value)
	if err != nil {
		return err
	}
	cmd := &metadata.AlterUsers{Secret: metadata.NewSecret(), At: h.wall().UnixMilli()}
	change := func(name string, to bool) {
		cmd.Users = append(cmd.Users, metadata.UserChange{Name: name, Superuser: &to})
	}
	for _, name := range named { // new superusers first, because there is always one
		change(name, how != metadata.OpSubtract)
	}
	users := h.cluster.Image().Security().Users
	for _, name := range slices.Sorted(maps.Keys(users)) {
		if users[name].Superuser && (how == metadata.OpSet || how == metadata.OpDelete) &&
			!slices.Contains(named, name) {
			change(name, false)
		}
	}
	altered, err := submitOrTry[metadata.AlterUsersResult](ctx, h.commands, c, cmd, validateOnly)
	if err != nil {
		return err
	}
	for i := range cmd.Users {
		if refused := altered.Errs[i]; refused != nil {
			return refused
		}
	}
	return nil
}

// superusersOf returns the names in a value of super.users.
func superusersOf(value string) ([]string, error) {
	var names []string
	for p := range strings.SplitSeq(value, ";") {
		p = strings.TrimSpace(p)
		if p == "" {
			continue
		}
		name, ok := strings.CutPrefix(p, acl.UserPrefix)
		if !ok || name == "" {
			return nil, failf(kerr.InvalidConfig, "%s has %q: want names such as %sadmin, separated by semicolons",
				settingSuperusers, p, acl.UserPrefix)
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// shownSecurity returns the security settings of the cluster, if the client may see them. Without users and ACLs there
// are none.
func (h *configRequests) shownSecurity(c *acl.Client) []shownConfig {
	s := h.cluster.Image().Security()
	if s.Mode == metadata.ACLOff && !isSuperuser(s, c) {
		return nil
	}
	values := map[string]string{}
	if s.Mode != metadata.ACLOff {
		values[settingACLMode] = string(s.Mode)
	}
	var superusers []string
	for name, u := range s.Users {
		if u.Superuser {
			superusers = append(superusers, acl.User(name))
		}
	}
	slices.Sort(superusers)
	if len(superusers) > 0 {
		values[settingSuperusers] = strings.Join(superusers, ";")
	}
	if len(s.Revoked) > 0 {
		values[settingRevoked] = revoked(s)
	}
	var shown []shownConfig
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v := configValue{values[name], kmsg.ConfigSourceDynamicDefaultBrokerConfig}
		shown = append(shown, shownConfig{name: name, typ: kmsg.ConfigTypeString, doc: securityDocs[name]}.with(v))
	}
	return shown
}

var securityDocs = map[string]string{
	settingACLMode:    "Whether the cluster checks ACLs: off, audit (refusals are only recorded) or on.",
	settingSuperusers: "Users for whom no ACL is checked.",
	settingRevoked:    "Serial numbers of certificates that no node accepts.",
}
