package adminapi

// GetDebugFile gets a file of a node for `chronik debug bundle`. The files have no secrets and no records. They are for
// people, so their form may change in each release.
type GetDebugFile struct {
	Op[Raw] `route:"GET /v1/debug/files/{file}" needs:"superuser"`

	// `node.json`, `settings.json`, `host.txt` or `log.txt`.
	File string `path:"file"`
	// Ask this node over the connections between the nodes. The default is the node that gets the request.
	Node *int32 `query:"node" min:"1" default:"0"`
}

// GetLogLevel gets the level of a node's log.
type GetLogLevel struct {
	Op[LogLevel] `route:"GET /v1/debug/log-level" needs:"describe"`

	// Ask this node over the connections between the nodes. The default is the node that gets the request.
	Node *int32 `query:"node" min:"1" default:"0"`
}

// SetLogLevel changes the level of a node's log for a time. It needs no majority. A restart ends the change.
type SetLogLevel struct {
	Op[LogLevel] `route:"POST /v1/debug/log-level" needs:"alter" majority:"optional" repeatable:"true"`

	// `debug`, `info`, `warn` or `error`. `reset` goes back to the setting `log.level` at once.
	Level string `query:"level" required:"level is missing: want debug, info, warn, error or reset"`
	// The time after which the level goes back.
	Seconds *int32 `query:"seconds" min:"1" max:"86400" default:"900"`
	// Ask this node over the connections between the nodes. The default is the node that gets the request.
	Node *int32 `query:"node" min:"1" default:"0"`
}

// LogLevel is the level of a node's log.
type LogLevel struct {
	Node  int32  `json:"node"`
	Level string `json:"level"`
	// Configured is the setting log.level.
	Configured string `json:"configured"`
	// SecondsLeft is the time until the level goes back to that setting. It is 0 if the level is not changed.
	SecondsLeft int32 `json:"seconds_left"`
}
