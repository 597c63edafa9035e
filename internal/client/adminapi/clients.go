package adminapi

import "chronik/internal/base/api"

// ListClients lists the Kafka clients of all nodes, and those that have left in the last ten minutes. It names only
// the topics and groups that the user may describe.
type ListClients struct {
	Op[ClientList] `route:"GET /v1/clients" needs:"describe"`

	User     string `query:"user"`      // Only this user. Unauthenticated clients have the user `ANONYMOUS`.
	Address  string `query:"address"`   // Only this IP address.
	ClientID string `query:"client_id"` // Only client ids that contain this text.
	Topic    string `query:"topic"`     // Only writers and readers of this topic. Bytes are those of the topic.
	Group    string `query:"group"`     // Only clients that use this group.
	// Only clients that have sent this kind of request, such as `OffsetCommit`. Requests and errors are those of the
	// kind.
	Request string `query:"request"`
	// The order: `requests` (the default), `in`, `out`, `errors`, `connections`, `new` or `name`.
	Sort  string `query:"sort"`
	Limit int32  `query:"limit" min:"1" max:"10000" default:"100"` // The highest number of clients in the response.
}

// ClientOrders are the values of ListClients.Sort.
var ClientOrders = []string{"requests", "in", "out", "errors", "connections", "new", "name"}

// SetQuota sets limits of a user, a client id, both, or an IP address. Other limits stay. Each node applies them to
// its own clients. The name `*` stands for each one without a quota of its own.
// Permission: AlterConfigs on the cluster.
type SetQuota struct {
	Op[ChangedQuota] `route:"POST /v1/quotas" needs:"acls" repeatable:"true"`

	User        string `query:"user"`        // The name of the user.
	ClientID    string `query:"client_id"`   // The client id.
	IP          string `query:"ip"`          // The IP address.
	Produce     string `query:"produce"`     // The bytes that producers may send a second, such as `10MB`.
	Consume     string `query:"consume"`     // The bytes that consumers may receive a second.
	CPU         string `query:"processor"`   // The working time for requests, in percent of one core.
	Partitions  string `query:"partitions"`  // The partitions that clients may create and delete a second.
	Connections string `query:"connections"` // The connections that the IP address may open a second.
	DryRun      bool   `query:"dry_run"`
}

// ChangedQuota has the limits that a request has set.
type ChangedQuota struct {
	api.Quota
	// Warnings has sentences about unexpected effects, such as another quota that takes precedence.
	Warnings []string `json:"warnings,omitempty"`
}

// ClientList has the Kafka clients of the cluster.
type ClientList struct {
	Clients []KafkaClient `json:"clients"`
	// Matching is the number of clients before the limit.
	Matching int `json:"matching"`
	// Missing has the nodes whose clients are not in the list.
	Missing []MissingNode `json:"missing,omitempty"`
	// Saturated has the nodes on which requests have been queued for several seconds. No parameter selects among them.
	Saturated []api.Saturation `json:"saturated,omitempty"`
	// Throttled has up to ten of the matching clients that a quota pauses, or has paused in about the last ten seconds.
	// The longest pause is first. `limit` does not apply.
	Throttled []ThrottledClient `json:"throttled,omitempty"`
	// InvalidWriters is there with `topic`. It has all clients that have sent invalid records to the topic within the
	// last hour, the most recent first. `user`, `address` and `client_id` select among them.
	InvalidWriters []InvalidWriter `json:"invalid_writers,omitempty"`
}

// ThrottledClient is a client that a quota slows.
type ThrottledClient struct {
	ClientName
	// PauseSeconds is the rest of its longest pause.
	PauseSeconds int64 `json:"pause_seconds"`
}

// InvalidWriter is a client whose records break their schema or have an invalid delivery time. Client ids that differ
// only in numbers count as one, and the last of them is shown.
type InvalidWriter struct {
	ClientName
	// Action is `refused`, or `counted` if the topic has stored the records.
	Action  string `json:"action"`
	Records int64  `json:"records"`
	// Cause is that of the last invalid batch. It has no content of a record.
	Cause string `json:"cause"`
	// IdleSeconds is the time since that batch.
	IdleSeconds int64 `json:"idle_seconds"`
}

