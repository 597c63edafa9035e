package acl

import "strings"

// Filter selects ACLs, as in Kafka's DescribeAcls and DeleteAcls. A nil text and the values Any… match everything.
type Filter struct {
	Resource   Resource   `json:"resource"`
	Name       *string    `json:"name,omitempty"`
	Pattern    Pattern    `json:"pattern"`
	Principal  *string    `json:"principal,omitempty"`
	Host       *string    `json:"host,omitempty"`
	Operation  Operation  `json:"operation"`
	Permission Permission `json:"permission"`
}

// Selects reports whether the filter selects a.
func (f *Filter) Selects(a *ACL) bool {
	switch {
	case f.Resource != AnyResource && f.Resource != a.Resource,
		f.Principal != nil && *f.Principal != a.Principal,
		f.Host != nil && !sameHost(*f.Host, a.Host),
		f.Operation != AnyOperation && f.Operation != a.Operation,
		f.Permission != AnyPermission && f.Permission != a.Permission:
		return false
	}
	return f.selectsName(a)
}

func (f *Filter) selectsName(a *ACL) bool {
	switch {
	case f.Pattern != AnyPattern && f.Pattern != Match && f.Pattern != a.Pattern:
		return false
	case f.Name == nil:
		return true
	case f.Pattern != Match:
		return *f.Name == a.Name
	case a.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, a.Name)
	default:
		return *f.Name == a.Name || a.Name == Wildcard
	}
}

// sameHost compares addresses, which have more than one text in IPv6.
func sameHost(a, b string) bool { return a == b || (hostOf(a).IsValid() && hostOf(a) == hostOf(b)) }

// AllowedTo selects the ACLs that allow something to a user by its name.
func AllowedTo(user string) Filter {
	return Filter{
		Resource: AnyResource, Pattern: AnyPattern, Principal: new(User(user)), Operation: AnyOperation, Permission: Allow,
	}
}
