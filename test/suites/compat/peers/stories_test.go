//go:build long

package peers

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// keptStories has Apache Kafka's answers to the stories. 'make compat WHAT=kafka' compares them with a running one.
const keptStories = "testdata/stories.txt"

// A story is a series of requests that depend on each other. It has a group and a topic with two partitions for itself,
// and both have its name. Epochs and times are not compared, because each server may choose them.
type story struct {
	t       *testing.T
	name    string
	addr    string
	conn    *conn
	client  *kgo.Client
	topicID [16]byte
	lines   []string
}

var stories = []struct {
	name string
	tell func(*story)
}{
	{"malformed", malformedHeartbeats},
	{"rebalance", rebalance},
	{"commits", commitsOfMembers},
	{"static", staticMembers},
	{"expression", expressions},
	{"kinds", otherKinds},
	{"change", changeOfProtocol},
	{"sharers", shareMembers},
	{"sessions", shareSessions},
	{"acks", acknowledgements},
	{"renewals", renewals},
	{"limits", recordLimits},
	{"tries", triesOfRecords},
	{"progress", shareOffsets},
	{"streams", streamsMembers},
	{"topologies", wrongTopologies},
	{"settings", groupSettings},
	{"cluster", clusterRequests},
}

func (s *story) note(step, format string, args ...any) {
	s.lines = append(s.lines, fmt.Sprintf("%s, %s: %s\n", s.name, step, fmt.Sprintf(format, args...)))
}

// await repeats f until it returns true.
func (s *story) await(what string, f func() bool) {
	s.t.Helper()
	for end := time.Now().Add(patient); !f(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("%s: not within %v, after\n%s", what, patient, strings.Join(s.lines, ""))
		}
	}
}

var loading = []string{
	kerr.CoordinatorLoadInProgress.Message, kerr.CoordinatorNotAvailable.Message, kerr.NotCoordinator.Message,
}

// askOver repeats a request while the coordinator is not ready.
func (s *story) askOver(c *conn, version int16, req kmsg.Request) (resp kmsg.Response) {
	s.t.Helper()
	req.SetVersion(version)
	s.await("the coordinator is ready", func() bool {
		resp = c.ask(req)
		return !slices.ContainsFunc(errorsIn(reflect.ValueOf(resp)),
			func(name string) bool { return slices.Contains(loading, name) })
	})
	return resp
}

func (s *story) ask(version int16, req kmsg.Request) kmsg.Response {
	s.t.Helper()
	return s.askOver(s.conn, version, req)
}

// try notes the error codes of the answer to a request.
func (s *story) try(step string, version int16, req kmsg.Request) {
	s.t.Helper()
	s.note(step, "%s", codes(s.ask(version, req)))
}

func codes(v any) string { return strings.Join(outcomes(reflect.ValueOf(v)), " ") }

func codeName(code int16) string { return codes(struct{ ErrorCode int16 }{code}) }

func text(s *string) string {
	if s == nil {
		return "null"
	}
	return fmt.Sprintf("%q", *s)
}

// produce appends one batch of n records to partition 0.
func (s *story) produce(n int) {
	s.t.Helper()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: s.name, Value: []byte("v")}
	}
	testkit.NoErr(s.t, s.client.ProduceSync(s.t.Context(), records...).FirstErr())
}

// newStory creates the topic of a story.
func newStory(t *testing.T, addr, name string) *story {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.UnknownTopicRetries(-1))
	testkit.NoErr(t, err)
	t.Cleanup(cl.Close)

	created, err := kadm.NewClient(cl).CreateTopic(t.Context(), 2, 1, nil, name)
	testkit.NoErr(t, err)
	s := &story{t: t, name: name, addr: addr, conn: dial(t, addr), client: cl, topicID: created.ID}
	s.await("both partitions have a leader", func() bool {
		ends, err := kadm.NewClient(cl).ListEndOffsets(t.Context(), s.name)
		return err == nil && ends.Error() == nil && len(ends[s.name]) == 2
	})
	return s
}

// tellAll returns the answers of a server with one node, one a line. The stories run at the same time.
func tellAll(t *testing.T, addr string) string {
	findCoordinators(t, addr)
	told := make([][]string, len(stories))
	t.Run("story", func(t *testing.T) {
		for i, each := range stories {
			t.Run(each.name, func(t *testing.T) {
				t.Parallel()
				s := newStory(t, addr, each.name)
				each.tell(s)
				told[i] = s.lines
			})
		}
	})
	return strings.Join(slices.Concat(told...), "")
}

// TestKafkaStories compares the kept answers with those of a running Apache Kafka.
func TestKafkaStories(t *testing.T) {
	got := tellAll(t, startKafkaWith(t, apache.Options{}))
	if os.Getenv("CHRONIK_TEST_UPDATE") != "" {
		testkit.NoErr(t, os.WriteFile(keptStories, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(keptStories)
	testkit.NoErr(t, err)
	if got != string(want) {
		t.Errorf("Kafka's answers differ from %s; CHRONIK_TEST_UPDATE=1 writes them:\n%s", keptStories, got)
	}
}

// TestStories compares Chronik's answers with those of Apache Kafka.
func TestStories(t *testing.T) {
	c := harness.Start(t, harness.Options{Nodes: 1})
	kept, err := os.ReadFile(keptStories)
	testkit.NoErr(t, err)
	kafka := map[string]string{}
	for line := range strings.Lines(string(kept)) {
		step, answer, _ := strings.Cut(strings.TrimSpace(line), ": ")
		if _, twice := kafka[step]; twice {
			t.Fatalf("two steps have the name %q", step)
		}
		kafka[step] = answer
	}
	for step := range storyDifferences {
		if _, found := kafka[step]; !found {
			t.Errorf("a difference is known for %q, but there is no such step", step)
		}
	}
	for line := range strings.Lines(tellAll(t, c.Bootstrap()[0])) {
		step, answer, _ := strings.Cut(strings.TrimSpace(line), ": ")
		d, known := storyDifferences[step]
		switch same := answer == kafka[step]; {
		case known && (same || answer != d.chronik):
			t.Errorf("%s: Chronik answers %q and Kafka %q; the known difference is %q", step, answer, kafka[step],
				d.chronik)
		case !known && !same:
			t.Errorf("%s: Chronik answers %q and Kafka %q", step, answer, kafka[step])
		}
	}
}
