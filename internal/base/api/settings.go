package api

// ClusterSettings has the settings that are equal on all nodes, and where the files of the nodes differ from them.
type ClusterSettings struct {
	// Stored is false while the metadata has no values, as during an upgrade. The answering node then uses the values
	// that delete and admit least of those in the files that it knows.
	Stored      bool                `json:"stored"`
	Settings    []ClusterSetting    `json:"settings"`
	Differences []SettingDifference `json:"differences"`
	// Unknown has the nodes that have not told their files. No stored value changes while there is one.
	Unknown []UnknownFile `json:"unknown"`
}

// ClusterSetting is a setting that is equal on all nodes.
type ClusterSetting struct {
	Name string `json:"name"`
	// Value is the value in force.
	Value   string `json:"value"`
	Default string `json:"default"`
}

// SettingDifference says that the file of a node has another value for a cluster setting than the one in force. The
// environment and the flags of the node count as its file.
type SettingDifference struct {
	Node    int32  `json:"node"`
	Name    string `json:"name"`
	InForce string `json:"in_force"`
	// File is the value in the file. It is the default if the line is Missing.
	File    string `json:"file"`
	Missing bool   `json:"missing,omitempty"`
	// Conflict names a setting whose value in force does not allow the value in the file.
	Conflict string `json:"conflict,omitempty"`
}

// UnknownFile is a node that has not told its settings, with the reason.
type UnknownFile struct {
	Node  int32  `json:"node"`
	Error string `json:"error"`
}
