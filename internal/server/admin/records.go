package admin

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/acl"
	"chronik/internal/server/operate"
)

// maxRecordBody limits the JSON of a record that is sent.
const maxRecordBody = 4 << 20

// registryPath is where the admin address answers the GET requests of the schema registry.
const registryPath = "/v1/registry"

// recordRoutes are the routes that find, decode and send records. The ACLs decide about their requests.
func (s *Server) recordRoutes() []route {
	return []route{
		{"GET /v1/topics/{topic}/records", anyUser, s.operate(s.records)},
		{"POST /v1/topics/{topic}/records", anyUser, withRecordBody(s.operate(s.send))},
		{"POST /v1/topics/{topic}/records/again", anyUser, s.operate(sendAgain)},
		{"GET " + registryPath + "/", anyUser, s.readRegistry},
	}
}

func (s *Server) records(c *operate.Cluster, r *http.Request) (any, error) {
	search, err1 := searchOf(r, time.Now())
	decode, err2 := boolParam(r, "decode")
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	search.Pace = s.pace
	if decode || search.Filter != nil {
		// The node asks with its own rights, because the right to read a record is enough to decode it.
		search.Decoder = operate.NewDecoder(s.registryOf(&acl.Client{Local: true}), search.Topic)
	}
	found, err := c.Records(r.Context(), search)
	if err != nil {
		return nil, err
	}
	found.Warnings = append(found.Warnings, unusedParams(r, searchParams, "field", "header")...)
	return found, nil
}

// searchParams are the parameters of a search that have one value.
var searchParams = []string{
	"partition", "from", "next", "live", "limit", "max_bytes", "decode", "key", "key_base64", "contains", "regex",
}

// registryOf returns the schema registry as a user sees it.
func (s *Server) registryOf(user *acl.Client) *schemaclient.Client {
	return schemaclient.Within(func(ctx context.Context, path, query string) (int, []byte) {
		return s.opt.Source.AskRegistry(ctx, user, path, query)
	})
}

// readRegistry answers like the registry's own address, so that 'chronik consume --registry' works on each node.
func (s *Server) readRegistry(w http.ResponseWriter, r *http.Request) {
	path := strings.TrimPrefix(r.URL.EscapedPath(), registryPath)
	status, body := s.opt.Source.AskRegistry(r.Context(), userOf(r.Context()), path, r.URL.RawQuery)
	w.Header().Set("Content-Type", "application/vnd.schemaregistry.v1+json")
	w.Header().Set("X-Content-Type-Options", "nosniff") // the text of a schema comes from a user
	w.WriteHeader(status)
	_, _ = w.Write(body) // an error means that the client is gone
}

// withRecordBody limits the size of a request's body and the time for it. A slow client would keep its token otherwise.
func withRecordBody(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// a test's recorder has no deadline
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(operateTimeout))
		r.Body = http.MaxBytesReader(w, r.Body, maxRecordBody)
		h(w, r)
	}
}

// sendingOf reads the parameters of a request that writes a record. It refuses one that would have no effect, because a
// record cannot be taken back. further has the names that only this route knows.
func sendingOf(r *http.Request, further ...string) (operate.Sending, error) {
	partition, err1 := intParam(r, "partition", -1, 0, maxInt32)
	dry, err2 := boolParam(r, "dry_run")
	uncommitted, err3 := boolParam(r, "uncommitted")
	to := operate.Sending{
		Topic: r.PathValue("topic"), Partition: int32(partition), DryRun: dry, Uncommitted: uncommitted,
	}
	known := append([]string{"partition", "dry_run", "uncommitted"}, further...)
	if unused := unusedParams(r, known); len(unused) > 0 {
		return to, wrong("%s The parameters are %s.", unused[0], strings.Join(known, ", "))
	}
	return to, errors.Join(err1, err2, err3)
}

func (s *Server) send(c *operate.Cluster, r *http.Request) (any, error) {
	to, err := sendingOf(r)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(r.Body)
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return nil, wrong("the record has more than %d MiB as JSON: 'chronik produce' can send it", maxRecordBody>>20)
	}
	if err != nil {
		return nil, wrong("the body cannot be read: %v", err)
	}
	given, err := operate.ParseRecord(body, nil) // the node does not know the user's time zone
	if err != nil {
		return nil, wrong(`want a record such as {"key":"a","value":"b"}: %v`, err)
	}
	if given.Transaction != operate.OutcomeCommitted && !to.Uncommitted {
		return nil, api.Errorf(api.ErrConflict, "the record belongs to %s: uncommitted=true sends it anyway",
			given.Transaction.Describe())
	}
	check := operate.NewSchemaCheck(to.Topic, s.registryOf(userOf(r.Context())), nil)
	if err := check.Check(r.Context(), given); err != nil {
		return nil, wrong("%v", err)
	}
	sent, err := c.Send(r.Context(), to, given.Record)
	if err != nil {
		return nil, err
	}
	sent.Warnings = append(given.Warnings, given.Misplaced(to.Topic, sent.Partition, false)...)
	return sent, nil
}

func sendAgain(c *operate.Cluster, r *http.Request) (any, error) {
	to, err1 := sendingOf(r, "offset")
	offset, err2 := intParam(r, "offset", -1, 0, maxInt64)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if to.Partition < 0 || offset < 0 {
		return nil, wrong("partition and offset are needed")
	}
	return c.SendAgain(r.Context(), to, offset)
}
