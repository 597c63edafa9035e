package adminapi

import (
	"io"
	"time"

	"chronik/internal/base/api"
)

// GetLogin finds out as which user the request is authenticated.
type GetLogin struct {
	Op[Login] `route:"GET /v1/login" needs:"login"`
}

// GetPermissions lists the changes for which the user lacks a permission. The console disables their buttons. If a name
// is left out, a permission on any resource of that type is enough. The request is not recorded as a refusal.
type GetPermissions struct {
	Op[Permissions] `route:"GET /v1/permissions" needs:"login"`

	Topic           string `query:"topic"`            // The topic that the changes are about.
	Group           string `query:"group"`            // Their group.
	Subject         string `query:"subject"`          // The subject that would get a schema.
	TransactionalID string `query:"transactional_id"` // The id whose transaction would be aborted.
}

// LogIn exchanges a password or a token for a session. The response sets the cookie of the session. The status is 409
// if the admin address has no authentication.
// Permission: any password or token. The request needs TLS.
type LogIn struct {
	Op[Login] `route:"POST /v1/login" needs:"none" audit:"none"`
}

// GetSingleSignOn finds out whether the console can sign in through an OIDC provider.
type GetSingleSignOn struct {
	Op[SingleSignOn] `route:"GET /v1/login/oidc" needs:"none"`
}

// BeginSingleSignOn returns the address at which the browser signs in at the OIDC provider. The response sets a cookie
// that binds the attempt to this browser. The status is 409 without `oauth.client_id`, and 503 if the provider fails.
type BeginSingleSignOn struct {
	Op[SingleSignOn] `route:"POST /v1/login/oidc/begin" needs:"none" audit:"none"`

	// The address of the console in the browser. It must be the one that follows from `admin.url`.
	RedirectURI string `query:"redirect_uri" required:"redirect_uri is needed"`
}

// FinishSingleSignOn exchanges the response of the OIDC provider for a session. Any node accepts it from the browser
// that has begun the attempt. The parameters are those that the provider has added to the address of the console.
type FinishSingleSignOn struct {
	Op[Login] `route:"POST /v1/login/oidc/finish" needs:"none" audit:"none"`

	State       string `query:"state"`             // It identifies the attempt.
	Code        string `query:"code"`              // The authorization code.
	Issuer      string `query:"iss"`               // The provider, if it names itself.
	Error       string `query:"error"`             // The reason why there is no code.
	Description string `query:"error_description"` // The provider's text for that reason.
}

// LogOut ends the session, and removes its cookie. The status is 503 if the node that has the session does not confirm
// its end.
type LogOut struct {
	Op[Login] `route:"POST /v1/logout" needs:"none" audit:"none"`
}

// GetSecurity finds out how this node is protected.
type GetSecurity struct {
	Op[api.Security] `route:"GET /v1/security" needs:"describe"`
}

// ExplainToken shows how this node would judge the OAuth token in the body. It changes nothing. The status is 503 if
// the node cannot read the issuer's keys.
type ExplainToken struct {
	Op[api.TokenVerdict] `route:"POST /v1/security/token" needs:"describe" audit:"none"`

	Console bool      `query:"console"` // Judge an ID token of single sign-on, and not an access token.
	Body    io.Reader `body:"true"`
}

// GivenToken is the token to explain.
type GivenToken struct {
	Token string `json:"token"`
}

// ListDenied lists the last requests to this node that the ACLs refuse.
type ListDenied struct {
	Op[[]api.Refusal] `route:"GET /v1/denied" needs:"describe"`
}

// ListClusterDenied lists the last requests that the ACLs refuse, summed over all nodes.
type ListClusterDenied struct {
	Op[api.Refusals] `route:"GET /v1/cluster/denied" needs:"describe"`
}

// ListUsers lists the users.
// Permission: Describe and DescribeConfigs on the cluster. While the ACL mode is `off`, a superuser.
type ListUsers struct {
	Op[UserList] `route:"GET /v1/users" needs:"acls"`
}

