package admin

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
)

// refused reports whether a request is stopped before its route gets it.
func refused(pattern, query, body string) bool {
	served := false
	serve := func(http.ResponseWriter, *http.Request) { served = true }
	h := refuseFalseDryRun(route{"POST " + pattern, anyUser, serve})
	h(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/?"+query, strings.NewReader(body)))
	return !served
}

func TestFalseDryRuns(t *testing.T) {
	const remove = "/v1/topics/{topic}/delete"
	for query, want := range map[string]bool{
		"dry-run=true": true, "a=1&dryRun=true": true, "dry_run": true, "dry_run=": true,
		"dry_run=true": false, "dry_run=false": false, "topic=dry-run": false, "": false,
	} {
		if got := refused(remove, query, ""); got != want {
			t.Errorf("%q: refused is %v", query, got)
		}
	}
	const body = `{"dry_run":true}`
	if !refused(remove, "", body) || refused(remove, "", "{}") || refused("/v1/topics/{topic}/records", "", body) {
		t.Error("only a body that asks for a dry run must be refused, and no record")
	}
}

// TestRoutesWithoutDryRun compares the list of these routes with the reference, which is made from the handlers.
func TestRoutesWithoutDryRun(t *testing.T) {
	var reference struct {
		Paths map[string]struct {
			Post *struct{ Parameters []struct{ Name string } }
		}
	}
	testkit.NoErr(t, yaml.Unmarshal(testkit.Must(os.ReadFile("../../../docs/reference/openapi.yaml")), &reference))
	harmless := regexp.MustCompile(`/(dry-run|check|verify|login|logout)$`)
	for path, methods := range reference.Paths {
		if methods.Post == nil || harmless.MatchString(path) {
			continue
		}
		has := false
		for _, p := range methods.Post.Parameters {
			has = has || p.Name == "dry_run"
		}
		if refused(strings.TrimSuffix(path, "{path}"), "dry_run=true", "") == has {
			t.Errorf("%s: the route has a dry run: %v, but withoutDryRun says the opposite", path, has)
		}
	}
	if len(reference.Paths) < 50 {
		t.Errorf("the reference has %d routes", len(reference.Paths))
	}
}
