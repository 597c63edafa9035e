//go:build integration

package devcluster

import (
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/server/broker"
)

// serveDead starts the control server of a cluster whose only node does not run.
func serveDead(t *testing.T, port int, secure bool) *Control {
	t.Helper()
	c := &Cluster{dir: t.TempDir(), Nodes: []Node{{ID: 1}}}
	testkit.NoErr(t, c.save())
	if secure {
		testkit.NoErr(t, os.Mkdir(c.securePath(""), 0o700))
		testkit.NoErr(t, c.writeSecure("ca.crt", nil))
	}
	s, err := c.ServeControl(port, func(text string) { t.Errorf("a warning: %s", text) })
	testkit.NoErr(t, err)
	t.Cleanup(s.Close)
	return s
}

func wantAnswer(t *testing.T, r *http.Request, status int) (refusal string) {
	t.Helper()
	r.Close = true
	resp, err := http.DefaultClient.Do(r)
	testkit.NoErr(t, err)
	defer func() { _ = resp.Body.Close() }()
	var answer struct{ Error string }
	testkit.NoErr(t, json.NewDecoder(resp.Body).Decode(&answer))
	if resp.StatusCode != status {
		t.Errorf("%s %s: %d %q, want %d", r.Method, r.URL, resp.StatusCode, answer.Error, status)
	}
	return answer.Error
}

func post(t *testing.T, target, body string) *http.Request {
	t.Helper()
	r, err := http.NewRequest(http.MethodPost, target, strings.NewReader(body))
	testkit.NoErr(t, err)
	return r
}

func TestControlRefusesBadRequests(t *testing.T) {
	s := serveDead(t, 0, false)
	for _, c := range []struct {
		route  string
		status int
	}{
		{"/heal", 200},
		{"/heal?nod=1", 400},
		{"/heal?node=", 400},
		{"/heal?node=1;x", 400},
		{"/heal?partition=1", 400},
		{"/heal?node=0", 404},
		{"/heal?node=1", 409},
		{"/kill", 400},
		{"/kill?topic=", 400},
		{"/kill?node=1&node=2", 400},
		{"/kill?node=1&topic=t", 400},
		{"/kill?topic=t&partition=4294967296", 400},
		{"/kill?node=1&delay=1s", 400},
		{"/kill?topic=t", 409},
		{"/slow-down?node=1&delay=200", 400},
		{"/slow-down?node=1&delay=-1s", 400},
		{"/slow-down?node=1&delay=2m", 400},
		{"/cut-off?node=1&clients=perhaps", 400},
		{"/cut-off?node=1", 409},
		{"/move-leader?to=1", 400},
		{"/move-leader?group=g", 400},
		{"/fail-next?request=Produce", 400},
		{"/fail-next?request=produce&error=CORRUPT_MESSAGE", 400},
		{"/fail-next?request=ApiVersions&error=CORRUPT_MESSAGE", 400},
		{"/fail-next?request=Fetch&error=NotCoordinator", 400},
		{"/fail-next?request=Fetch&error=19", 400},
		{"/fail-next?request=Fetch&error=NONE", 400},
		{"/fail-next?request=Fetch&error=CORRUPT_MESSAGE&count=0", 400},
		{"/fail-next?request=Fetch&error=CORRUPT_MESSAGE&count=1001", 400},
		{"/fail-next?request=InitProducerId&error=UNKNOWN_SERVER_ERROR", 409},
		{"/assert-fired?wait=soon", 400},
		{"/reset?test=", 400},
		{"/reset?test=a,", 400},
		{"/reset?quiet=perhaps", 400},
		{"/cutoff?node=1", 404},
		{"", 404},
	} {
		testkit.Golden(t, "POST "+c.route, wantAnswer(t, post(t, s.URL+c.route, ""), c.status))
	}
	testkit.Golden(t, "a body", wantAnswer(t, post(t, s.URL+"/heal", "node=1"), 400))
	r := post(t, s.URL+"/heal", "")
	r.Method = http.MethodGet
	testkit.Golden(t, "GET", wantAnswer(t, r, 405))
}

// TestControlAdmits checks that web pages are refused, and that only a plain cluster on a fixed port has no secret.
func TestControlAdmits(t *testing.T) {
	addr, err := net.ResolveTCPAddr("tcp", testkit.Addr(t))
	testkit.NoErr(t, err)
	t.Run("secure", func(t *testing.T) {
		s := serveDead(t, addr.Port, true)
		wantAnswer(t, post(t, s.URL+"/heal", ""), 200)
		testkit.Golden(t, "no secret", wantAnswer(t, post(t, "http://"+addr.String()+"/heal", ""), 403))
	})
	plain := serveDead(t, addr.Port, false)
	if plain.URL != "http://"+addr.String() {
		t.Fatalf("the URL is %s", plain.URL)
	}
	r := post(t, plain.URL+"/heal", "")
	r.Header.Set("Origin", "null")
	testkit.Golden(t, "an origin", wantAnswer(t, r, 403))
	r = post(t, plain.URL+"/heal", "")
	r.Host = "rebound.example:9191"
	testkit.Golden(t, "another host", wantAnswer(t, r, 403))

	second := serveDead(t, addr.Port, false) // the port is in use now
	wantAnswer(t, post(t, second.URL+"/heal", ""), 200)
	testkit.Golden(t, "no secret", wantAnswer(t, post(t, strings.TrimSuffix(second.URL, second.secret)+"/heal", ""), 403))
}

func TestAgreedLeader(t *testing.T) {
	names := func(node, leader int) view { return view{node: node, Leadership: broker.Leadership{Leader: leader}} }
	missing := view{node: 3, err: api.ErrNotFound}
	for name, c := range map[string]struct {
		views  []view
		leader int
		err    error
	}{
		"all agree":                   {[]view{names(1, 2), names(2, 2), names(3, 2)}, 2, nil},
		"one does not know":           {[]view{names(1, 2), names(2, 2), names(3, 0)}, 2, nil},
		"the leader is not available": {[]view{names(1, 2), names(3, 2)}, 0, nil},
		"a former leader is back":     {[]view{names(1, 1), names(2, 2), names(3, 2)}, 0, nil},
		"only the leader believes it": {[]view{names(1, 1), names(2, 0)}, 0, nil},
		"the topic is new":            {[]view{names(1, 0), missing}, 0, nil},
		"no such topic":               {[]view{{node: 1, err: errors.New("starting")}, missing}, 0, api.ErrNotFound},
	} {
		if got := agreed(c.views); got.node != c.leader || !errors.Is(got.err, c.err) {
			t.Errorf("%s: node %d, %v", name, got.node, got.err)
		}
	}
}

// FuzzParams checks that accepted parameters select at most one thing.
func FuzzParams(f *testing.F) {
	testkit.AddCorpus(f)
	f.Add([]byte("topic=orders&partition=1&delay=1s"))
	f.Fuzz(func(t *testing.T, b []byte) {
		defer testkit.Bound(t, len(b))()
		params, _ := url.ParseQuery(string(b))
		r, err := Action{Params: ofNode("delay", "wait", "clients", "to")}.parseParams(params)
		if err == nil && params.Has("node") == (r.subject != broker.Subject{}) {
			t.Errorf("%q selects node %d and %+v", b, r.node, r.subject)
		}
	})
}
