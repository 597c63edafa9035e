package api

// CreatedTopic is a new topic.
type CreatedTopic struct {
	Topic             string `json:"topic"`
	Partitions        int32  `json:"partitions"`
	ReplicationFactor int16  `json:"replication_factor"`
	DryRun            bool   `json:"dry_run"`
	// Warnings has sentences about the replication factor, and about settings that do not take effect as given.
	Warnings []string `json:"warnings,omitempty"`
	// ShortRetentions has a sentence for each retention that needs the parameter allow_short_retention.
	ShortRetentions []string `json:"short_retentions,omitempty"`
}

// ExtendedTopic is a topic with its new number of partitions.
type ExtendedTopic struct {
	Topic string `json:"topic"`
	// TopicID is the id of the topic. Only a dry run has it.
	TopicID    string `json:"topic_id,omitempty"`
	Partitions int32  `json:"partitions"`
	DryRun     bool   `json:"dry_run"`
	// Streams has a sentence for each Streams group that uses the topic. Only a dry run looks for them.
	Streams []string `json:"streams_warnings,omitempty"`
	// JobWarnings has sentences about the ordered records that new ones can overtake. Only a dry run looks for them.
	JobWarnings []string `json:"job_warnings,omitempty"`
}

// AlteredTopic has the changed settings of a topic.
type AlteredTopic struct {
	Topic string `json:"topic"`
	// TopicID is the id of the topic. Only a dry run has it.
	TopicID string `json:"topic_id,omitempty"`
	Altered
	// Losses has sentences about the records that the change removes. Only a dry run looks for them.
	Losses []string `json:"losses,omitempty"`
	// ShortRetentions has a sentence for each retention that needs the parameter allow_short_retention.
	ShortRetentions []string `json:"short_retentions,omitempty"`
}

// AlteredGroup has the changed settings of a consumer group or share group.
type AlteredGroup struct {
	Group string `json:"group"`
	Altered
}

// Altered has changed settings.
type Altered struct {
	Configs []ConfigChange `json:"configs"`
	DryRun  bool           `json:"dry_run"`
	// JobWarnings has sentences about the unfinished records of share groups that the change delivers early or out of
	// order, or deletes. Only a dry run looks for them.
	JobWarnings []string `json:"job_warnings,omitempty"`
}

// ConfigChange is the change of one setting.
type ConfigChange struct {
	Name   string `json:"name"`
	Before string `json:"before"`
	After  string `json:"after"`
	// Warning names a problem that the settings have after the change.
	Warning string `json:"warning,omitempty"`
}
