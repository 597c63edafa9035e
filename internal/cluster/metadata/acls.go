package metadata

import (
	"maps"
	"net/netip"
	"slices"
	"strings"

	"chronik/internal/cluster/feature"
	"chronik/internal/security/acl"
)

// CheckACL returns why the cluster refuses an ACL, or nil. It gives the host the form that is stored.
func CheckACL(a *acl.ACL) error { return asError(checkACL(a)) }

// checkACL checks a and writes its address in the only form that is stored. Without that, one address could have
// several ACLs, and only one of them would be deleted.
func checkACL(a *acl.ACL) *Error {
	switch {
	case a.Resource < acl.Topic || a.Resource > acl.TransactionalID:
		return ErrInvalidACL.with("the resource type %d is not served; topics, groups, the cluster and transactional "+
			"ids are", a.Resource)
	case a.Pattern != acl.Literal && a.Pattern != acl.Prefixed:
		return ErrInvalidACL.with("the pattern type %d cannot be stored", a.Pattern)
	case a.Operation < acl.All || a.Operation > acl.IdempotentWrite:
		return ErrInvalidACL.with("the operation %d cannot be stored", a.Operation)
	case a.Permission != acl.Deny && a.Permission != acl.Allow:
		return ErrInvalidACL.with("the permission %d cannot be stored", a.Permission)
	case a.Resource == acl.Cluster && (a.Name != acl.ClusterName || a.Pattern != acl.Literal):
		return ErrInvalidACL.with("the only cluster has the name %s", acl.ClusterName)
	}
	if err := checkPrincipal(a.Principal); err != nil {
		return err
	}
	host, ok := canonicalHost(a.Host)
	if !ok {
		return ErrInvalidACL.with("the host %q is neither an IP address nor %s", a.Host, acl.Wildcard)
	}
	a.Host = host
	return checkName("resource name", a.Name)
}

func checkPrincipal(text string) *Error {
	if user, ok := strings.CutPrefix(text, acl.UserPrefix); ok {
		return checkName("user name", user)
	}
	if err := acl.CheckPrincipal(text); err != nil {
		return ErrInvalidACL.with("%v", err)
	}
	return checkName("group name", strings.TrimPrefix(text, acl.GroupPrefix))
}

// canonicalHost returns the stored form of an ACL's host. An IPv4 address inside an IPv6 address is an IPv4 address.
func canonicalHost(host string) (string, bool) {
	if host == acl.Wildcard {
		return host, true
	}
	a, err := netip.ParseAddr(host)
	return a.Unmap().String(), err == nil && a.Zone() == ""
}

// AlterACLs deletes and creates ACLs, in this order. An ACL that exists already is not an error. Result:
// *AlterACLsResult.
type AlterACLs struct {
	Create []acl.ACL    `json:"create,omitempty"`
	Delete []acl.Filter `json:"delete,omitempty"` // at most MaxFilters
	At     int64        `json:"at"`
}

// Kind implements Command.
func (*AlterACLs) Kind() string { return "alter_acls" }

// namesGroups reports whether the command creates an ACL for a group of users.
func (c *AlterACLs) namesGroups() bool {
	return slices.ContainsFunc(c.Create, func(a acl.ACL) bool { return a.IsForGroup() })
}

// hasGroupACLsFeature reports whether the Image can have ACLs for groups of users.
func (i *Image) hasGroupACLsFeature() bool {
	return i.ClusterVersion.Version.Supports(feature.GroupACLs)
}

// AlterACLsResult has the error of each ACL that was not created, by its position, and for each filter the deleted
// ACLs.
type AlterACLsResult struct {
	Errs    map[int]*Error `json:"errs"`
	Deleted [][]acl.ACL    `json:"deleted,omitempty"`
}

