package apply

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/cli/quota"
	"chronik/internal/cli/ui"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
)

func (p *plan) planQuotas(ctx context.Context) error {
	if p.file.lines["quotas"] == 0 {
		return nil
	}
	present, err := p.cluster.Quotas(ctx)
	if err != nil {
		return needs(err, "quotas", acl.DescribeConfigs)
	}
	have, wanted := map[string]map[string]float64{}, slices.Clone(p.file.quotas)
	for _, q := range present {
		have[operate.QuotaClients(&q)] = q.Limits
	}
	named := map[string]bool{}
	for _, q := range wanted {
		named[operate.QuotaClients(&q.Quota)] = true
	}
	for _, q := range present {
		q.Limits = nil
		if !named[operate.QuotaClients(&q)] {
			wanted = append(wanted, fileQuota{Quota: q})
		}
	}

	var after, changed []api.Quota
	for _, q := range wanted {
		next, before := q.Quota, have[operate.QuotaClients(&q.Quota)]
		next.Limits = p.planQuota(q, before)
		after = append(after, next)
		if len(next.Limits) > 0 && !maps.Equal(before, next.Limits) {
			changed = append(changed, next)
		}
	}
	for _, q := range changed {
		for _, text := range operate.QuotaWarnings(&q, after) {
			p.note("quota %s: %s", operate.QuotaClients(&q), text)
		}
	}
	return nil
}

// planQuota adds the step for a quota that differs. It returns the limits afterwards.
func (p *plan) planQuota(q fileQuota, have map[string]float64) map[string]float64 {
	c := &change{Action: actionChange, Kind: "quota", Name: operate.QuotaClients(&q.Quota), line: q.line}
	after := merged(have, q.Limits)
	var remove []string
	for _, l := range quota.Limits {
		if have[l.Name] > 0 && q.Limits[l.Name] == 0 && p.prunes(pruneQuotas, l.Flag+" of "+c.Name) {
			remove = append(remove, l.Name)
			delete(after, l.Name)
		}
	}
	c.compare(limitTexts(have), limitTexts(after))
	switch {
	case len(c.Fields) == 0:
		return after
	case len(have) == 0:
		c.Action, p.users = actionCreate, append(p.users, q.User)
	case len(after) == 0:
		c.Action = actionDelete
	}
	p.steps = append(p.steps, single(c, func(ctx context.Context, dryRun bool) error {
		return needs(p.cluster.AlterQuota(ctx, &q.Quota, remove, dryRun), "quota", acl.AlterConfigs)
	}))
	return after
}

// limitTexts returns the limits of a quota by their keys in a file.
func limitTexts(limits map[string]float64) map[string]string {
	texts := map[string]string{}
	for _, l := range quota.Limits {
		if n, ok := limits[l.Name]; ok {
			texts[l.Flag] = strconv.FormatFloat(n, 'f', -1, 64)
		}
	}
	return texts
}

// presentACLs returns the ACLs of a cluster. open is true for a cluster without users whose ACL mode is off: no client
// can read or change its ACLs, and they have no effect.
func presentACLs(ctx context.Context, cluster *operate.Cluster) (all []acl.ACL, open bool, err error) {
	all, err = cluster.ACLs(ctx)
	if errors.Is(err, kerr.SecurityDisabled) {
		if users, err := cluster.Users(ctx); len(users) == 0 && !isRefusal(err) {
			return nil, err == nil, err
		}
	}
	return all, false, needs(err, "ACLs", acl.Describe)
}

// needs names the missing permission if err is because of one on the cluster.
func needs(err error, subject string, op acl.Operation) error {
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		return api.Errorf(err, "%s: this needs the operation %v on the cluster", subject, op)
	}
	return err
}

// noteUnknownUsers names the users that get a new ACL or limit, and that a cluster with passwords does not know.
func (p *plan) noteUnknownUsers(ctx context.Context) error {
	unknown := slices.DeleteFunc(p.users, func(name string) bool {
		return name == "" || name == acl.Wildcard || acl.User(name) == acl.Anonymous
	})
	if len(unknown) == 0 {
		return nil
	}
	users, err := p.cluster.Users(ctx)
	if isRefusal(err) { // the changes do not need this permission
		return nil
	}
	passwords := false
	for _, u := range users {
		passwords = passwords || len(u.Mechanisms) > 0
		unknown = slices.DeleteFunc(unknown, func(name string) bool { return name == u.User })
	}
	if passwords && len(unknown) > 0 {
		slices.Sort(unknown)
		p.note("these users do not exist, unless they authenticate with a certificate or a token: %s",
			ui.SomeOf(slices.Compact(unknown)))
	}
	return err
}

