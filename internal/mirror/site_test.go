package mirror_test

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"chronik/internal/base/api"
	"chronik/test/harness/inproc"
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

// shows waits until the answers for all paths have the text.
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
