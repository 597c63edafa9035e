package admin

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"chronik/internal/client/operate"
	"chronik/internal/client/search"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/acl"
)

// registryPath is where the admin address answers the GET requests of the schema registry.
const registryPath = "/v1/registry"

// recordRoutes are the routes that find and decode records. The ACLs decide about their requests.
func (s *Server) recordRoutes() []route {
	return []route{
		{"GET /v1/topics/{topic}/records", anyUser, s.operate(s.records)},
		{"GET " + registryPath + "/", anyUser, s.readRegistry},
	}
}

func (s *Server) records(c *operate.Cluster, r *http.Request) (any, error) {
	query, err1 := searchOf(r, time.Now())
	decode, err2 := boolParam(r, "decode")
	export, table, err3 := exportOf(r.URL.Query())
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	query.Pace, query.Whole, query.Table = s.pace, export, table
	if decode || export || table != nil || query.Filter != nil {
		// The node asks with its own rights, because the right to read a record is enough to decode it.
		query.Decoder = search.NewDecoder(s.registryOf(&acl.Client{Local: true}), query.Topic)
	}
	found, err := c.Records.Search(r.Context(), query)
	if err != nil {
		return nil, err
	}
	if export {
		found.Export(r.Context(), query, table)
	}
	found.Warnings = append(found.Warnings, unusedParams(r, searchParams, "field", "header", "column")...)
	return found, nil
}

// searchParams are the parameters of a search that have one value.
var searchParams = []string{
	"partition", "from", "next", "live", "limit", "max_bytes", "decode", "key", "key_base64", "contains", "regex",
	"where", "order", "before", "export",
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

// writeWhereError answers with JSON, so that a program can mark the position.
func writeWhereError(w http.ResponseWriter, unclear *search.WhereError) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff") // the message repeats a user's text
	w.WriteHeader(http.StatusBadRequest)
	_ = json.NewEncoder(w).Encode(unclear) // an error means that the client is gone
}
