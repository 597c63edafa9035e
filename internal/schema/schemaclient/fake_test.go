package schemaclient

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"chronik/internal/base/testkit"
)

// serve returns the URL of a server with this handler.
func serve(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func clientOf(t *testing.T, urls ...string) *Client {
	t.Helper()
	c := New(testkit.Must(ParseURLs(strings.Join(urls, ","))))
	t.Cleanup(c.Close)
	return c
}

// fake is a registry with the rules that matter for an import.
type fake struct {
	mu        sync.Mutex
	versions  map[SubjectVersion]*version
	settings  map[string]Settings
	highest   map[string]int32 // by context
	importing map[string]bool  // the contexts with the mode IMPORT
	readOnly  bool

	writes int
	// failAt is the number of a write that is carried out and answered with HTTP 500.
	failAt int
	// refused and dropped are subjects whose schemas get an error, or a success without being stored.
	refused, dropped string
	// unknownSetting is refused. With dryRuns, the registry has the requests below dryRunPath.
	unknownSetting string
	dryRuns        bool
}

func newFake(t *testing.T, versions ...version) (*fake, *Client) {
	t.Helper()
	f := &fake{
		versions: map[SubjectVersion]*version{}, highest: map[string]int32{}, importing: map[string]bool{},
		settings: map[string]Settings{"": {"compatibilityLevel": "BACKWARD"}},
	}
	for _, v := range versions {
		f.add(v)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/chronik/dry-run/", f.dryRun)
	for pattern, answer := range map[string]func(*http.Request) any{
		"GET /subjects": f.subjects, "GET /contexts": f.contexts, "GET /subjects/{s}/versions": f.numbers,
		"GET /subjects/{s}/versions/{v}": f.version, "GET /schemas/ids/{id}": f.maxID,
		"POST /subjects/{s}/versions": f.register, "DELETE /subjects/{s}": f.remove,
		"DELETE /subjects/{s}/versions/{v}": f.remove, "/config": f.config, "/config/{s}": f.config,
		"/mode": f.mode, "/mode/{s}": f.mode,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			f.mu.Lock()
			defer f.mu.Unlock()
			value := answer(r)
			if r.Method != http.MethodGet {
				f.writes++
				if f.writes == f.failAt {
					value = refusal(50002)
				}
			}
			if e, ok := value.(*Error); ok {
				w.WriteHeader(e.Code / 100)
			}
			_ = json.NewEncoder(w).Encode(value)
		})
	}
	return f, clientOf(t, serve(t, mux.ServeHTTP))
}

// dryRun has the refusals that do not depend on earlier requests.
func (f *fake) dryRun(w http.ResponseWriter, r *http.Request) {
	var body Settings
	_ = json.NewDecoder(r.Body).Decode(&body)
	var answer any = Settings{"mode": ModeReadWrite}
	switch {
	case !f.dryRuns:
		http.NotFound(w, r)
		return
	case r.Method == http.MethodDelete:
		answer = refusal(CodeNoSubject)
	case strings.HasSuffix(r.URL.Path, "/subjects/"+f.refused+"/versions"):
		answer = refusal(42201)
	case body[f.unknownSetting] != nil:
		answer = refusal(42203)
	}
	if e, ok := answer.(*Error); ok {
		w.WriteHeader(e.Code / 100)
	}
	_ = json.NewEncoder(w).Encode(answer)
}

func refusal(code int) *Error { return &Error{Code: code, Message: "refused"} }

func (f *fake) add(v version) {
	f.versions[v.Place()] = &v
	f.highest[ContextOf(v.Subject)] = max(f.highest[ContextOf(v.Subject)], v.ID)
}

func versionOf(r *http.Request) SubjectVersion {
	n, _ := strconv.Atoi(r.PathValue("v"))
	return SubjectVersion{r.PathValue("s"), int32(n)}
}

func (v *version) visible(r *http.Request) bool {
	return v != nil && (!v.deleted || r.FormValue("deleted") == "true")
}

