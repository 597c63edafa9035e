package admin

import (
	"fmt"
	"net/http"
	"time"
)

// Moments is the answer of GET /v1/snapshots/moments.
type Moments struct {
	Moments []MomentRange `json:"moments"` // the oldest first
}

// MomentRange is a series of moments that can be restored, at equal distances.
type MomentRange struct {
	From         time.Time `json:"from"`
	To           time.Time `json:"to"`
	EverySeconds float64   `json:"every_seconds"` // 0 if it is one moment
	// MissingGroups is the highest number of groups that one of the moments lacks.
	MissingGroups int `json:"missing_groups"`
}

// Forgotten is the answer of POST /v1/snapshots/forget.
type Forgotten struct {
	Topic   string `json:"topic"`
	TopicID string `json:"topic_id"`
	Deleted bool   `json:"deleted"`
	// LastSnapshot is the date of the newest snapshot of a deleted topic.
	LastSnapshot time.Time `json:"last_snapshot,omitzero"`
	FreedBytes   int64     `json:"freed_bytes"`
	// OtherClusters are those whose folders in the same object store still have the topic. SearchError is the reason
	// why there may be more.
	OtherClusters []string `json:"other_clusters,omitempty"`
	SearchError   string   `json:"search_error,omitempty"`
}

// Describe returns a text that distinguishes the topic from others of its name.
func (f Forgotten) Describe() string {
	if f.Deleted {
		return fmt.Sprintf("the deleted topic %s (id %s, last snapshot %s)", f.Topic, f.TopicID,
			f.LastSnapshot.Format(time.RFC3339))
	}
	return fmt.Sprintf("the existing topic %s (id %s)", f.Topic, f.TopicID)
}

func moments(r *http.Request, src Source) (any, error) { return src.Moments(r.Context()) }

func forget(r *http.Request, src Source) (any, error) {
	dry, err := boolParam(r, "dry_run")
	if err != nil {
		return nil, err
	}
	topic := r.URL.Query().Get("topic")
	if topic == "" {
		return nil, wrong("topic is missing: want the name or the id of a topic")
	}
	return src.Forget(r.Context(), topic, dry)
}
