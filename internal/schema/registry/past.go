package registry

import (
	"time"

	"chronik/internal/schema"
	"chronik/internal/storage/record"
)

// UsedIDs collects the schema ids in a snapshot of the topic. A restore of an earlier moment needs them: clients
// remember the schema of an id, so no id may be given twice.
type UsedIDs struct{ view *view }

// NewUsedIDs returns the ids of a topic without records.
func NewUsedIDs() UsedIDs { return UsedIDs{newView()} }

// Add reads the next record of the topic.
func (u UsedIDs) Add(r record.Record) error {
	u.view.apply([]entry{decodeEntry(r.Offset, r.Key, r.Value)})
	return nil
}

// Owned reports whether Chronik is the registry of the topic. topicID is hexadecimal. Other registries ignore
// reserved ids.
func (u UsedIDs) Owned(topicID string) bool { return u.view.summary().owner == topicID }

// Reserve returns a batch that keeps the registry from giving the ids of a later snapshot again, like rule G6. It
// returns nil if that snapshot has no higher ids.
func (u UsedIDs) Reserve(later UsedIDs, now time.Time) ([]byte, error) {
	own := ownValue{Topic: u.view.summary().owner, IDs: u.view.highest(), acceptedLoss: u.view.summary().accepted}
	var changes []change
	higher := false
	for _, context := range later.view.contextNames() {
		id := later.view.highest()[context]
		had, known := own.IDs[context]
		if id <= had {
			continue
		}
		own.IDs[context], higher = id, true
		if !known && context != schema.DefaultContext {
			changes = append(changes, put(key{Type: keyContext, Subject: context},
				map[string]string{"tenant": "default", "context": context}))
		}
	}
	if !higher {
		return nil, nil
	}
	var b record.Builder
	for _, c := range append(changes, put(ownKey, own)) {
		b.Append(record.Record{Timestamp: now.UnixMilli(), Key: c.key, Value: c.value})
	}
	return b.Build()
}
