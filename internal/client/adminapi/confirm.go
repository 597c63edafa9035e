package adminapi

// ConfirmMoved tells a cluster whose nodes all have new addresses that it has moved, and is no copy. Its nodes serve no
// clients until then. Send it to one of them.
type ConfirmMoved struct {
	Op[ConfirmedMove] `route:"POST /v1/cluster/confirm-moved" needs:"alter" repeatable:"true"`
}

// ConfirmedMove is the response to a confirmed move.
type ConfirmedMove struct {
	// Waited is false if the node did not wait for a confirmation.
	Waited bool `json:"waited"`
}

// ConfirmRestored tells a cluster that its disks were put back. It pauses the retention of all topics. If the object
// store has a later history, the backups continue in a new folder. The request is refused while that history runs.
type ConfirmRestored struct {
	Op[ConfirmedRestore] `route:"POST /v1/cluster/confirm-restored" needs:"alter" repeatable:"true"`

	ResumeRetention bool `query:"resume_retention"` // Do not pause retention. Old records then expire at once.
}

// ConfirmedRestore is the response to a confirmed restore.
type ConfirmedRestore struct {
	// Folder is the cluster's new folder in the object store. It is absent if the cluster keeps its folder.
	Folder string `json:"folder,omitempty"`
	// PausedTopics is the number of topics whose retention is paused.
	PausedTopics int `json:"paused_topics"`
}
