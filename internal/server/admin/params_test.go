package admin

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func post(target, body string) *http.Request {
	return httptest.NewRequest(http.MethodPost, target, strings.NewReader(body))
}

func TestAllChangesRefuseUnknownParameters(t *testing.T) {
	s, wildcard := newServer(&fake{t}), regexp.MustCompile(`\{\w+\}`)
	for _, r := range s.allRoutes() {
		target, changes := strings.CutPrefix(r.pattern, "POST ")
		path, accepts, _ := strings.Cut(target, "?")
		if !changes || path == registryPath+"/" {
			continue
		}
		path = wildcard.ReplaceAllString(path, "1")
		requests := []*http.Request{post(path+"?validate_only=true", "")}
		if !strings.Contains(accepts, "{body}") {
			requests = append(requests, post(path, `{"partition":1}`))
		}
		for _, req := range requests {
			w := httptest.NewRecorder()
			s.http.Handler.ServeHTTP(w, req)
			if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "Nothing was changed") {
				t.Errorf("%s: %d %.60s", req.URL, w.Code, w.Body)
			}
		}
	}
}

func TestMistakesInParameters(t *testing.T) {
	const usual = "?partitions&cancel&id[]&dry_run"
	for _, tc := range []struct{ accepts, query, body, want string }{
		{usual, "partitions=&id=1&id=2&dry_run=true&dry_run=true&", "{ }\n", ""},
		{usual, "partition=1", "", "did you mean partitions?"},
		{usual, "dryRun=true", "", "did you mean dry_run?"},
		{usual, "validate_only=true", "", "did you mean dry_run?"},
		{usual, "dry_run=", "", "write dry_run=true"},
		{usual, "cancel", "", "cancel has no value"},
		{usual, "partitions=1&partitions=2", "", "several values"},
		{usual, "id=1;dry_run=true", "", "cannot be read"},
		{usual, "", "dry_run=true", "not into the body"},
		{usual, "", strings.Repeat(" ", 5000) + `{"dry_run":true}`, "not into the body"},
		{"", "dry_run=true", "", "has no dry run"},
		{"", "dry%5Frun=true", "", "has no dry run"},
		{"", "dry_run=false", "", ""},
		{"?{body}", "", `{"value":"dry_run"}`, ""},
	} {
		served, w := false, httptest.NewRecorder()
		serve := func(http.ResponseWriter, *http.Request) { served = true }
		refuseUnknown(route{"POST /" + tc.accepts, anyUser, serve})(w, post("/?"+tc.query, tc.body))
		if served != (tc.want == "") || !strings.Contains(w.Body.String(), tc.want) {
			t.Errorf("%q: served is %v, with %q; want %q", tc.query, served, w.Body, tc.want)
		}
	}
}