func (f *fake) subjects(r *http.Request) any {
	names := []string{}
	for p, v := range f.versions {
		if v.visible(r) && ContextOf(p.Subject) == r.FormValue("subjectPrefix") {
			names = append(names, p.Subject)
		}
	}
	return names
}

func (f *fake) contexts(*http.Request) any {
	names := []string{"."}
	for prefix := range f.highest {
		if prefix != "" {
			names = append(names, strings.Trim(prefix, ":"))
		}
	}
	return names
}

func (f *fake) numbers(r *http.Request) any {
	var numbers []int32
	for p, v := range f.versions {
		if v.visible(r) && p.Subject == r.PathValue("s") {
			numbers = append(numbers, p.Version)
		}
	}
	if numbers == nil {
		return refusal(CodeNoSubject)
	}
	return numbers
}

func (f *fake) version(r *http.Request) any {
	if v := f.versions[versionOf(r)]; v.visible(r) {
		return v.Schema
	}
	return refusal(CodeNoVersion)
}

func (f *fake) maxID(r *http.Request) any {
	return map[string]int32{"maxId": f.highest[ContextOf(r.FormValue("subject"))]}
}

func (f *fake) register(r *http.Request) any {
	s := &Schema{}
	_ = json.NewDecoder(r.Body).Decode(s)
	s.Subject = r.PathValue("s")
	unknown := func(ref Reference) bool { return f.versions[ref.Target(s.Subject)] == nil }
	switch {
	case !f.importing[ContextOf(s.Subject)]:
		return refusal(42205)
	case s.Subject == f.refused || slices.ContainsFunc(s.References, unknown):
		return refusal(42201)
	case s.Subject != f.dropped:
		f.add(version{Schema: s})
	}
	return Schema{ID: s.ID}
}

func (f *fake) remove(r *http.Request) any {
	p := versionOf(r)
	p.Version = max(p.Version, 1) // only the placeholder is deleted as a subject
	for _, v := range f.versions {
		if !v.deleted && slices.Contains(slices.Collect(maps.Values(targets(v.Schema))), p) {
			return refusal(42206)
		}
	}
	switch v, permanent := f.versions[p], r.FormValue("permanent") == "true"; {
	case v == nil:
		return refusal(CodeNoVersion)
	case v.deleted && permanent:
		delete(f.versions, p)
	case v.deleted:
		return refusal(CodeVersionDeleted)
	case permanent:
		return refusal(40407)
	default:
		v.deleted = true
	}
	return p.Version
}

func (f *fake) config(r *http.Request) any {
	subject := r.PathValue("s")
	if r.Method == http.MethodPut {
		var s Settings
		_ = json.NewDecoder(r.Body).Decode(&s)
		if s[f.unknownSetting] != nil {
			return refusal(42203)
		}
		if level := s["compatibility"]; level != nil {
			s["compatibilityLevel"] = level
		}
		delete(s, "compatibility")
		if f.settings[subject] == nil {
			f.settings[subject] = Settings{}
		}
		maps.Copy(f.settings[subject], s)
	}
	if f.settings[subject] == nil {
		return refusal(40408)
	}
	return f.settings[subject]
}

func (f *fake) mode(r *http.Request) any {
	prefix := r.PathValue("s")
	if r.Method == http.MethodPut {
		var body struct{ Mode string }
		_ = json.NewDecoder(r.Body).Decode(&body)
		if body.Mode == ModeImport && len(f.versions) > 0 && r.FormValue("force") != "true" {
			return refusal(42205)
		}
		f.importing[prefix] = true
		if body.Mode != ModeImport {
			delete(f.importing, prefix)
		}
	}
	switch {
	case prefix != ContextOf(prefix):
		return refusal(40409)
	case f.readOnly:
		return Settings{"mode": ModeReadOnly}
	case f.importing[prefix]:
		return Settings{"mode": ModeImport}
	}
	return Settings{"mode": ModeReadWrite}
}