// CreateUser creates a user with a generated password. The request needs TLS, because the response has the password.
// Permission: Alter and DescribeConfigs on the cluster. Only a superuser can create a superuser.
type CreateUser struct {
	Op[api.CreatedUser] `route:"POST /v1/users" needs:"acls"`

	User      string `query:"user" required:""` // The name of the user.
	Superuser bool   `query:"superuser"`        // The user may do everything.
	DryRun    bool   `query:"dry_run"`
}

// SetPassword gives a user a new, generated password. Its connections stay open, but its sessions in the web console
// end. The request needs TLS, because the response has the password.
// Permission: Alter and DescribeConfigs on the cluster. Only a superuser can change the password of a superuser.
type SetPassword struct {
	Op[api.NewPassword] `route:"POST /v1/users/{user}/password" needs:"acls"`

	User string `path:"user"`
	// How long the old password stays valid. Without it, all old passwords end at once.
	KeepOldSeconds int64 `query:"keep_old_seconds" max:"7776000"`
	DryRun         bool  `query:"dry_run"`
}

// DeleteUser deletes a user with the ACLs that allow it something, and closes its connections.
// Permission: Alter and DescribeConfigs on the cluster. Only another superuser can delete a superuser.
type DeleteUser struct {
	Op[api.DeletedUser] `route:"POST /v1/users/{user}/delete" needs:"acls"`

	User   string `path:"user"`
	DryRun bool   `query:"dry_run"`
}

// ListSessions lists the sessions of the web console on all nodes.
type ListSessions struct {
	Op[api.Sessions] `route:"GET /v1/sessions" needs:"describe"`
}

// DisconnectUser closes the Kafka connections of a user on all nodes, and ends its sessions in the web console.
type DisconnectUser struct {
	Op[api.Disconnected] `route:"POST /v1/users/{user}/disconnect" needs:"alter" repeatable:"true"`

	User string `path:"user"`
}

// ListACLs lists the ACLs.
// Permission: Describe on the cluster. While the ACL mode is `off`, a superuser.
type ListACLs struct {
	Op[ACLList] `route:"GET /v1/acls" needs:"acls"`
}

// CreateACLs creates an ACL for each given permission.
// Permission: Alter on the cluster.
type CreateACLs struct {
	Op[api.ChangedACLs] `route:"POST /v1/acls" needs:"acls"`

	DryRun bool `query:"dry_run"`
	Deny   bool `query:"deny"` // The ACLs deny the permissions.
	// A star inside a name is meant as an ordinary character. Without this, such a name is refused.
	Literal bool `query:"literal"`
	ACLs
}

// ACLs describes an ACL for each of some permissions.
type ACLs struct {
	// The name of the user. Either this or principal is needed.
	User string `query:"user"`
	// `Group:NAME` for the users whose OAuth token names this group, or `User:NAME`.
	Principal string `query:"principal"`
	// An operation on a resource, such as `Read:Topic:orders`. The resource is Topic, Group, TransactionalId or
	// Cluster.
	Permissions []string `query:"right" required:""`
	// The IP address of the client. The default is `*`, which means all addresses.
	Host string `query:"host"`
	// The ACLs apply to all names that begin with the given ones.
	Prefix bool `query:"prefix"`
}

// RemoveACLs removes ACLs. The status is 404 if no ACL matches.
// Permission: Alter on the cluster.
type RemoveACLs struct {
	Op[api.ChangedACLs] `route:"POST /v1/acls/remove" needs:"acls"`

	DryRun bool `query:"dry_run"`
	Deny   bool `query:"deny"` // Remove only the ACLs that deny. Without it, both kinds are removed.
	ACLs
}

// ListQuotas lists the quotas.
// Permission: DescribeConfigs on the cluster.
type ListQuotas struct {
	Op[QuotaList] `route:"GET /v1/quotas" needs:"acls"`
}

// User is a user with a password, or a superuser.
type User struct {
	User       string   `json:"user"`
	Superuser  bool     `json:"superuser"`
	Mechanisms []string `json:"mechanisms"` // for which the user has a password
	// OldPasswordUntil is the end of a replaced password that is still valid.
	OldPasswordUntil time.Time `json:"old_password_until,omitzero"`
}