// MissingNode is a node that has not answered, or has an older release.
type MissingNode struct {
	Node  int32  `json:"node"`
	Error string `json:"error"`
}

// ClientName is what the connections of one client have in common.
type ClientName struct {
	User string `json:"user"`
	// Address is an IP address, or "local" for the socket in the data directory.
	Address  string `json:"address"`
	ClientID string `json:"client_id"`
	// Pattern is set if the entry stands for many clients. A `*` replaces the parts in which their names differ.
	Pattern bool `json:"pattern,omitempty"`
}

// KafkaClient is the sum of all connections with one user, address and client id.
type KafkaClient struct {
	ClientName
	// Library is the name and version of the client's software, if it tells them.
	Library string `json:"library,omitempty"`
	// Rack is the `client.rack` of a consumer.
	Rack  string  `json:"rack,omitempty"`
	Nodes []int32 `json:"nodes"`
	// Connections is the number of open connections.
	Connections int `json:"connections"`
	// Opened counts new connections.
	Opened Count `json:"opened"`
	// IdleSeconds is the time since the last response or new connection.
	IdleSeconds int64 `json:"idle_seconds"`
	BytesIn     Count `json:"bytes_in"`
	BytesOut    Count `json:"bytes_out"`
	Requests    Count `json:"requests"`
	// Errors counts the responses with at least one error.
	Errors Count `json:"errors"`
	// Throttled counts the responses after which the client was throttled by a quota.
	Throttled Count `json:"throttled"`
	// PauseSeconds is the rest of the longest pause that a quota has asked of it.
	PauseSeconds int64 `json:"pause_seconds,omitempty"`
	// Quotas has the quotas that apply to it, each with only the limits that it decides. It is missing for a pattern,
	// without DescribeConfigs on the cluster.
	Quotas []api.Quota `json:"quotas,omitzero"`
	// QueuedMs counts the milliseconds for which the nodes have queued its requests because they were busy. It is the
	// sum of all connections.
	QueuedMs Count `json:"queued_ms,omitzero"`
	// Kinds has the requests by kind, the most frequent first.
	Kinds  []ClientRequests `json:"kinds,omitempty"`
	Writes []ClientTopic    `json:"writes,omitempty"`
	Reads  []ClientTopic    `json:"reads,omitempty"`
	Groups []string         `json:"groups,omitempty"`
	// MoreTopics is set if the client has used more topics than a node remembers.
	MoreTopics bool `json:"more_topics,omitempty"`
	// MoreGroups is set if the client has used more groups than a node remembers.
	MoreGroups bool `json:"more_groups,omitempty"`
}

// IsThrottled reports whether a quota pauses the client, or has done so in about the last ten seconds.
func (c *KafkaClient) IsThrottled() bool { return c.PauseSeconds > 0 || c.Throttled.PerSecond > 0 }

// Count is a sum since the nodes first saw a client, with its rate in about the last ten seconds.
type Count struct {
	Total     int64   `json:"total"`
	PerSecond float64 `json:"per_second"`
}

// ClientRequests has a client's requests of one kind.
type ClientRequests struct {
	Kind     string `json:"kind"`
	Requests Count  `json:"requests"`
	Errors   Count  `json:"errors"`
	// LastError is Kafka's name of the last error.
	LastError string `json:"last_error,omitempty"`
	// LastErrorSeconds is the time since then.
	LastErrorSeconds int64 `json:"last_error_seconds,omitempty"`
}

// ClientTopic has what a client has written to a topic, or read from it.
type ClientTopic struct {
	Topic   string `json:"topic"`
	Bytes   Count  `json:"bytes"`
	Records Count  `json:"records"`
	// Refused is the number of a writer's records that got an error which clients do not retry.
	Refused int64 `json:"refused,omitempty"`
	// IdleSeconds is the time since the last response about the topic.
	IdleSeconds int64 `json:"idle_seconds"`
}
