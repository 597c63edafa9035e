package adminapi

import (
	"encoding/json"
	"time"

	"chronik/internal/base/api"
)

// This file has the answers that only the handlers put together.

// Partial is the part of a list that says whether it is complete. The list beside it is never nil.
type Partial struct {
	// Error is the reason why parts of the list are missing.
	Error string `json:"error,omitempty"`
}

// TopicList has the topics that the user may see.
type TopicList struct {
	Partial
	Topics []Topic `json:"topics"`
	// Restricted is set if the ACLs do not let the user see every topic. It does not say whether another one exists.
	Restricted bool `json:"restricted,omitempty"`
}

// GroupList has the groups that the user may see.
type GroupList struct {
	Partial
	Groups []Group `json:"groups"`
	// Restricted is set if the ACLs do not let the user see every group. It does not say whether another one exists.
	Restricted bool `json:"restricted,omitempty"`
}

// ConfigList has the configs that the user may see.
type ConfigList struct {
	Configs []Config `json:"configs"`
	Partial
}

// TransactionList has the transactions that the user may see.
type TransactionList struct {
	Partial
	Transactions []Transaction `json:"transactions"`
}

// UserList has the users that the user may see.
type UserList struct {
	Partial
	Users []User `json:"users"`
}

// ACLList has the ACLs that the user may see.
type ACLList struct {
	ACLs []api.ACL `json:"acls"`
	Partial
}

// QuotaList has the quotas that the user may see.
type QuotaList struct {
	Partial
	Quotas []api.Quota `json:"quotas"`
}

// DeletedTopic is a topic with the size that it had.
type DeletedTopic struct {
	Topic
	DryRun bool `json:"dry_run"`
	// Groups have offsets or members in the topic. Only a dry run looks for them.
	Groups []string `json:"groups,omitempty"`
	// Growing: the topic has got records since an earlier preview. Confirming this one also deletes those that follow.
	Growing bool `json:"growing,omitempty"`
	// Streams has a sentence for each Streams group that uses the topic. Only a dry run looks for them.
	Streams []string `json:"streams_warnings,omitempty"`
	// JobWarnings names the share groups that have it as their dead-letter topic. Only a dry run looks for them.
	JobWarnings []string `json:"job_warnings,omitempty"`
	// Warning names a gap in the backup of the topic.
	Warning string `json:"warning,omitempty"`
}

// TopicSettings has the settings that a topic can have.
type TopicSettings struct {
	Settings []TopicSetting `json:"settings"`
}

// TopicSetting explains a setting of topics.
type TopicSetting struct {
	Name string `json:"name"`
	Doc  string `json:"doc"`
	// Choices are the allowed values, if there are only a few. cleanup.policy is a list of them.
	Choices []string `json:"choices,omitempty"`
	// NoEffect: the setting is accepted only for clients that set it.
	NoEffect bool `json:"no_effect,omitempty"`
}

// Login describes the user of a request.
type Login struct {
	// Required is false unless admin.security is users. Then the fields about the user are empty.
	Required  bool   `json:"required"`
	User      string `json:"user,omitempty"`
	Superuser bool   `json:"superuser,omitempty"`
	// Session is set if POST /v1/logout ends the session. Otherwise each request has a certificate, password or token.
	Session bool      `json:"session,omitempty"`
	Until   time.Time `json:"until,omitzero"`
	// ClusterName is the setting cluster.name.
	ClusterName string `json:"cluster_name,omitempty"`
	// Groups are the groups that the user's token has named.
	Groups []string `json:"groups,omitempty"`
	// GroupsUnknown is set if the token has lacked the groups claim. Each ACL that denies a group then applies.
	GroupsUnknown bool `json:"groups_unknown,omitempty"`
}

// SingleSignOn describes the way through an OIDC provider. It is empty without `oauth.client_id`.
type SingleSignOn struct {
	// RedirectURI is the address of the console to which the provider sends the browser back.
	RedirectURI string `json:"redirect_uri,omitempty"`
	// AuthorizationURL is the address at the provider. Only an attempt has one.
	AuthorizationURL string `json:"authorization_url,omitempty"`
}

// Permissions has the changes that a user may not make.
type Permissions struct {
	// Refused has the missing permission for each such POST operation, by its name, such as DeleteTopic.
	Refused map[string]string `json:"refused"`
}

// NewCheckpoints is an api.RequestedCheckpoints of one node. Without Requested, it is an api.TakenCheckpoints of all.
type NewCheckpoints struct {
	api.RequestedCheckpoints
	Failed []api.FailedNode `json:"failed_nodes"`
}

// MarshalJSON implements json.Marshaler.
func (c NewCheckpoints) MarshalJSON() ([]byte, error) {
	if c.Requested {
		return json.Marshal(c.RequestedCheckpoints)
	}
	return json.Marshal(api.TakenCheckpoints{Checkpoints: c.Checkpoints, Failed: c.Failed})
}
