package catalog

import (
	"chronik/internal/base/api"
	"chronik/internal/cluster/metadata"
	"chronik/internal/objstore/layout"
)

// ListTopics describes topics with a backup for operators. exists reports whether their cluster still has one.
func ListTopics(topics []layout.StoredTopic, exists func(layout.StoredTopic) bool) []api.BackupTopic {
	list := []api.BackupTopic{}
	for _, t := range topics {
		list = append(list, api.BackupTopic{
			Topic: t.Name, ID: t.ID, Partitions: t.Partitions, Records: t.Records(), Newest: t.Newest(),
			Deleted: !exists(t),
		})
	}
	return list
}

// ExistsIn returns a function that reports whether a topic is in an Image, or was created after it.
func ExistsIn(img *metadata.Image) func(layout.StoredTopic) bool {
	ids := map[string]bool{}
	for t := range img.Topics() {
		ids[t.ID.String()] = true
	}
	return func(t layout.StoredTopic) bool { return ids[t.ID] || t.Parts[0].RaftGroup >= img.NextRaftGroup }
}
