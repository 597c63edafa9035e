package api

import "time"

// TokenSecurity is what a node knows about the safety of OAuth tokens and single sign-on.
type TokenSecurity struct {
	Findings []TokenFinding `json:"findings"`
	// Access is for access tokens, if the node accepts them. All nodes must use the same claims.
	Access *IdentityClaims `json:"access,omitempty"`
	// SignOn is for the ID tokens of single sign-on, if the node offers it.
	SignOn *IdentityClaims `json:"sign_on,omitempty"`
	// UnseenGroups are denied groups that this process has not seen in a token while an ACL denied them.
	UnseenGroups []string `json:"unseen_groups,omitempty"`
}

// IdentityClaims names the claims that give the user and its groups.
type IdentityClaims struct {
	UserClaim   string `json:"user_claim"`
	GroupsClaim string `json:"groups_claim"`
}

// TokenFinding is a weakness in the handling of tokens.
type TokenFinding struct {
	// Kind is skipped_check, unverified_email, missing_groups_ignored, similar_group, unknown_groups, shared_names,
	// unmatched_deny, provider_decides or no_oauth_keys.
	Kind string `json:"kind"`
	Text string `json:"text"`
	// Unsafe is set if it may let somebody in. Otherwise the finding is a warning.
	Unsafe bool `json:"unsafe"`
}

// Kinds of a TokenFinding.
const (
	SkippedCheck         = "skipped_check"          // oauth.issuer or oauth.audience is empty
	UnverifiedEmail      = "unverified_email"       // an unverified address may name a user
	MissingGroupsIgnored = "missing_groups_ignored" // a token without the claim passes the ACLs that deny groups
	SimilarGroup         = "similar_group"          // a token spells a denied group differently
	UnknownGroups        = "unknown_groups"         // a token has lacked the claim
	SharedNames          = "shared_names"           // one user may get the name of another
	UnmatchedDeny        = "unmatched_deny"         // an ACL denies a name that is probably wrong
	ProviderDecides      = "provider_decides"       // only the provider knows whom an ACL denies

	// NoOAuthKeys means that a node has never read the keys of an issuer. It is also a kind of Problem and of StopRisk.
	NoOAuthKeys = "no_oauth_keys"
)

// TokenVerdict is how a node would judge a token.
type TokenVerdict struct {
	Accepted bool `json:"accepted"`
	// Reason says why the token is refused.
	Reason string `json:"reason,omitempty"`
	// Expected has the settings that the token was compared with.
	Expected TokenRules `json:"expected"`
	// Claims has each claim as JSON. They are unverified unless the token is accepted.
	Claims map[string]string `json:"claims"`

	User      string   `json:"user,omitempty"`
	Superuser bool     `json:"superuser,omitempty"`
	Groups    []string `json:"groups,omitempty"`
	// GroupsUnknown is set if the token lacks the groups claim. Each ACL that denies a group then applies.
	GroupsUnknown bool      `json:"groups_unknown,omitempty"`
	Until         time.Time `json:"until,omitzero"`
	// ACLs are those that apply to the user.
	ACLs     []string `json:"acls,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Unsafe is set if one of the warnings is about an ACL that was to deny this user, and does not.
	Unsafe bool `json:"unsafe,omitempty"`
}

// TokenRules are the settings for one kind of token. An empty list accepts any value.
type TokenRules struct {
	Issuers       []string `json:"issuers"`
	Audiences     []string `json:"audiences"`
	AudienceClaim string   `json:"audience_claim"`
	UserClaim     string   `json:"user_claim"`
	GroupsClaim   string   `json:"groups_claim"`
}