func (p *plan) planACLs(ctx context.Context) error {
	if p.file.lines["acls"] == 0 {
		return nil
	}
	present, open, err := presentACLs(ctx, p.cluster)
	if open {
		p.note("the ACLs are skipped: the cluster has no users, and its ACL mode is off")
	}
	if open || err != nil {
		return err
	}
	have, want := map[acl.ACL]bool{}, map[acl.ACL]bool{}
	for _, a := range present {
		have[a] = true
	}
	var added, removed batch[acl.ACL]
	for _, a := range p.file.acls {
		if !have[a.ACL] && !want[a.ACL] {
			c := &change{Action: actionCreate, Kind: "acl", Name: a.String(), line: a.line}
			if warning := warningAbout(&a.ACL); warning != "" {
				c.Warnings = []string{warning}
			}
			added.add(c, a.ACL, 0)
			p.users = append(p.users, acl.UserName(acl.PrincipalOf(a.Principal).Name))
		}
		want[a.ACL] = true
	}
	after := slices.Clone(added.parts)
	for _, a := range present {
		if !want[a] && p.prunes(pruneACLs, a.String()) {
			removed.add(&change{Action: actionDelete, Kind: "acl", Name: a.String()}, a, 0)
		} else {
			after = append(after, a)
		}
	}
	if len(added.parts)+len(removed.parts) == 0 {
		return nil
	}
	p.steps = slices.Concat(p.steps, added.steps(p.createACLs), removed.steps(p.deleteACLs))
	if err := p.cluster.CheckACLChanges(ctx); err != nil {
		return err
	}
	return p.checkLockOut(ctx, present, after)
}

func (p *plan) createACLs(ctx context.Context, acls []acl.ACL, dryRun bool) (operate.Refusals, error) {
	if dryRun {
		return nil, nil
	}
	return nil, p.cluster.CreateACLs(ctx, acls)
}

func (p *plan) deleteACLs(ctx context.Context, acls []acl.ACL, dryRun bool) (operate.Refusals, error) {
	if dryRun {
		return nil, nil
	}
	var filters []acl.Filter
	for _, a := range acls {
		filters = append(filters, acl.Filter{
			Resource: a.Resource, Name: &a.Name, Pattern: a.Pattern, Principal: &a.Principal, Host: &a.Host,
			Operation: a.Operation, Permission: a.Permission,
		})
	}
	_, err := p.cluster.DeleteACLs(ctx, filters)
	return nil, err
}

// checkLockOut adds an error if the user of this command may lose the permission to read or change ACLs. The user's
// address is not known here, so each one that an ACL names counts. Without the user's name, each user and each
// group counts.
func (p *plan) checkLockOut(ctx context.Context, before, after []acl.ACL) error {
	settings, err := p.cluster.Settings(ctx)
	if err != nil && !isRefusal(err) { // a refusal shows that the user is no superuser
		return err
	}
	superusers := strings.Split(settings[operate.Superusers], ";")
	now, then := acl.New(before, superusers), acl.New(after, superusers)
	for _, a := range slices.Concat(before, after) {
		host, _ := netip.ParseAddr(a.Host) // no ACL of a single address matches the zero value
		who := acl.PrincipalOf(ui.Either(p.user != "", acl.User(p.user), a.Principal))
		for _, op := range []acl.Operation{acl.Alter, acl.Describe} {
			q := acl.Question{Principal: who, Host: host, Operation: op, Resource: acl.Cluster, Name: acl.ClusterName}
			mine := p.user != "" || op == acl.Alter
			if mine && a.Resource == acl.Cluster && now.Decide(q).Allowed && !then.Decide(q).Allowed {
				p.inputErrors.add(p.file.lines["acls"], "%s", lockOutText(p.user, q))
				return nil
			}
		}
	}
	return nil
}

func lockOutText(user string, q acl.Question) string {
	text := fmt.Sprintf("%s would lose the operation %v on the cluster, and could not apply ACLs any more", q.Principal,
		q.Operation)
	if user == "" {
		return text + "; that may be the user of this command, so use 'chronik acl' for this change"
	}
	return text + "; keep an ACL that allows it, or authenticate as another user"
}
