package admin

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

func post(target, body string) *http.Request {
	return httptest.NewRequest(http.MethodPost, target, strings.NewReader(body))
}

func TestAllChangesRefuseUnknownParameters(t *testing.T) {
	s, wildcard := newServer(&fake{t}), regexp.MustCompile(`\{\w+\}`)
	for pattern, op := range patterns() {
		path, changes := strings.CutPrefix(pattern, "POST ")
		if !changes || path == registryPath+"/" {
			continue
		}
		path = wildcard.ReplaceAllString(path, "1")
		requests := []*http.Request{post(path+"?validate_only=true", "")}
		if !op.HasBody() {
			requests = append(requests, post(path, `{"partition":1}`))
		}
		for _, req := range requests {
			w := httptest.NewRecorder()
			s.http.Handler.ServeHTTP(w, req)
			if w.Code != http.StatusBadRequest {
				t.Errorf("%s: %d %.60s", req.URL, w.Code, w.Body)
			}
			first, _, _ := strings.Cut(w.Body.String(), ". ")
			testkit.Golden(t, "first sentence", first)
		}
	}
}

func TestInvalidParameters(t *testing.T) {
	var usual struct {
		adminapi.Op[bool] `route:"POST /a" needs:"acls"`

		Partitions string   `query:"partitions"`
		Cancel     bool     `query:"cancel"`
		IDs        []string `query:"id"`
		DryRun     bool     `query:"dry_run"`
	}
	for _, tc := range []struct {
		request     adminapi.AnyRequest
		query, body string
		problem     string // names the section of the golden file
	}{
		{usual, "partitions=&id=1&id=2&dry_run=true&dry_run=true&", "{ }\n", ""},
		{usual, "partition=1", "", "singular"},
		{usual, "dryRun=true", "", "camel case"},
		{usual, "validate_only=true", "", "name from Kafka"},
		{usual, "dry_run=", "", "empty value"},
		{usual, "cancel", "", "no value"},
		{usual, "partitions=1&partitions=2", "", "two values"},
		{usual, "id=1;dry_run=true", "", "semicolon"},
		{usual, "", "dry_run=true", "form"},
		{usual, "", strings.Repeat(" ", 5000) + `{"dry_run":true}`, "JSON after spaces"},
		{adminapi.RemoveNode{}, "dry_run=true", "", "unsupported dry run"},
		{adminapi.RemoveNode{}, "dry%5Frun=true", "", "escaped name"},
		{adminapi.RemoveNode{}, "dry_run=false", "", ""},
		{adminapi.SendRecord{}, "", `{"value":"dry_run"}`, ""},
	} {
		served, w := false, httptest.NewRecorder()
		serve := func(http.ResponseWriter, *http.Request) { served = true }
		refuseUnknown(adminapi.OperationOf(tc.request), serve)(w, post("/?"+tc.query, tc.body))
		if served != (tc.problem == "") {
			t.Errorf("%q: served is %v, with %q", tc.query, served, w.Body)
		}
		if !served {
			testkit.Golden(t, tc.problem, w.Body.String())
		}
	}
}

func TestMisspelledQuestionGetsNoAnswer(t *testing.T) {
	for _, tc := range []struct {
		request           adminapi.AnyRequest
		answered, refused string
	}{
		{adminapi.CheckReady{}, "replicas=caught-up verbose _=17", "replica=caught-up Replicas=caught-up caught-up"},
		{adminapi.CheckStop{}, "node=1&node=2 node=1&nonce=7", "node=1&nodes=2 node=1&node=2;node=3"},
		{adminapi.GetLogLevel{}, "node=2", "node_id=2 nod=2 node= node=1&node=2"},
	} {
		serve := refuseUnknown(adminapi.OperationOf(tc.request), func(http.ResponseWriter, *http.Request) {})
		for want, queries := range map[int]string{http.StatusOK: tc.answered, http.StatusBadRequest: tc.refused} {
			for query := range strings.FieldsSeq(queries) {
				w := httptest.NewRecorder()
				serve(w, httptest.NewRequest(http.MethodGet, "/?"+query, nil))
				if w.Code != want {
					t.Errorf("%T with %s: %d", tc.request, query, w.Code)
				}
			}
		}
	}
}

func TestMisspelledDestroyGetsNoAnswer(t *testing.T) {
	serve := refuseUnknown(adminapi.OperationOf(adminapi.CheckStop{}), func(http.ResponseWriter, *http.Request) {})
	for query, answered := range map[string]bool{
		"destroy=true": true, "allow_fragile=true&_=17&t=1": true,
		"destroi=true": false, "Destroy=true": false, "destroy": false, "destroy=false&destroy=true": false,
	} {
		w := httptest.NewRecorder()
		serve(w, httptest.NewRequest(http.MethodGet, "/?node=1&"+query, nil))
		if (w.Code == http.StatusOK) != answered {
			t.Errorf("%s: %d", query, w.Code)
		}
	}
}
