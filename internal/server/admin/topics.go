package admin

import (
	"errors"
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/api"
	"chronik/internal/base/param"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/topicconfig"
)

// This file has the routes that create, extend, empty and delete topics.

func createTopic(c *operate.Cluster, r *http.Request) (any, error) {
	partitions, err1 := intParam(r, "partitions", -1, 1, maxInt32)
	replicas, err2 := intParam(r, "replication_factor", -1, 1, maxReplicas)
	dry, err3 := boolParam(r, "dry_run")
	configs, err4 := param.ParseConfigs(r.URL.Query()["config"])
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return nil, err
	}
	topic := r.URL.Query().Get("topic")
	if topic == "" {
		return nil, wrong("topic is needed")
	}
	create := c.CreateTopic
	if dry {
		create = c.CheckNewTopic
	}
	done, err := create(r.Context(), topic, int32(partitions), int16(replicas), configs)
	if errors.Is(err, kerr.InvalidTopicException) { // other routes answer 404 for such a name
		return nil, wrong("%v", err)
	}
	return api.CreatedTopic{
		Topic: topic, Partitions: done.NumPartitions, ReplicationFactor: done.ReplicationFactor, DryRun: dry,
	}, err
}

func addPartitions(c *operate.Cluster, r *http.Request) (any, error) {
	partitions, err1 := intParam(r, "partitions", 0, 1, maxInt32)
	dry, err2 := boolParam(r, "dry_run")
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if partitions == 0 {
		return nil, wrong("partitions is missing: want the new number of partitions")
	}
	set := c.SetPartitions
	if dry {
		set = c.CheckPartitions
	}
	topic := r.PathValue("topic")
	err := set(r.Context(), topic, int(partitions))
	return api.ExtendedTopic{Topic: topic, Partitions: int32(partitions), DryRun: dry}, err
}

// DeletedTopic is a topic with the size that it had.
type DeletedTopic struct {
	operate.Topic
	DryRun bool `json:"dry_run"`
	// Streams has a sentence for each Streams group that uses the topic. Only a dry run looks for them.
	Streams []string `json:"streams_warnings,omitempty"`
	// Warning names a gap in the backup of the topic.
	Warning string `json:"warning,omitempty"`
}

func deleteTopic(c *operate.Cluster, r *http.Request) (any, error) {
	dry, err := boolParam(r, "dry_run")
	if err != nil {
		return nil, err
	}
	topics, err := c.TopicsToDelete(r.Context(), r.PathValue("topic"))
	if err != nil {
		return nil, err
	}
	answer := DeletedTopic{Topic: topics[0].Row, DryRun: dry}
	if dry {
		answer.Streams = c.StreamsWarnings(r.Context(), true, r.PathValue("topic"))
		return answer, c.CheckDelete(r.Context(), r.PathValue("topic"))
	}
	done, err := c.DeleteTopics(r.Context(), topics...)
	for _, d := range done {
		answer.Warning, err = d.Warning, errors.Join(err, d.Err)
	}
	return answer, err
}

func emptyTopic(c *operate.Cluster, r *http.Request) (any, error) {
	dry, err := boolParam(r, "dry_run")
	if err != nil {
		return nil, err
	}
	return c.EmptyTopic(r.Context(), r.PathValue("topic"), dry)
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

func topicSettings(w http.ResponseWriter, _ *http.Request) {
	var all TopicSettings
	for _, s := range topicconfig.Table {
		noEffect := strings.Contains(s.Doc, "no effect")
		all.Settings = append(all.Settings, TopicSetting{s.Name, s.Doc, s.Choices(), noEffect})
	}
	writeJSON(w, all)
}

// topicStorage needs the right to describe the topic.
func (s *Server) topicStorage(c *operate.Cluster, r *http.Request) (any, error) {
	topic := r.PathValue("topic")
	if err := c.CheckTopic(r.Context(), topic); err != nil {
		return nil, err
	}
	return s.opt.Source.TopicStorage(r.Context(), topic)
}

func compact(r *http.Request, src Source) (any, error) {
	partition, err1 := intParam(r, "partition", -1, 0, maxInt32)
	wait, err2 := boolParam(r, "wait")
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	return src.Compact(r.Context(), r.PathValue("topic"), int32(partition), wait)
}
