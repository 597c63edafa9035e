//go:build long

package schemas

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestRequests sends each request to another node than the one before, which must know the result of that one.
func TestRequests(t *testing.T) {
	cluster := harness.Start(t, harness.Options{})
	r := &registry{t: t, web: newHTTPClient(t), urls: registryURLs(cluster), exact: true}
	r.runFiles(func(s step, got string) {
		t.Errorf("%s: %.300s\n want %.600s\n got  %.600s", s.place, s.request, s.answer, got)
	})
}

// TestOtherRegistry prints the answers of another registry that differ from Chronik's, and fails if the file gives no
// reason. That registry may add fields to its answers, and order the properties of a schema in its own way.
func TestOtherRegistry(t *testing.T) {
	other := os.Getenv("CHRONIK_TEST_REGISTRY")
	if other == "" {
		t.Skip("needs a registry: make compat WHAT=registry REGISTRY=URL")
	}
	r := &registry{t: t, web: newHTTPClient(t), urls: []string{strings.TrimSuffix(other, "/")}}
	if subjects := r.subjects(); len(subjects) > 0 {
		t.Fatalf("%s has %d subjects: the requests delete all subjects, so they need an empty registry", other,
			len(subjects))
	}
	wanted, others := 0, 0
	total := r.runFiles(func(s step, got string) {
		fmt.Printf("%s: %.200s\n  Chronik: %.200s\n  other:   %.200s\n", s.place, s.request, s.answer, got)
		if s.differs == "" {
			others++
			fmt.Println("  NO REASON")
		} else {
			wanted++
			fmt.Println("  reason: ", s.differs)
		}
	})
	fmt.Printf("%d requests: %d answers differ with a reason, %d without\n", total, wanted, others)
	if others > 0 {
		t.Fail()
	}
}

type registry struct {
	t     *testing.T
	web   *http.Client
	urls  []string
	sent  int
	exact bool
}

// runFiles runs each file on the empty registry, reports the answers that differ, and returns the number of requests.
func (r *registry) runFiles(report func(s step, got string)) (requests int) {
	files := testkit.Must(filepath.Glob("testdata/requests/*.txt"))
	for _, file := range files {
		known := names{"@large": strings.Repeat("x", 1_100_000)}
		for _, s := range parseScript(r.t, file, string(testkit.Must(os.ReadFile(file)))) {
			if s.definition {
				known[s.request] = known.expand(s.answer)
				continue
			}
			requests++
			status, body := r.send(known.expand(s.request))
			s.answer = known.expand(s.answer)
			if !r.fits(known, s, status, body) {
				report(s, fmt.Sprint(status, " ", body))
			}
		}
		r.empty()
	}
	if requests == 0 {
		r.t.Fatal("testdata/requests has no requests")
	}
	return requests
}

func (r *registry) fits(known names, s step, status int, body string) bool {
	wantStatus, wantBody, _ := strings.Cut(s.answer, " ")
	if wantStatus != "200" {
		wantBody = `{"error_code": ` + wantBody + `, "message": "*"}`
	}
	var got, want any
	if err := json.Unmarshal([]byte(wantBody), &want); err != nil {
		r.t.Fatalf("%s: the answer is no JSON: %v", s.place, err)
	}
	if json.Unmarshal([]byte(body), &got) != nil {
		got = body // the text of a Protobuf schema
	}
	return known.match(got, want, r.exact) && strconv.Itoa(status) == wantStatus
}

// send takes "METHOD PATH [BODY]". Like client.do, it repeats a request only if a busy machine has made it time out.
func (r *registry) send(request string) (status int, body string) {
	for range 5 {
		began := time.Now()
		status, body = r.sendOnce(request)
		if status < 500 || time.Since(began) < waitTimeout {
			break
		}
		r.t.Logf("%.100s is repeated after %v: %s", request, time.Since(began), body)
	}
	return status, body
}

func (r *registry) sendOnce(request string) (status int, body string) {
	method, rest, _ := strings.Cut(request, " ")
	path, content, _ := strings.Cut(rest, " ")
	r.sent++
	req, err := http.NewRequestWithContext(r.t.Context(), method, r.urls[r.sent%len(r.urls)]+path,
		strings.NewReader(content))
	testkit.NoErr(r.t, err)
	req.Header.Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	req.Close = !r.exact // Karapace resets the connection after a status 500
	resp, err := r.web.Do(req)
	testkit.NoErr(r.t, err)
	defer func() { _ = resp.Body.Close() }()
	b, err := io.ReadAll(resp.Body)
	testkit.NoErr(r.t, err)
	return resp.StatusCode, strings.TrimSuffix(string(b), "\n")
}

func (r *registry) subjects() (subjects []string) {
	status, body := r.send("GET /subjects?deleted=true")
	if err := json.Unmarshal([]byte(body), &subjects); err != nil {
		r.t.Fatalf("the list of subjects is %d %.200s", status, body)
	}
	return subjects
}

// empty deletes all subjects for good. An import can only be deleted after the schemas that use it.
func (r *registry) empty() {
	for subjects := r.subjects(); len(subjects) > 0; {
		for _, subject := range subjects {
			r.send("DELETE /subjects/" + url.PathEscape(subject))
			r.send("DELETE /subjects/" + url.PathEscape(subject) + "?permanent=true")
		}
		left := r.subjects()
		if len(left) == len(subjects) {
			r.t.Fatalf("the subjects %q cannot be deleted", left)
		}
		subjects = left
	}
}
