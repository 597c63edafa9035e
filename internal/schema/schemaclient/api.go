package schemaclient

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/schema"
)

// Latest is the number that means the newest version of a subject.
const Latest = -1

// Schema is a schema as the API shows it. Subject, Version and ID are zero where a request or an answer has none.
type Schema struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
	ID      int32  `json:"id,omitempty"`
	// GUID names the schema in the headers of records. Not all registries show it.
	GUID string `json:"guid,omitempty"`
	// Type is empty for Avro. Format returns the format in all cases.
	Type       schema.Format   `json:"schemaType,omitempty"`
	References []Reference     `json:"references,omitempty"`
	Metadata   json.RawMessage `json:"metadata,omitempty"`
	RuleSet    json.RawMessage `json:"ruleSet,omitempty"`
	Text       string          `json:"schema"`
}

// Format returns the format of the schema.
func (s *Schema) Format() schema.Format { return cmp.Or(s.Type, schema.Avro) }

// Place returns the subject and the version of the schema.
func (s *Schema) Place() SubjectVersion { return SubjectVersion{s.Subject, s.Version} }

// SubjectVersion names a version of a subject.
type SubjectVersion struct {
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// String returns the version as messages name it.
func (p SubjectVersion) String() string {
	return fmt.Sprintf("%s version %d", Printable(p.Subject), p.Version)
}

// Reference is a version that a schema imports by a name.
type Reference struct {
	Name string `json:"name"`
	SubjectVersion
}

// ContextOf returns the prefix :.CONTEXT: of a subject. It is empty for the default context.
func ContextOf(subject string) string { return schema.Qualify(schema.ContextOf(subject), "") }

// Target returns the version that a reference of a schema in this subject means. A name without a context belongs to
// the context of the subject.
func (r Reference) Target(subject string) SubjectVersion {
	return SubjectVersion{schema.Qualify(schema.ContextOf(subject), r.Subject), r.Version}
}

// segment returns a subject as a part of a path. Servers would take the names . and .. for directories.
func segment(subject string) string {
	if subject == "." || subject == ".." {
		return strings.Repeat("%2E", len(subject))
	}
	return url.PathEscape(subject)
}

func subjectPath(subject string) string { return "/subjects/" + segment(subject) }

func (p SubjectVersion) path() string {
	if p.Version == Latest {
		return subjectPath(p.Subject) + "/versions/latest"
	}
	return fmt.Sprintf("%s/versions/%d", subjectPath(p.Subject), p.Version)
}

// flag returns a query that turns an option on, or no query.
func flag(name string, on bool) string {
	if on {
		return "?" + name + "=true"
	}
	return ""
}

func get[T any](ctx context.Context, c *Client, path string) (answer T, err error) {
	err = c.do(ctx, http.MethodGet, path, nil, &answer)
	return answer, err
}

// Subjects returns the sorted subjects of all contexts. With deleted, it includes the soft-deleted ones.
func (c *Client) Subjects(ctx context.Context, deleted bool) ([]string, error) {
	all, err := get[[]string](ctx, c, "/subjects"+flag("deleted", deleted))
	if err != nil {
		return nil, err
	}
	// Some registries list only the default context above, and some have no contexts.
	contexts, err := get[[]string](ctx, c, "/contexts")
	if err != nil && !noRoute(err) && StatusOf(err) != http.StatusForbidden {
		return nil, err
	}
	for _, name := range contexts {
		if name == schema.DefaultContext {
			continue
		}
		query := url.Values{"subjectPrefix": {":" + name + ":"}, "deleted": {strconv.FormatBool(deleted)}}
		more, err := get[[]string](ctx, c, "/subjects?"+query.Encode())
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// Versions returns the sorted versions of a subject. There are none if the subject does not exist.
func (c *Client) Versions(ctx context.Context, subject string, deleted bool) ([]int32, error) {
	versions, err := get[[]int32](ctx, c, subjectPath(subject)+"/versions"+flag("deleted", deleted))
	if HasCode(err, CodeNoSubject) {
		return nil, nil
	}
	slices.Sort(versions)
	return versions, err
}

// ByVersion returns a version of a subject. A number also finds a soft-deleted version, and Latest does not.
func (c *Client) ByVersion(ctx context.Context, p SubjectVersion) (*Schema, error) {
	s, err := c.getSchema(ctx, p.path()+flag("deleted", p.Version != Latest))
	if err == nil {
		s.Subject = p.Subject // a URL with a context makes the server use another name
	}
	return s, err
}

// ByID returns the schema with an id. subject may be empty. It selects the context, and one of two schemas with the id.
func (c *Client) ByID(ctx context.Context, id int32, subject string) (*Schema, error) {
	path := fmt.Sprintf("/schemas/ids/%d", id)
	if subject != "" {
		s, err := c.getSchema(ctx, path+"?subject="+url.QueryEscape(subject))
		// Some registries take the subject for a filter, although records may come from another topic.
		if !HasCode(err, CodeNoSubject, CodeNoSchema) || ContextOf(subject) != "" {
			return s, err
		}
	}
	return c.getSchema(ctx, path)
}

// ByGUID returns the schema with a guid. Its references name their contexts.
func (c *Client) ByGUID(ctx context.Context, guid string) (*Schema, error) {
	return c.getSchema(ctx, "/schemas/guids/"+guid)
}

func (c *Client) getSchema(ctx context.Context, path string) (*Schema, error) {
	s, err := get[Schema](ctx, c, path)
	if err != nil {
		return nil, err
	}
	if s.Text == "" && s.ID == 0 {
		return nil, fmt.Errorf("%s does not answer like a schema registry: the response has no schema", c)
	}
	return &s, nil
}

// Places returns the versions that have the schema with this id.
func (c *Client) Places(ctx context.Context, id int32) ([]SubjectVersion, error) {
	versions, err := get[[]SubjectVersion](ctx, c, fmt.Sprintf("/schemas/ids/%d/versions", id))
	if StatusOf(err) == http.StatusNotFound { // all of them are soft-deleted, or the registry is old
		return nil, nil
	}
	return versions, err
}

// inheritEncryption is in each registration, because an Encoder reads the rules of a version before it uses its id.
// Other registries ignore it.
const inheritEncryption = schema.InheritEncryption + "=true"

// Register adds a schema to its subject unless it is there, and returns its id. ID and Version need the mode IMPORT.
func (c *Client) Register(ctx context.Context, s Schema, normalize bool) (int32, error) {
	query := "?" + inheritEncryption
	if normalize {
		query += "&normalize=true"
	}
	answer, err := post[Schema](ctx, c, subjectPath(s.Subject)+"/versions"+query, s)
	return answer.ID, err
}

// Find returns the version that has a schema, or 0 if its subject lacks it.
func (c *Client) Find(ctx context.Context, s Schema) (int32, error) {
	found, err := post[Schema](ctx, c, subjectPath(s.Subject), s)
	if HasCode(err, CodeNoSubject, CodeNoSchema) {
		return 0, nil
	}
	return found.Version, err
}

// VersionOf returns the version that a schema has in its subject. id is the result of Register.
func (c *Client) VersionOf(ctx context.Context, s Schema, id int32, normalize bool) (int32, error) {
	found, err := post[Schema](ctx, c, subjectPath(s.Subject)+flag("normalize", normalize), s)
	if found.ID == id || (err != nil && !HasCode(err, CodeNoSchema)) {
		return found.Version, err
	}
	// The lookup fails if the registry has added a data contract to the schema.
	versions, err := c.Versions(ctx, s.Subject, false)
	if err != nil {
		return 0, err
	}
	for _, number := range slices.Backward(versions) {
		v, err := c.ByVersion(ctx, SubjectVersion{s.Subject, number})
		if err != nil || v.ID == id {
			return number, err
		}
	}
	return 0, fmt.Errorf("no version of %s has this id", Printable(s.Subject))
}

// post sends a schema without the fields that old registries refuse.
func post[T any](ctx context.Context, c *Client, path string, s Schema) (answer T, err error) {
	s.Subject = ""
	if s.Type == schema.Avro {
		s.Type = ""
	}
	err = c.do(ctx, http.MethodPost, path, s, &answer)
	return answer, err
}

// Check returns the reasons why the subject would refuse a schema. There are none if it is compatible. Chronik's
// registry runs the registration without its last step, so an error is that of Register. Other registries only compare.
func (c *Client) Check(ctx context.Context, s Schema, normalize bool) ([]string, error) {
	type verdict struct {
		Compatible *bool    `json:"is_compatible"`
		Messages   []string `json:"messages"`
	}
	path := "/compatibility" + subjectPath(s.Subject) + "/versions"
	query := "?verbose=true&normalize=" + strconv.FormatBool(normalize)
	v, err := post[verdict](ctx, c, dryRunPath+subjectPath(s.Subject)+"/versions"+query+"&"+inheritEncryption, s)
	if e, ok := errors.AsType[*Error](err); ok && e.Code == codeInvalidSchema {
		return []string{e.Message}, nil
	}
	if noRoute(err) || StatusOf(err) == http.StatusForbidden { // a proxy may forbid a path that it does not know
		v, err = post[verdict](ctx, c, path+query, s)
	}
	if noRoute(err) { // older registries compare with one version only
		v, err = post[verdict](ctx, c, path+"/latest"+query, s)
	}
	switch {
	case HasCode(err, CodeNoSubject, CodeNoVersion): // the server has not parsed the first schema of a subject
		_, err := Load(ctx, c, &s)
		return nil, err
	case err != nil:
		return nil, err
	case v.Compatible == nil:
		return nil, fmt.Errorf("%s does not answer like a schema registry: is_compatible is missing", c)
	case *v.Compatible:
		return nil, nil
	case len(v.Messages) == 0:
		return []string{"the registry names no reason"}, nil
	}
	return v.Messages, nil
}

// Delete deletes a version, or with version 0 the whole subject. With permanent, it takes both steps of a deletion.
func (c *Client) Delete(ctx context.Context, p SubjectVersion, permanent bool) error {
	path := p.path()
	if p.Version == 0 {
		path = subjectPath(p.Subject)
	}
	err := c.do(ctx, http.MethodDelete, path, nil, nil)
	if !permanent || (err != nil && !HasCode(err, CodeSubjectDeleted, CodeVersionDeleted)) {
		return err
	}
	return c.do(ctx, http.MethodDelete, path+flag("permanent", true), nil, nil)
}

// Settings are the fields of /config or of /mode, by name.
type Settings map[string]any

// Setting is the compatibility level or the mode.
type Setting struct {
	path  string
	field string // in answers
}

// The settings that the registry has as a whole, and that a subject can have of its own.
var (
	Level = Setting{"/config", "compatibilityLevel"}
	Mode  = Setting{"/mode", "mode"}
)

func (s Setting) pathOf(subject string) string {
	if subject == "" {
		return s.path
	}
	return s.path + "/" + segment(subject)
}

// settings returns the own settings of a subject, nil if it has none. Without a subject they are the global ones.
func (c *Client) settings(ctx context.Context, s Setting, subject string) (Settings, error) {
	all, err := get[Settings](ctx, c, s.pathOf(subject))
	if subject != "" && StatusOf(err) == http.StatusNotFound {
		return nil, nil
	}
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	return all, err
}

// Own returns the value that a subject has of its own, or "". Without a subject it returns the global value.
func (c *Client) Own(ctx context.Context, s Setting, subject string) (string, error) {
	all, err := c.settings(ctx, s, subject)
	value, _ := all[s.field].(string)
	return Printable(value), err
}

// InForce returns the value that counts for a subject: its own, that of its context, or the global one.
func (c *Client) InForce(ctx context.Context, s Setting, subject string) (string, error) {
	all, err := get[Settings](ctx, c, s.pathOf(subject)+flag("defaultToGlobal", subject != ""))
	if value, ok := all[s.field].(string); ok || (err != nil && StatusOf(err) != http.StatusNotFound) {
		return Printable(value), err
	}
	return c.Own(ctx, s, "")
}

// Set sets the value for a subject, or without a subject the global one.
func (c *Client) Set(ctx context.Context, s Setting, subject, value string) error {
	return c.putSettings(ctx, s, subject, Settings{s.field: value})
}

func (c *Client) putSettings(ctx context.Context, s Setting, subject string, all Settings) error {
	body := maps.Clone(all)
	if level, ok := body[Level.field]; ok { // requests have another name for it than answers
		delete(body, Level.field)
		body["compatibility"] = level
	}
	// Without force, the mode IMPORT needs an empty registry, and removes soft-deleted versions.
	return c.do(ctx, http.MethodPut, s.pathOf(subject)+flag("force", s == Mode), body, nil)
}

// Unset removes the own value of a subject, if it has one. Without a subject it restores the default.
func (c *Client) Unset(ctx context.Context, s Setting, subject string) error {
	err := c.do(ctx, http.MethodDelete, s.pathOf(subject), nil, nil)
	if StatusOf(err) == http.StatusNotFound && !noRoute(err) {
		return nil
	}
	return err
}

// The writers of the topic _schemas.
const (
	WriterProducers = "producers"
	WriterChronik   = "chronik"
)

// State is the state of Chronik's registry.
type State struct {
	// Writer is "none" while the topic does not exist.
	Writer   string `json:"writer"`
	Subjects int    `json:"subjects"`
	Versions int    `json:"versions"`
	// Findings are sentences about records that need attention.
	Findings []string `json:"findings"`
	// HighestID confirms that of SetWriter.
	HighestID int32 `json:"highest_id,omitempty"`
}

// ErrNotChronik means that a request needs Chronik's registry, and went to another server.
var ErrNotChronik = errors.New("this is not the schema registry of Chronik")

// State returns the state of Chronik's registry.
func (c *Client) State(ctx context.Context) (*State, error) {
	return c.state(ctx, http.MethodGet, "/chronik/state", nil)
}

// SetWriter takes the topic over, or gives it back to the producers. A highestID other than 0 accepts the loss of
// schemas, and all new ids are above it.
func (c *Client) SetWriter(ctx context.Context, writer string, highestID int32) (*State, error) {
	body := map[string]any{"writer": writer}
	if highestID != 0 {
		body["highest_id"] = highestID
	}
	s, err := c.state(ctx, http.MethodPut, "/chronik/writer", body)
	if err == nil && s.HighestID != highestID {
		return nil, errors.New("the registry has ignored the highest id: finish the upgrade of all nodes")
	}
	return s, err
}

func (c *Client) state(ctx context.Context, method, path string, body any) (*State, error) {
	s := &State{}
	err := c.do(ctx, method, path, body, s)
	if noRoute(err) || (err == nil && s.Writer == "") {
		return nil, fmt.Errorf("%s: %w", c, ErrNotChronik)
	}
	if err != nil {
		return nil, err
	}
	s.Findings = append([]string{}, s.Findings...) // an empty list is not null in JSON
	return s, nil
}
