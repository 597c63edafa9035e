package adminapi

import "chronik/internal/base/api"

// ListMirrors lists the mirrors with their topics and consumer groups.
type ListMirrors struct {
	Op[api.MirrorList] `route:"GET /v1/mirrors" needs:"describe"`
}

// GetMirror gets the state of a mirror.
type GetMirror struct {
	Op[api.Mirror] `route:"GET /v1/mirrors/{mirror}" needs:"describe"`

	Mirror  string   `path:"mirror"`
	Topics  []string `query:"topic"`   // Show only this topic.
	Details bool     `query:"details"` // Add the partitions of each topic.
}

// CreateMirror creates a mirror. The mirror exists only if the response has `done`. Otherwise `errors` has the reasons.
type CreateMirror struct {
	Op[api.MirrorPlan] `route:"POST /v1/mirrors/{mirror}" needs:"administrator"`

	Mirror string `path:"mirror"`
	// The address of a broker of the source, as `host:port`.
	From []string `query:"from" required:""`
	MirrorSettings
	// Let all clients read the mirrored topics, although the source requires authentication.
	Open bool `query:"open"`
	// Delete the topics of the same names here, with their records.
	Replace bool `query:"replace"`
	DryRun  bool `query:"dry_run"`
}

// MirrorSettings are the settings of a mirror besides the addresses of its source.
type MirrorSettings struct {
	// A pattern of the topics to mirror, such as `logs-*`. A new mirror has `*`.
	Topics []string `query:"topics"`
	// A pattern of the topics to leave out.
	Exclude []string `query:"exclude"`
	// A pattern of the consumer groups whose offsets follow. A new mirror has `*`.
	Groups []string `query:"groups"`
	// The host at which the nodes reach a broker of the source, as `NAME=HOST`.
	Resolve []string `query:"resolve"`
	// The bytes a second for the first copy of topics, for all nodes together. 0 means no limit.
	MaxRate *int64 `query:"max_rate"`
	// How long consumers that join here wait while their group has members in the source.
	GroupWaitSeconds *int64 `query:"group_wait_seconds" max:"31536000"`
	// Whether the nodes send the writes of producers to the source.
	Forward *bool `query:"forward"`
}

// CheckMirror checks whether topics are ready for the steps of a migration. It changes nothing. It asks the source as
// the mirror's user, so only superusers may send it.
type CheckMirror struct {
	Op[api.MirrorCheck] `route:"POST /v1/mirrors/{mirror}/check" needs:"administrator" audit:"none"`

	Mirror string `path:"mirror"`
	// The name of a mirrored topic. Without one, all topics are checked.
	Topics []string `query:"topic"`
	// A step that counts for `result`: copy, consumers, forward, promote, close-source or way-back. Without one, these
	// are copy, consumers, promote and close-source.
	Steps []string `query:"step"`
	// Check for a promotion that aborts open transactions.
	AbortOpen bool `query:"abort_open"`
}

// AlterMirror changes the settings of a mirror. A setting that the request does not name stays as it is. An empty value
// empties a list. This route has no dry run.
type AlterMirror struct {
	Op[api.MirrorPlan] `route:"POST /v1/mirrors/{mirror}/alter" needs:"administrator"`

	Mirror string   `path:"mirror"`
	From   []string `query:"from"` // The address of a broker of the source, as `host:port`.
	MirrorSettings
}

// PauseMirror stops copying topics for a while. The request needs either `topic` or `all`.
type PauseMirror struct {
	Op[api.MirrorChanged] `route:"POST /v1/mirrors/{mirror}/pause" needs:"administrator"`

	MirrorTopics
	// Check the request, but change nothing.
	DryRun bool `query:"dry_run"`
}

// MirrorTopics chooses topics of a mirror.
type MirrorTopics struct {
	Mirror string   `path:"mirror"`
	Topics []string `query:"topic"` // The name of a mirrored topic.
	All    bool     `query:"all"`   // Choose all topics of the mirror for which this is possible.
}

// ResumeMirror goes on with paused or stopped topics, or cancels a promotion or a revert. The request needs either
// `topic` or `all`.
type ResumeMirror struct {
	Op[api.MirrorChanged] `route:"POST /v1/mirrors/{mirror}/resume" needs:"administrator"`

	MirrorTopics
	// Resume named topics although they may lack tombstones, or only the source has their late records.
	AcceptLoss bool `query:"accept_loss"`
	// Check the request, but change nothing.
	DryRun bool `query:"dry_run"`
}

