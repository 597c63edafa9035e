//go:build long

package streams

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"chronik/test/lib/harness"
	"chronik/test/lib/harness/apache"
)

// invalidInstance is the name of the only instance that may fail.
const invalidInstance = "invalid"

// noQueries takes the address for queries from an instance. Kafka 4.4.0 answers UNKNOWN_SERVER_ERROR if a member has
// such an address, and its topics are missing or do not fit.
const noQueries = "application.server="

// invalidInputs are made with both servers. Each returns the instance that must fail.
var invalidInputs = []struct {
	id   string
	make func(*scene, *process) *instance
	// client must match the failure on both servers, and status the output of 'chronik status'.
	client, status string
}{
	{"differs", func(s *scene, p *process) *instance {
		s.create(partitions, topics...)
		s.settle(0, p.start("first"))
		return p.start(invalidInstance, "joins=false")
	}, "InvalidRequestException", `"differs": .*the client "invalid.* its topology differs`},
	{"missing", func(s *scene, p *process) *instance {
		s.create(partitions, "lines", "orders", "counted", "joined")
		return p.start(invalidInstance, noQueries)
	}, "MissingSourceTopicException.*missing-payments", `"missing": .* cannot run: .*missing-payments`},
	{"internal", func(s *scene, p *process) *instance {
		s.create(partitions, topics...)
		s.create(partitions+1, "counts-changelog")
		return p.start(invalidInstance, noQueries)
	}, "TopologyException.*changelog.*expected 3, found 4", `"internal": .* cannot run: .*expected 3, found 4`},
	{"unequal", func(s *scene, p *process) *instance {
		s.create(partitions, "lines", "orders", "counted", "joined")
		s.create(partitions+1, "payments")
		return p.start(invalidInstance, noQueries)
	}, "TopologyException.*unequal-payments=4", `"unequal": .* cannot run: .*unequal-payments=4`},
}

// sendInvalidInput calls after with the expression for the status, while the other instances still run.
func sendInvalidInput(t *testing.T, c cluster, after func(s *scene, status string)) {
	for _, m := range invalidInputs {
		t.Run(m.id, func(t *testing.T) {
			s := newScene(t, c, m.id)
			in := m.make(s, s.newProcess())
			var failure string
			s.awaitEvents("the instance fails", func() error {
				failure = in.failure
				if failure == "" {
					return errors.New("it is " + in.state)
				}
				return nil
			})
			t.Log(failure)
			if !regexp.MustCompile(m.client).MatchString(failure) {
				t.Errorf("want %q", m.client)
			}
			after(s, m.status)
		})
	}
}

func TestBadInput(t *testing.T) {
	long(t)
	c := harness.Start(t, harness.Options{})
	sendInvalidInput(t, c, func(s *scene, want string) {
		var status string
		s.await("the status names the problem", func() (err error) {
			status, err = c.CLI("status")
			if err == nil && !regexp.MustCompile(want).MatchString(strings.Join(strings.Fields(status), " ")) {
				return errors.New(status)
			}
			return err
		})
		s.t.Log(status)
	})
}

func TestBadInputOnKafka(t *testing.T) {
	long(t)
	sendInvalidInput(t, apache.Start(t, apache.Options{Nodes: 1}), func(*scene, string) {})
}
