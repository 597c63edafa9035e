package api

import (
	"fmt"
	"strings"
	"time"
)

// Security is how a node is protected, for 'chronik security check'.
type Security struct {
	Node      int32      `json:"node"`
	Listeners []Listener `json:"listeners"`
	// RaftTLS, AdminSecurity and ACLMode are the settings raft.tls, admin.security and acl.mode.
	RaftTLS       string        `json:"raft_tls"`
	AdminSecurity string        `json:"admin_security"`
	ACLMode       string        `json:"acl_mode"`
	Certificates  []Certificate `json:"certificates"`
	// CertificateFiles has the files with CAs, too. Nodes up to release 0.5.0 do not send it.
	CertificateFiles []CertificateFile `json:"certificate_files,omitempty"`
	// InsecureClients are clients that connected without TLS or without a user since the node started.
	InsecureClients []InsecureClient `json:"visitors"`
	// UnmatchedAllows and UnmatchedDenies count the ACLs for Group: principals, if the node reads no groups claim.
	UnmatchedAllows int `json:"unmatched_group_allows,omitempty"`
	UnmatchedDenies int `json:"unmatched_group_denies,omitempty"`
	// Tokens is absent up to release 0.8.0.
	Tokens *TokenSecurity `json:"tokens,omitempty"`
}

// NoGroupsClaim is the reason for Security.UnmatchedAllows and Security.UnmatchedDenies.
const NoGroupsClaim = "oauth.groups is empty, or the node accepts no tokens"

// Listener is an address for Kafka clients.
type Listener struct {
	Name       string `json:"name"`
	Address    string `json:"address"`
	Accepts    string `json:"accepts"` // as in kafka.security
	ClientCert string `json:"client_cert"`
}

// InsecureClient is a client without TLS or without a user.
type InsecureClient struct {
	Listener string    `json:"listener"`
	Address  string    `json:"address"`
	User     string    `json:"user"`
	TLS      bool      `json:"tls"`
	ClientID string    `json:"client_id"`
	Seen     time.Time `json:"seen"`
}

// Unprotected returns each way to the node's data that needs no TLS or no login, with the setting that closes it.
func (s *Security) Unprotected() []string {
	var all []string
	for _, l := range s.Listeners {
		accepts := strings.Split(l.Accepts, "+")
		for _, protocol := range accepts {
			switch {
			case protocol == "plaintext":
				all = append(all,
					fmt.Sprintf("listener %s accepts clients without TLS and without authentication (%s)",
						l.Name, l.Accepts))
			case protocol == "sasl_plaintext":
				all = append(all, fmt.Sprintf("listener %s accepts clients without TLS (%s)", l.Name, l.Accepts))
			case protocol == "ssl" && l.ClientCert != "required":
				all = append(all,
					fmt.Sprintf("listener %s accepts clients without authentication (%s, and kafka.client_cert is %s)",
						l.Name, l.Accepts, l.ClientCert))
			}
		}
	}
	if s.RaftTLS != "required" {
		all = append(all, fmt.Sprintf("raft.tls is %s: any process that reaches raft.listen can read "+
			"and write everything", s.RaftTLS))
	}
	if s.AdminSecurity != "users" {
		all = append(all, fmt.Sprintf("admin.security is %s: the admin port requires no authentication",
			s.AdminSecurity))
	}
	if s.ACLMode != "on" {
		all = append(all, fmt.Sprintf("the ACL mode is %s: ACLs refuse nothing", s.ACLMode))
	}
	if s.UnmatchedDenies > 0 {
		all = append(all, NoGroupsClaim+": the ACLs that deny Group: principals cannot tell members from others")
	}
	if s.Tokens == nil {
		return append(all, "it is unknown how the node checks OAuth tokens, because its release is too old")
	}
	for _, f := range s.Tokens.Findings {
		if f.Unsafe {
			all = append(all, f.Text)
		}
	}
	return all
}

