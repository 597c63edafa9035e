//go:build integration

package integration

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/testnode"
)

const schemas = "_schemas"

// registry is a cluster whose schema registry has given the id 1.
type registry struct {
	*inproc.Cluster
	t   *testing.T
	adm *kadm.Client
}

func withRegistry(t *testing.T, nodes int, test func(t *testing.T, s registry)) {
	t.Helper()
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		site := r.Cluster("site", nodes, nil)
		s := registry{site, r.T, kadm.NewClient(site.Client())}
		s.expectID("int", 1)
		test(r.T, s)
	})
}

func (s registry) register(kind string) (int, error) {
	var answer struct{ ID int }
	err := s.Registry(http.MethodPost, 1, "/subjects/"+kind+"/versions", `{"schema":"\"`+kind+`\""}`, &answer)
	return answer.ID, err
}

func (s registry) expectID(kind string, want int) {
	s.t.Helper()
	if id, err := s.register(kind); id != want {
		s.t.Fatalf("the schema %s has the id %d, want %d: %v", kind, id, want, err)
	}
}

func (s registry) setWriter(body string) {
	s.t.Helper()
	testkit.NoErr(s.t, s.Registry(http.MethodPut, 1, "/chronik/writer", body, nil))
}

func (s registry) set(name, value string) error {
	change := []kadm.AlterConfig{{Name: name, Value: &value}}
	return testkit.Must(s.adm.AlterTopicConfigs(s.t.Context(), change, schemas))[0].Err
}

func (s registry) empty() error {
	done, err := s.adm.DeleteRecords(s.t.Context(), kadm.OffsetsList{{Topic: schemas, At: -1}}.Offsets())
	return errors.Join(err, done.Error())
}

func (s registry) restart() {
	all := s.Running()
	s.Stop(all...)
	s.Start(all...)
	s.AwaitReady()
}

func TestSchemasSurviveAdministration(t *testing.T) {
	withRegistry(t, 3, func(t *testing.T, s registry) {
		ctx, refused := t.Context(), kerr.PolicyViolation.Message
		short := []kadm.AlterConfig{{Name: "retention.ms", Value: new("5000")}}
		testkit.NoErr(t, testkit.Must(s.adm.AlterTopicConfigsState(ctx, short, schemas))[0].Err)
		var state struct{ Findings []string }
		testkit.NoErr(t, s.Registry(http.MethodGet, 1, "/chronik/state", "", &state))
		if len(state.Findings) > 0 {
			t.Error(state.Findings)
		}
		expectError(t, refused, s.set("cleanup.policy", "compact,delete"))
		expectError(t, "takeover --undo", s.command().CheckProtected(ctx, "jobs", schemas))
		expectError(t, refused, testkit.Must(s.adm.CreatePartitions(ctx, 1, schemas)).Error())
		expectError(t, "takeover --undo", s.command().CheckDelete(ctx, schemas))
		expectError(t, refused, testkit.Must(s.adm.DeleteTopics(ctx, schemas)).Error())
		s.expectID("long", 2)
		s.setWriter(`{"writer":"producers"}`)
		testkit.NoErr(t, s.command().CheckDelete(ctx, schemas))
		testkit.Must(s.adm.DeleteTopic(ctx, schemas))
	})
}

// Records with the old ids may remain.
func TestSchemaIDsOutliveTheirTopic(t *testing.T) {
	withRegistry(t, 3, func(t *testing.T, s registry) {
		for i, kind := range []string{"long", "string"} {
			s.setWriter(`{"writer":"producers"}`)
			testkit.Must(s.adm.DeleteTopic(t.Context(), schemas))
			s.restart()
			s.expectID(kind, 2+i)
		}
	})
}

// The topic has no policy of its own, so it loses compaction with the default of the cluster.
func TestSchemasSurviveWithoutCompaction(t *testing.T) {
	withRegistry(t, 1, func(t *testing.T, s registry) {
		setDefault := func(policy string) {
			change := []kadm.AlterConfig{{Name: "log.cleanup.policy", Value: &policy}}
			testkit.NoErr(t, testkit.Must(s.adm.AlterBrokerConfigs(t.Context(), change))[0].Err)
		}
		setDefault("compact")
		s.setWriter(`{"writer":"producers"}`)
		testkit.Must(s.adm.AlterTopicConfigsState(t.Context(), nil, schemas))
		s.setWriter(`{"writer":"chronik"}`)
		testkit.NoErr(t, errors.Join(s.set("retention.ms", "5000"), s.set("retention.bytes", "1")))
		setDefault("delete")
		time.Sleep(3 * time.Minute)
		s.restart()
		s.expectID("long", 2)
		expectError(t, kerr.PolicyViolation.Message, s.empty())
	})
}

func TestLostSchemas(t *testing.T) {
	withRegistry(t, 1, func(t *testing.T, s registry) {
		expectHealthy := func(want bool) {
			t.Helper()
			time.Sleep(10 * time.Second)
			var health map[string]any
			err := s.Get(1, "/v1/health", &health)
			text := fmt.Sprint(health, err)
			if (health["healthy"] == true) != want || strings.Contains(text, "schemas_lost") == want {
				t.Error(text)
			}
		}
		s.setWriter(`{"writer":"producers"}`)
		testkit.NoErr(t, errors.Join(s.set("cleanup.policy", "delete"), s.empty()))
		var subjects []string
		testkit.NoErr(t, s.Registry(http.MethodGet, 1, "/subjects", "", &subjects))
		if len(subjects) > 0 {
			t.Errorf("%v is only in the leader's memory, so an import would leave it out", subjects)
		}
		for range 2 { // a takeover alone does not accept the loss
			s.restart()
			expectHealthy(false)
			_, err := s.register("long")
			expectError(t, "--highest-id", err)
			s.setWriter(`{"writer":"chronik"}`)
		}
		testkit.NoErr(t, s.Registry(http.MethodPut, 1, "/mode/int", `{"mode":"IMPORT"}`, nil))
		const saved = `{"schema":"\"int\"","id":1,"version":1}`
		testkit.NoErr(t, s.Registry(http.MethodPost, 1, "/subjects/int/versions", saved, nil))
		s.setWriter(`{"writer":"chronik","highest_id":1000}`)
		s.restart()
		expectHealthy(true)
		s.expectID("long", 1001)
	})
}

// TestHighestIDForOlderReleases: release 0.6.1 knows no floor, and goes by the highest id of each context.
func TestHighestIDForOlderReleases(t *testing.T) {
	withRegistry(t, 1, func(t *testing.T, s registry) {
		testkit.NoErr(t, s.Registry(http.MethodPost, 1, "/subjects/:.shop:a/versions", `{"schema":"\"int\""}`, nil))
		s.setWriter(`{"writer":"chronik","highest_id":1000}`)
		all := s.Client(kgo.ConsumeTopics(schemas)).PollFetches(t.Context()).Records()
		if own := string(all[len(all)-1].Value); !strings.Contains(own, `shop":1000`) {
			t.Errorf("the last record is %s", own)
		}
	})
}

func (s registry) command() *operate.Cluster { return operate.New(s.Client(), nil) }
