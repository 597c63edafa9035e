package apply

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/api"
	"chronik/internal/cli/quota"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

type fileACL struct {
	acl.ACL
	line int
}

// resourceKeys are the keys of an ACL for the types of resources.
var resourceKeys = map[acl.Resource]string{
	acl.Topic: "topic", acl.Group: "group", acl.Cluster: "cluster", acl.TransactionalID: "transactional_id",
}

// acl reads an entry of acls. It has an ACL for each user, operation and resource.
func (r *fileReader) acl(n *yaml.Node) {
	before := len(r.list)
	f := r.fields(n, "an ACL", "user", "principal", "allow", "deny", "topic", "group", "transactional_id", "cluster",
		"prefix", "host")
	principals := r.principals(f)
	operations, resources := oneOrMore(cmp.Or(f["allow"], f["deny"])), r.resources(f)
	switch count := len(principals) * len(operations) * len(resources); {
	case len(r.list) > before:
		return
	case count == 0 || (f["allow"] != nil && f["deny"] != nil):
		r.add(n.Line, "an ACL needs a user, either allow or deny, and a topic, group, transactional_id or cluster")
		return
	case len(r.acls)+count > metadata.MaxACLs:
		r.add(n.Line, "a cluster has at most %d ACLs", metadata.MaxACLs)
		return
	}
	host, permission := cmp.Or(r.text(f["host"], "host"), acl.Wildcard), acl.Allow
	if f["deny"] != nil {
		permission = acl.Deny
	}
	for _, principal := range principals {
		for _, name := range operations {
			op, err := acl.OperationNamed(r.text(name, "an operation"))
			r.check(name.Line, err)
			for _, a := range resources {
				a.Principal, a.Host = principal, host
				a.Operation, a.Permission = op, permission
				if len(r.list) > before || !r.check(n.Line, metadata.CheckACL(&a)) {
					return
				}
				r.acls = append(r.acls, fileACL{a, n.Line})
			}
		}
	}
}

// principals returns the principals of an entry of acls.
func (r *fileReader) principals(f map[string]*yaml.Node) (all []string) {
	for _, n := range oneOrMore(f["user"]) {
		all = append(all, acl.User(strings.TrimPrefix(r.text(n, "user"), acl.UserPrefix)))
	}
	for _, n := range oneOrMore(f["principal"]) {
		all = append(all, r.text(n, "principal"))
	}
	return all
}

// resources returns the resources of an entry of acls, as ACLs without the other fields.
func (r *fileReader) resources(f map[string]*yaml.Node) (all []acl.ACL) {
	pattern := acl.Literal
	if r.boolean(f["prefix"], "prefix") {
		pattern = acl.Prefixed
	}
	for _, resource := range []acl.Resource{acl.Topic, acl.Group, acl.TransactionalID} {
		for _, n := range oneOrMore(f[resourceKeys[resource]]) {
			name := r.text(n, resourceKeys[resource])
			if f["prefix"] == nil && operate.HasStar(name) {
				r.add(n.Line, "%q: a star inside a name is an ordinary character; for all names that begin so, leave "+
					"it out and add 'prefix: true'; to keep it, add 'prefix: false'", name)
			}
			all = append(all, acl.ACL{Resource: resource, Name: name, Pattern: pattern})
		}
	}
	if r.boolean(f["cluster"], "cluster") {
		all = append(all, acl.ACL{Resource: acl.Cluster, Name: acl.ClusterName, Pattern: acl.Literal})
	}
	return all
}

type fileQuota struct {
	api.Quota
	line int
}

func (r *fileReader) quota(n *yaml.Node) {
	before, keys := len(r.list), []string{"user", "client_id", "ip"}
	for _, l := range quota.Limits {
		keys = append(keys, l.Flag)
	}
	f := r.fields(n, "a quota", keys...)
	q := api.Quota{
		User: r.text(f["user"], "user"), ClientID: r.text(f["client_id"], "client_id"), IP: r.text(f["ip"], "ip"),
		Limits: map[string]float64{},
	}
	if q.ClientID == feature.HoldClientID && q.User == "" {
		return // the export of release 0.6.1 has it
	}
	if addr, err := netip.ParseAddr(q.IP); err == nil { // the cluster refuses the others
		q.IP = addr.Unmap().String()
	}
	for _, l := range quota.Limits {
		if text := r.text(f[l.Flag], l.Flag); text != "" {
			limit, err := operate.ParseLimit(l.Name, text)
			q.Limits[l.Name] = limit
			if (l.Flag == "connections") != (f["ip"] != nil) {
				r.add(n.Line, "connections is for ip, and the other limits are for user and client_id")
			}
			if err != nil {
				r.add(f[l.Flag].Line, "%s: %v", l.Flag, err)
			}
		}
	}
	if len(r.list) == before && (operate.QuotaClients(&q) == "" || len(q.Limits) == 0) {
		r.add(n.Line, "a quota needs a user, client_id or ip, and one of %s", strings.Join(keys[3:], ", "))
	}
	if len(r.list) == before {
		r.once(n.Line, "the quota of "+operate.QuotaClients(&q))
		r.quotas = append(r.quotas, fileQuota{q, n.Line})
	}
}

// warningAbout says why an ACL may have no effect, or returns "". It is not an error, because an export may have it.
func warningAbout(a *acl.ACL) string {
	switch {
	case a.Operation != acl.All && !slices.Contains(acl.Operations(a.Resource), a.Operation):
		return "this type of resource has no such operation, so the ACL has no effect"
	case strings.HasPrefix(a.Principal, acl.User(acl.GroupPrefix)):
		return "this is the name of a user; for a group of users, write 'principal' in place of 'user'"
	case a.Pattern == acl.Prefixed && strings.Contains(a.Name, acl.Wildcard):
		return "a star in a prefix is an ordinary character"
	case a.Resource == acl.Topic && a.Name != acl.Wildcard && metadata.CheckTopicName(a.Name) != nil:
		return "no topic can have this name; write several names as a list, such as [orders, payments]"
	case strings.Contains(a.Name, ", "):
		return "this is one name; write several names as a list, such as [billing, shipping]"
	}
	return ""
}