// ACL is an ACL in words.
type ACL struct {
	Permission string `json:"permission"`
	Principal  string `json:"principal"`
	Operation  string `json:"operation"`
	Resource   string `json:"resource"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	Host       string `json:"host"`
}

// Quota has the limits of clients. "*" stands for each name that has no quota of its own.
type Quota struct {
	User     string             `json:"user,omitempty"`
	ClientID string             `json:"client_id,omitempty"`
	IP       string             `json:"ip,omitempty"`
	Limits   map[string]float64 `json:"limits"`
}

// SameClients reports whether two quotas have the same names.
func (q *Quota) SameClients(other Quota) bool {
	return q.User == other.User && q.ClientID == other.ClientID && q.IP == other.IP
}

// ChangedACLs are the ACLs that a request has created or removed.
type ChangedACLs struct {
	ACLs []ACL `json:"acls"`
	// Existing has those of the new ACLs that the cluster had before.
	Existing []ACL `json:"existing,omitempty"`
	// Warnings has sentences about new ACLs that may have no effect, such as one that denies a superuser something.
	Warnings []string `json:"warnings,omitempty"`
	DryRun   bool     `json:"dry_run"`
}

// CreatedUser is a new user.
type CreatedUser struct {
	User string `json:"user"`
	// Password is generated, and no later response has it. It is empty after a dry run.
	Password  string `json:"password,omitempty"`
	Superuser bool   `json:"superuser"`
	// Warnings has sentences about what the name brings along, such as ACLs that exist already.
	Warnings []string `json:"warnings,omitempty"`
	DryRun   bool     `json:"dry_run"`
}

// NewPassword is the new password of a user.
type NewPassword struct {
	User string `json:"user"`
	// Password is generated, and no later response has it. It is empty after a dry run.
	Password string `json:"password,omitempty"`
	DryRun   bool   `json:"dry_run"`
}

// DeletedUser is a user that a request has deleted.
type DeletedUser struct {
	User string `json:"user"`
	// ACLs has the deleted ACLs, which allowed the user something. Those that deny stay.
	ACLs []ACL `json:"deleted_acls"`
	// Warning names the nodes on which connections of the user may still be open.
	Warning string `json:"warning,omitempty"`
	DryRun  bool   `json:"dry_run"`
}

// Disconnected has the number of connections and sessions of a user that the nodes have ended.
type Disconnected struct {
	Closed   int `json:"closed"`
	Sessions int `json:"sessions"`
	// Namesakes are other users whose sessions go on, and have the given name as their login name or e-mail address.
	Namesakes []string `json:"namesakes,omitempty"`
	// Silent are the nodes that did not answer.
	Silent []int32 `json:"silent"`
}

// Sessions has the sessions of the web console on all nodes.
type Sessions struct {
	Sessions []Session `json:"sessions"`
	// Silent are the nodes whose sessions are missing, because they did not answer.
	Silent []int32 `json:"silent"`
}

// Session is a sign-in at the web console.
type Session struct {
	// User is the name by which ACLs know the user.
	User string `json:"user"`
	// Login is the name at the provider of single sign-on. Like the e-mail address, it is not verified.
	Login string    `json:"login,omitempty"`
	Email string    `json:"email,omitempty"`
	Node  int32     `json:"node"`
	Since time.Time `json:"since"`
	Until time.Time `json:"until"`
}

// Refusal is a kind of access that the ACLs do not allow, with the number of times that a client has asked for it.
type Refusal struct {
	Principal string    `json:"principal"`
	Address   string    `json:"address"`
	Listener  string    `json:"listener"`
	Operation string    `json:"operation"`
	Resource  string    `json:"resource"`
	Name      string    `json:"name"`
	Enforced  bool      `json:"enforced"` // false: the client got it anyway
	By        string    `json:"by"`
	Count     int       `json:"count"`
	First     time.Time `json:"first"`
	Last      time.Time `json:"last"`
	// Groups lists the groups of the client's token, for people. A long list is cut.
	Groups string `json:"groups,omitempty"`
	// Subject is the subject of the schema registry for which the client has needed this access.
	Subject string `json:"subject,omitempty"`
}

// Refusals has the access that the ACLs do not allow, summed over all nodes.
type Refusals struct {
	Refusals []Refusal `json:"refusals"`
	// Silent are the nodes whose refusals are missing. They did not answer, or run a release before 0.10.
	Silent []int32 `json:"silent"`
	// Since is the time from which on the other nodes have all their refusals. A node forgets them when it restarts, and
	// keeps only the latest. It is absent if a node does not tell, such as one of a release before 0.11.
	Since time.Time `json:"since,omitzero"`
}
