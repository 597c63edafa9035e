package survey

import (
	"maps"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/mirror/link"
	"chronik/internal/mirror/mirrortest"
	"chronik/internal/mirror/source"
)

// newSurvey returns a survey without a source. Its mirrored topics have the id 1 there.
func newSurvey() *Survey {
	id := metadata.TopicID{1}
	cache := mirrortest.NewCache(map[string]metadata.Mirroring{
		"following": {State: metadata.Following, SourceID: id},
		"paused":    {State: metadata.Paused, SourceID: id},
		"cutting":   {State: metadata.CuttingOver, SourceID: id},
	})
	opt := &link.Options{Self: peers.Self{Metadata: cache, Wall: time.Now}}
	cache.SetInterimSettings(map[string]string{"cluster.replication_factor": "1", "cluster.min_insync_replicas": "1"})
	return &Survey{Opt: opt, Mirror: cache.Image().Mirror("old"), Img: cache.Image()}
}

// topicThere returns a topic of the source with a partition for each leader epoch.
func topicThere(name string, id byte, epochs ...int32) *source.Topic {
	t := &source.Topic{Name: name, ID: [16]byte{id}}
	for _, epoch := range epochs {
		t.Leaders = append(t.Leaders, source.Leader{Addr: "127.0.0.1:1", Epoch: epoch})
	}
	return t
}

func TestWants(t *testing.T) {
	denied := &source.Topic{Name: "new", Err: kerr.TopicAuthorizationFailed}
	type result struct{ created, grown, skipped, unreadable bool }

	for _, c := range []struct {
		name  string
		topic *source.Topic
		want  result
	}{
		{"new topic", topicThere("new", 2, 0), result{created: true}},
		{"internal topic", topicThere("__consumer_offsets", 2, 0), result{}},
		{"no permission", denied, result{skipped: true, unreadable: true}},
		{"unknown epoch", topicThere("new", 2, 0, -1), result{skipped: true}},
		{"no room for terms", topicThere("new", 2, math.MaxInt32-termsAhead), result{skipped: true}},
		{"same partitions", topicThere("following", 1, 0, 0), result{}},
		{"more partitions", topicThere("following", 1, 0, 0, 0), result{grown: true}},
		{"more partitions of a replaced topic", topicThere("following", 2, 0, 0, 0), result{}},
		{"more partitions during a pause", topicThere("paused", 1, 0, 0, 0), result{}},
		{"more partitions during the cutover", topicThere("cutting", 1, 0, 0, 0), result{}},
	} {
		s := newSurvey()
		created := s.wants(c.topic)
		if got := (result{created, len(s.grow) > 0, s.IsSkipped(c.topic.Name), len(s.Unreadable) > 0}); got != c.want {
			t.Errorf("%s: got %+v, want %+v", c.name, got, c.want)
		}
	}
}

func TestTopicOfAnotherOwnerIsReplacedOnlyOnRequest(t *testing.T) {
	s, there := newSurvey(), topicThere("following", 2, 0)
	s.Mirror = &metadata.Mirror{Name: "other", Topics: []string{"*"}}
	if s.wants(there) || !s.IsSkipped("following") {
		t.Errorf("the topic is not skipped: %+v", s.Skipped)
	}

	s.Replaces = func(*metadata.Topic) bool { return true }
	if !s.wants(there) {
		t.Error("the topic is not replaced")
	}
}

// The leader epoch must not go down for clients of the source, or of a replaced topic (rule M2).
func TestFirstTermIsAboveAllEarlierEpochs(t *testing.T) {
	s := newSurvey()
	s.plan(topicThere("new", 2, 3, 7_000_000, 5), source.Settings{})
	s.plan(topicThere("following", 2, 3), source.Settings{})

	for i, highest := range []ident.Term{7_000_000, s.Img.Topic("following").Partitions[0].FirstTerm} {
		if got := s.Create[i].FirstTerm; got < highest+termsAhead {
			t.Errorf("%s begins in term %d, too close to %d", s.Create[i].Name, got, highest)
		}
	}
}

func TestTopicIsNotCopiedInACircle(t *testing.T) {
	s := newSurvey()
	for name, via := range map[string]string{"circle": "first,here", "chain": "first"} {
		values := map[string]source.Setting{metadata.SourceSetting: {Value: via}}
		s.plan(topicThere(name, 2, 0), source.Settings{Values: values})
	}

	if !s.IsSkipped("circle") || len(s.Create) != 1 {
		t.Fatalf("it creates %+v, and skips %+v", s.Create, s.Skipped)
	}
	if via := s.Create[0].Mirroring.Via; !slices.Equal(via, []string{"first", "source"}) {
		t.Errorf("the chain has the clusters %v", via)
	}
}

func TestConfigsFor(t *testing.T) {
	got := configsFor(newSurvey().Opt, source.Settings{Values: map[string]source.Setting{
		"retention.bytes":         {Value: "-1", Own: true},    // own, although it is the default
		"retention.ms":            {Value: "1000"},             // a default of the brokers that differs here
		"cleanup.policy":          {Value: "delete"},           // the same default
		"segment.bytes":           {Value: "2000000"},          // it describes the source's machines
		"max.message.bytes":       {Value: "78", Own: true},    // it has closed the topic
		"message.timestamp.type":  {Value: "Other", Own: true}, // an unknown value
		"confluent.tier.enable":   {Value: "true", Own: true},  // an unknown setting
		topicconfig.RemoteStorage: {Value: "true", Own: true},  // each cluster decides that itself
	}})

	if want := map[string]string{"retention.bytes": "-1", "retention.ms": "1000"}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
