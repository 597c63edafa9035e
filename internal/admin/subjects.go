package admin

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
)

// Subjects is the answer of GET /v1/subjects.
type Subjects struct {
	Subjects []string `json:"subjects"`
}

// Subject is the answer of GET /v1/subjects/describe.
type Subject struct {
	Subject  string  `json:"subject"`
	Level    string  `json:"level"`
	Versions []int32 `json:"versions"`
	// RegistryListen is this node's setting registry.listen.
	RegistryListen string `json:"registry_listen"`
}

// subjectRoutes read the schema registry with the rights of the user. They also work without registry.listen.
func (s *Server) subjectRoutes() []route {
	with := func(answer func(*http.Request) (any, error)) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			got, err := answer(r)
			if refusal, ok := errors.AsType[*registryError](err); ok {
				http.Error(w, refusal.Message, refusal.status)
			} else if err != nil {
				writeError(w, err)
			} else {
				writeJSON(w, got)
			}
		}
	}
	return []route{
		{"GET /v1/subjects", anyUser, with(s.subjects)},
		{"GET /v1/subjects/describe", anyUser, with(s.subject)},
		{"GET /v1/subjects/version", anyUser, with(s.subjectVersion)},
	}
}

// registryError is an answer of the registry other than success.
type registryError struct {
	status  int
	Message string `json:"message"`
}

func (e *registryError) Error() string { return e.Message }

// readRegistry asks the registry for a path, and decodes its answer.
func (s *Server) readRegistry(r *http.Request, path, query string, into any) error {
	status, body := s.opt.Source.AskRegistry(r.Context(), userOf(r.Context()), path, query)
	if status == http.StatusOK {
		return json.Unmarshal(body, into)
	}
	refusal := &registryError{status: status}
	if json.Unmarshal(body, refusal) != nil {
		refusal.Message = fmt.Sprintf("the schema registry answers with the status %d", status)
	}
	return refusal
}

func (s *Server) subjects(r *http.Request) (any, error) {
	var out Subjects
	return &out, s.readRegistry(r, "/subjects", "", &out.Subjects)
}

// subjectOf returns the parameter subject as a part of a path.
func subjectOf(r *http.Request) (string, error) {
	subject := r.URL.Query().Get("subject")
	if subject == "" {
		return "", wrong("subject is needed")
	}
	return url.PathEscape(subject), nil
}

func (s *Server) subject(r *http.Request) (any, error) {
	escaped, err := subjectOf(r)
	if err != nil {
		return nil, err
	}
	out := Subject{Subject: r.URL.Query().Get("subject"), RegistryListen: s.opt.Source.RegistryListen()}
	if err := s.readRegistry(r, "/subjects/"+escaped+"/versions", "", &out.Versions); err != nil {
		return nil, err
	}
	var config struct {
		Level string `json:"compatibilityLevel"`
	}
	err = s.readRegistry(r, "/config/"+escaped, "defaultToGlobal=true", &config)
	out.Level = config.Level
	return out, err
}

// subjectVersion answers with a version in the form of the registry.
func (s *Server) subjectVersion(r *http.Request) (any, error) {
	escaped, err1 := subjectOf(r)
	version, err2 := intParam(r, "version", -1, 1, maxInt32) // the registry takes -1 for the latest
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	var out json.RawMessage
	return &out, s.readRegistry(r, "/subjects/"+escaped+"/versions/"+strconv.FormatInt(version, 10), "", &out)
}