// PromoteMirror takes topics over from the source without a loss. The request needs either `topic` or `all`. It begins
// the cutover, and the state of the mirror shows the progress. The source gets no new records afterwards, so the
// request is refused while groups read there, or may do so.
type PromoteMirror struct {
	Op[api.MirrorChanged] `route:"POST /v1/mirrors/{mirror}/promote" needs:"administrator"`

	MirrorTopics
	Promotion
	// Check the request, but change nothing.
	DryRun bool `query:"dry_run" subpath:"/dry-run"`
}

// Promotion has the options of a promotion.
type Promotion struct {
	// Abort the transactions here that are still open in the source.
	AbortOpen bool `query:"abort_open"`
	// Whether the topics are closed in the source after the cutover, so that forgotten producers get an error. Without
	// the parameter, those are closed that this request promotes. Later writes to an open topic are never copied.
	CloseSource *bool `query:"close_source"`
	// Go on although groups still read in the source, or the source does not show all its groups.
	AcceptLoss bool `query:"accept_loss"`
	// Give up if the topics have not cut over in this time.
	TimeoutSeconds *int64 `query:"timeout_seconds" min:"1" max:"31536000" default:"300"`
}

// PromoteKeepingSource takes topics over, and copies their new records back to the source. It is a promotion with a
// rollback copy. For a promoted topic, it begins the rollback copy or sets its end.
type PromoteKeepingSource struct {
	Op[api.MirrorChanged] `route:"POST /v1/mirrors/{mirror}/promote/keep-source" needs:"administrator"`

	MirrorTopics
	Promotion
	// Check the request, but change nothing.
	DryRun bool `query:"dry_run" subpath:"/dry-run"`
	// The duration of the rollback copy. 0 ends it now.
	KeepSeconds int64 `query:"keep_seconds" max:"31536000" required:"want keep_seconds for the action promote/keep-source"`
}

// RevertMirror gives promoted topics back to the source without a loss. The request needs either `topic` or `all`. It
// begins the revert, and the state of the mirror shows the progress.
type RevertMirror struct {
	Op[api.MirrorChanged] `route:"POST /v1/mirrors/{mirror}/revert" needs:"administrator"`

	MirrorTopics
	// Give up, and take writes here again, if the source does not have everything in this time.
	TimeoutSeconds *int64 `query:"timeout_seconds" min:"1" max:"31536000" default:"300"`
	// Check the request, but change nothing.
	DryRun bool `query:"dry_run" subpath:"/dry-run"`
}

// FailOverMirror takes topics over from a source that is lost. The request needs either `topic` or `all`. The topics
// keep only the records that they have now.
type FailOverMirror struct {
	Op[api.MirrorChanged] `route:"POST /v1/mirrors/{mirror}/failover" needs:"administrator"`

	MirrorTopics
	// Go on although the source still runs.
	AcceptLoss bool `query:"accept_loss"`
	// Check the request, but change nothing.
	DryRun bool `query:"dry_run" subpath:"/dry-run"`
}

// RecopyMirror deletes mirrored topics, and copies them again. The request needs either `topic` or `all`. `all` chooses
// the stopped topics.
type RecopyMirror struct {
	Op[api.MirrorChanged] `route:"POST /v1/mirrors/{mirror}/recopy" needs:"administrator"`

	MirrorTopics
	// Check the request, but change nothing.
	DryRun bool `query:"dry_run" subpath:"/dry-run"`
}

// VerifyMirror compares the partitions that this node leads with the source.
type VerifyMirror struct {
	Op[api.Verification] `route:"POST /v1/mirrors/{mirror}/verify" needs:"administrator" audit:"none"`

	Mirror string `path:"mirror"`
	Topic  string `query:"topic" required:""`
}

// DeleteMirror deletes a mirror. Its topics stay.
type DeleteMirror struct {
	Op[api.MirrorChanged] `route:"POST /v1/mirrors/{mirror}/delete" needs:"administrator"`

	Mirror string `path:"mirror"`
	// Go on although clients on either side still get their records through the mirror.
	AcceptLoss bool `query:"accept_loss"`
	// Check the request, but change nothing.
	DryRun bool `query:"dry_run" subpath:"/dry-run"`
}