func (w *work) alterACLs(c *AlterACLs) (*AlterACLsResult, *Error) {
	if len(c.Delete) > MaxFilters {
		return nil, ErrTooMany.with("there are %d filters, at most %d are possible", len(c.Delete), MaxFilters)
	}
	next := *w.img.Security()
	res := &AlterACLsResult{Errs: map[int]*Error{}}
	acls := slices.Clone(next.acls) // the Rules of the old Image use the others
	for _, f := range c.Delete {
		if f.Host != nil {
			if host, ok := canonicalHost(*f.Host); ok {
				f.Host = &host
			}
		}
		deleted := []acl.ACL{}
		acls = slices.DeleteFunc(acls, func(a acl.ACL) bool {
			if f.Selects(&a) {
				deleted = append(deleted, a)
				return true
			}
			return false
		})
		res.Deleted = append(res.Deleted, deleted)
	}
	for i, a := range c.Create {
		if err := checkACL(&a); err != nil {
			res.Errs[i] = err
			continue
		}
		// Earlier releases have refused such an ACL here, and their entries must keep that result (rule A34).
		if a.IsForGroup() && !w.img.hasGroupACLsFeature() {
			res.Errs[i] = ErrInvalidACL.with("the principal %q needs a finalized upgrade", a.Principal)
			continue
		}
		acls = append(acls, a)
	}
	slices.SortFunc(acls, func(a, b acl.ACL) int { return a.Compare(&b) })
	acls = slices.Compact(acls)
	if len(acls) > MaxACLs {
		return nil, ErrTooMany.with("there would be %d ACLs, at most %d are possible", len(acls), MaxACLs)
	}
	if !slices.Equal(acls, next.acls) {
		next.acls, next.ChangedAt = acls, c.At
		w.setSecurity(&next, true)
	}
	return res, nil
}

// SetACLMode sets the ACL mode of the whole cluster. Result: nil.
type SetACLMode struct {
	Mode ACLMode `json:"mode"`
	At   int64   `json:"at"`
}

// Kind implements Command.
func (*SetACLMode) Kind() string { return "set_acl_mode" }

func (w *work) setACLMode(c *SetACLMode) *Error {
	next := *w.img.Security()
	switch {
	case c.Mode != ACLOff && c.Mode != ACLAudit && c.Mode != ACLOn:
		return ErrInvalidRequest.with("there is no ACL mode %q", c.Mode)
	case c.Mode == ACLOn && next.Superusers() == 0:
		return ErrInvalidRequest.with("there is no superuser, so no client could change ACLs any more; " +
			"create one first")
	case c.Mode != next.Mode:
		next.Mode, next.ChangedAt = c.Mode, c.At
		w.setSecurity(&next, false)
	}
	w.setACLDefault(ACLDefault{Declined: c.Mode == ACLOff})
	return nil
}

// RevokeCertificates adds serial numbers, in lower-case hexadecimal, to Security.Revoked. Result: nil.
type RevokeCertificates struct {
	Serials []string `json:"serials"`
	At      int64    `json:"at"`
}

// Kind implements Command.
func (*RevokeCertificates) Kind() string { return "revoke_certificates" }

func (w *work) revokeCertificates(c *RevokeCertificates) *Error {
	next := *w.img.Security()
	revoked := maps.Clone(next.Revoked)
	if revoked == nil {
		revoked = map[string]bool{}
	}
	for _, s := range c.Serials {
		if !isSerial(s) {
			return ErrInvalidRequest.with("%q is not the serial number of a certificate in lower-case hexadecimal", s)
		}
		revoked[s] = true
	}
	switch {
	case len(revoked) > maxRevoked:
		return ErrTooMany.with("there would be %d revoked certificates, at most %d are possible", len(revoked),
			maxRevoked)
	case len(revoked) == len(next.Revoked):
		return nil
	}
	next.Revoked, next.ChangedAt = revoked, c.At
	w.setSecurity(&next, false)
	return nil
}

// isSerial reports whether s has the form in which Security.Revoked has serial numbers: that of big.Int.Text(16).
func isSerial(s string) bool {
	const maxDigits = 64 // RFC 5280 allows 40
	return s != "" && len(s) <= maxDigits && s[0] != '0' && strings.Trim(s, "0123456789abcdef") == ""
}
