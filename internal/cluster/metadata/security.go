package metadata

import (
	"strings"

	"chronik/internal/security/acl"
)

// ACLMode turns the checks of ACLs on and off.
type ACLMode string

// ACL modes.
const (
	ACLOff   ACLMode = ""      // ACLs are not checked
	ACLAudit ACLMode = "audit" // ACLs are checked, and refusals are only recorded
	ACLOn    ACLMode = "on"    // refusals take effect
)

// Security has the users, ACLs and quotas of the cluster. It never changes: each change makes a new one. So a caller
// may remember decisions for as long as it sees the same pointer.
type Security struct {
	Mode    ACLMode
	Default ACLDefault
	Rules   *acl.Rules // never nil
	// Users are the known users by name.
	Users map[string]*User
	// Quotas are in order of their entities.
	Quotas []Quota
	acls   []acl.ACL // those of Rules, in order
	// Revoked has the serial numbers, in lower-case hexadecimal, of certificates that no node accepts.
	Revoked map[string]bool
	// Secret is random and the same on all nodes. It is nil before the first user exists.
	Secret []byte
	// ChangedAt is the date of the last change, except of quotas, in Unix milliseconds. The proposer's clock gave it.
	ChangedAt int64
}

// noSecurity is the Security of a cluster that has set nothing.
var noSecurity = &Security{Rules: acl.New(nil, nil)}

// Security returns the users, ACLs and quotas. It is never nil.
func (i *Image) Security() *Security {
	if i.security == nil {
		return noSecurity
	}
	return i.security
}

// ReadOnly returns the Image without its users and quotas, and with ACLs that let each client read everything and
// change nothing.
func (i *Image) ReadOnly() *Image {
	s := &Security{Mode: ACLOn}
	allow := func(typ acl.Resource, name string, ops ...acl.Operation) {
		for _, op := range ops {
			s.acls = append(s.acls, acl.ACL{
				Resource: typ, Name: name, Pattern: acl.Literal, Principal: acl.Everybody, Host: acl.Wildcard,
				Operation: op, Permission: acl.Allow,
			})
		}
	}
	// ACLs are stored in this order.
	allow(acl.Topic, acl.Wildcard, acl.Read, acl.DescribeConfigs)
	allow(acl.Group, acl.Wildcard, acl.Read, acl.DescribeConfigs)
	allow(acl.Cluster, acl.ClusterName, acl.Describe, acl.DescribeConfigs)
	allow(acl.TransactionalID, acl.Wildcard, acl.Describe)
	img := *i
	s.Rules, img.security = acl.New(s.acls, nil), s
	return &img
}

// Superuser reports whether a principal is a superuser.
func (s *Security) Superuser(principal string) bool {
	name, ok := strings.CutPrefix(principal, acl.UserPrefix)
	u := s.Users[name]
	return ok && u != nil && u.Superuser
}

// HasACLs reports whether there is an ACL.
func (s *Security) HasACLs() bool { return len(s.acls) > 0 }

// InUse reports whether the cluster has users or checks ACLs, so that a client can lose its access.
func (s *Security) InUse() bool { return s.Mode != ACLOff || len(s.Users) > 0 }

// CheckCredentials returns acl.ErrCredentialsRevoked if an authenticated client could not authenticate again. A new
// password does not count, because it leaves connections open.
func (s *Security) CheckCredentials(c *acl.Client) error {
	if (c.Password && s.Users[c.User] == nil) || s.Revoked[c.Certificate] {
		return acl.ErrCredentialsRevoked
	}
	return nil
}

// User is a name for logins, and its permissions as a superuser.
type User struct {
	Name string `json:"name"`
	// Superuser: no ACL is checked for this user.
	Superuser bool `json:"superuser,omitempty"`
	// Verifiers check the user's password, by SCRAM mechanism: "SCRAM-SHA-256", "SCRAM-SHA-512". They are empty if the
	// user has only certificates or tokens.
	Verifiers map[string]Verifier `json:"verifiers,omitempty"`
	// Old has the replaced passwords that were to stay valid for a while. Each change of the password removes ended ones.
	Old []OldPassword `json:"old,omitempty"`
}

// Verifier checks a password without containing it (RFC 5802).
type Verifier struct {
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
	Iterations int    `json:"iterations"`
}

// Quota is the limits of one entity, with Kafka's names of entities and limits.
type Quota struct {
	// Entity has one or two parts by type: "user", "client-id" or "ip". The name "" means the default for all names.
	Entity map[string]string `json:"entity"`
	// Limits are by name, such as "producer_byte_rate".
	Limits map[string]float64 `json:"limits"`
}
