//go:build integration

package mirror_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/internal/base/finding"
	"chronik/test/lib/harness/inproc"
	"chronik/test/lib/harness/kafkamodel"
	"chronik/test/lib/harness/testnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is a cluster with the mirror "old". Its methods ask the first node that runs.
type site struct {
	*inproc.Cluster
	r *inproc.Env
}

// newSite starts a cluster. It has no mirror yet.
func newSite(r *inproc.Env, nodes int, settings map[string]string) *site {
	r.T.Helper()
	return &site{r.Cluster("site", nodes, settings), r}
}

// mirrorOf starts a cluster that copies the source with these addresses. params are those of the request, such as
// "max_rate=1000".
func mirrorOf(r *inproc.Env, nodes int, from []string, params ...string) *site {
	r.T.Helper()
	s := newSite(r, nodes, nil)
	s.create(from, params...)
	return s
}

// post sends a request below /v1/mirrors/old.
func (s *site) post(action string, into any, params ...string) error {
	path := strings.TrimSuffix("/v1/mirrors/old/"+action, "/")
	return s.Post(s.Running()[0], path+"?"+strings.Join(params, "&"), into)
}

// plan asks for a new mirror and returns the answer.
func (s *site) plan(from []string, params ...string) (plan api.MirrorPlan) {
	s.r.T.Helper()
	must(s.r.T, s.post("", &plan, append(params, url.Values{"from": from}.Encode())...))
	return plan
}

func (s *site) create(from []string, params ...string) {
	s.r.T.Helper()
	if plan := s.plan(from, params...); !plan.Done {
		s.r.T.Fatalf("no mirror: %+v", plan)
	}
}

// do sends an action that must succeed.
func (s *site) do(action string, params ...string) (changed api.MirrorChanged) {
	s.r.T.Helper()
	must(s.r.T, s.post(action, &changed, params...))
	return changed
}

func (s *site) status() (status api.Mirror, err error) {
	err = s.Get(s.Running()[0], "/v1/mirrors/old?details=true", &status)
	return status, err
}

func (s *site) topic(name string) (api.MirrorTopic, error) {
	status, err := s.status()
	i := slices.IndexFunc(status.Topics, func(t api.MirrorTopic) bool { return t.Topic == name })
	if i < 0 {
		return api.MirrorTopic{}, fmt.Errorf("the mirror has no topic %s: %+v, %w", name, status, err)
	}
	return status.Topics[i], nil
}

// await waits until a topic has a state, and returns it.
func (s *site) await(name, state string) (t api.MirrorTopic) {
	s.r.T.Helper()
	s.r.Eventually(3*time.Minute, name+" is "+state, func() (err error) {
		t, err = s.topic(name)
		if err == nil && t.State != state {
			err = fmt.Errorf("it is %+v", t)
		}
		return err
	})
	return t
}

// The paths of the mirror's status and of the cluster's health.
const (
	statusPath = "/v1/mirrors/old"
	healthPath = "/v1/health"
)

// shows waits until the answers for all paths have the text, such as a field or a metric.
func (s *site) shows(text string, paths ...string) {
	s.r.T.Helper()
	for _, path := range paths {
		s.r.Eventually(2*time.Minute, text, func() error {
			var got string
			if err := s.Get(s.Running()[0], path, &got); err != nil || !strings.Contains(got, text) {
				return fmt.Errorf("%s: %s, %w", path, got, err)
			}
			return nil
		})
	}
}

func (s *site) awaitHealth() {
	s.r.T.Helper()
	s.shows(`"healthy":true`, healthPath)
}

// answer returns the JSON of a request that must succeed.
func (s *site) answer(action string, params ...string) (text string) {
	s.r.T.Helper()
	must(s.r.T, s.post(action, &text, params...))
	return text
}

// pair is a source with the topic "orders", and a site that copies it.
type pair struct {
	*site
	t   *testing.T
	old *kafkamodel.Cluster
	p   *kafkamodel.Partition // the first one of orders
}

// pairOptions describe a pair. The zero value is one broker of Kafka 4 and one node.
type pairOptions struct {
	source   kafkamodel.Options
	nodes    int
	settings []string // of orders
	params   []string // of the mirror
	// nodeSettings are those of Chronik's nodes.
	nodeSettings map[string]string
	// before fills the source before the mirror begins. nil appends the offsets 0 to 2.
	before func(x *pair)
}

// compactedPair has a topic that keeps tombstones for the shortest time that a mirror assumes.
var compactedPair = pairOptions{settings: []string{"cleanup.policy=compact", "delete.retention.ms=60000"}}

// start runs a test as soon as the mirror exists.
func (o pairOptions) start(t *testing.T, test func(x *pair)) {
	inproc.Run(t, testnode.Start, func(r *inproc.Env) {
		x := &pair{t: r.T, old: r.Kafka("old", o.source), site: newSite(r, max(o.nodes, 1), o.nodeSettings)}
		x.p = x.old.CreateTopic("orders", 1, o.settings...).Partition(0)
		if o.before == nil {
			x.p.Append("a=1")
			x.p.Append("b=1", "c=1")
		} else {
			o.before(x)
		}
		x.create(x.old.Addrs(), o.params...)
		test(x)
	})
}

// run runs a test as soon as the copy is caught up.
func (o pairOptions) run(t *testing.T, test func(x *pair)) {
	o.start(t, func(x *pair) {
		x.equal()
		test(x)
	})
}

// equal waits until the first partition of orders equals the source, and is caught up.
func (x *pair) equal(lenient ...inproc.Leniency) {
	x.t.Helper()
	x.equalAt("orders", 0, lenient...)
}

func (x *pair) equalAt(topic string, partition int32, lenient ...inproc.Leniency) {
	x.t.Helper()
	x.r.Eventually(3*time.Minute, "the copy of "+topic, func() error {
		return x.Compare(x.old, topic, partition, lenient...)
	})
	x.await(topic, api.MirrorStateMirroring)
}

// paused makes changes while orders is paused.
func (x *pair) paused(change func()) {
	x.t.Helper()
	x.do("pause", "topic=orders")
	time.Sleep(2 * time.Second)
	change()
	x.do("resume", "topic=orders")
}

// stops waits until orders has stopped, and checks the reason and the end of the copy.
func (x *pair) stops(reason string, end int64) {
	x.t.Helper()
	if got := x.await("orders", api.MirrorStateStopped); got.Reason != reason {
		x.t.Fatalf("the copy has stopped as %q, want %q: %s", got.Reason, reason, got.Problem)
	}
	x.endsAt(end)
}

func (x *pair) log() (l inproc.Log) {
	x.t.Helper()
	x.r.Eventually(time.Minute, "a read", func() (err error) {
		l, err = x.Read("orders", 0)
		return err
	})
	return l
}

func (x *pair) endsAt(end int64) {
	x.t.Helper()
	if got := x.log().End; got != end {
		x.t.Fatalf("the copy ends at %d, want %d", got, end)
	}
}

func (x *pair) neverStopped() {
	x.t.Helper()
	if strings.Contains(x.r.Logs(), "mirror stopped") {
		x.t.Fatal("the copy has stopped")
	}
}

func (x *pair) leaderNode() (id int) {
	x.t.Helper()
	x.r.Eventually(time.Minute, "a leader", func() (err error) {
		id, err = x.Leader("orders", 0)
		return err
	})
	return id
}

// describe asks the first node that runs for a topic.
func (x *pair) describe(topic string, create bool) kmsg.MetadataResponseTopic {
	x.t.Helper()
	resp, err := x.Request(x.Running()[0], &kmsg.MetadataRequest{
		Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}, AllowAutoTopicCreation: create,
	})
	must(x.t, err)
	return resp.(*kmsg.MetadataResponse).Topics[0]
}

// waits waits until the status of orders names a problem, and compares it with the golden file.
func (x *pair) waits() {
	x.t.Helper()
	x.awaitProblem(finding.MirrorWaits.Name)
	got, err := x.topic("orders")
	must(x.t, err)
	golden(x.t, "problem", got.Problem)
}

// eachFlavour runs a test with and without topic ids.
func eachFlavour(t *testing.T, test func(x *pair)) {
	for name, flavour := range map[string]kafkamodel.Flavour{
		"Kafka 4":   kafkamodel.Kafka4,
		"Kafka 2.2": kafkamodel.Kafka22,
	} {
		o := pairOptions{source: kafkamodel.Options{Brokers: 3, Flavour: flavour}}
		t.Run(name, func(t *testing.T) { o.run(t, test) })
	}
}
