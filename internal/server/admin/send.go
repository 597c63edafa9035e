package admin

import (
	"errors"
	"io"
	"net/http"
	"strconv"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/textfile"
	"chronik/internal/client/operate"
	"chronik/internal/client/records"
	"chronik/internal/schema/schemaclient"
)

// maxRecordBody limits the JSON of a record that is sent.
const maxRecordBody = 4 << 20

// sendRoutes are the routes that send records, and that describe the JSON for them. The ACLs decide about their
// requests.
func (s *Server) sendRoutes() []route {
	return []route{
		{
			"POST /v1/topics/{topic}/records?encode&partition&uncommitted&dry_run&{body}",
			anyUser, withRecordBody(s.operate(s.send)),
		},
		{
			"POST /v1/topics/{topic}/records/again?partition&offset&to&uncommitted&dry_run",
			anyUser, s.operate(s.sendAgain),
		},
		{"GET /v1/topics/{topic}/schemas", anyUser, s.operate(s.topicSchemas)},
		{"GET /v1/subjects/{subject}/versions/{version}/fields", anyUser, s.operate(s.schemaFields)},
	}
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

// destinationOf reads the parameters of a request that writes a record.
func destinationOf(r *http.Request) (records.Destination, error) {
	partition, err1 := intParam(r, "partition", -1, 0, maxInt32)
	dry, err2 := boolParam(r, "dry_run")
	uncommitted, err3 := boolParam(r, "uncommitted")
	to := records.Destination{
		Topic: r.PathValue("topic"), Partition: int32(partition), DryRun: dry, Uncommitted: uncommitted,
	}
	return to, errors.Join(err1, err2, err3)
}

func (s *Server) schemaCheck(r *http.Request, topic string) *records.SchemaCheck {
	check := records.NewSchemaCheck(topic, s.registryOf(userOf(r.Context())), nil)
	check.InBody = true
	return check
}

func (s *Server) send(c *operate.Cluster, r *http.Request) (any, error) {
	to, err1 := destinationOf(r)
	encoding, err2 := records.EncodingOf(r.URL.Query().Get("encode"))
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	body, err := io.ReadAll(textfile.NewReader(r.Body, textfile.Auto))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return nil, wrong("the record has more than %d MiB as JSON: 'chronik produce' can send it", maxRecordBody>>20)
	}
	if err != nil {
		return nil, wrong("the body cannot be read: %v", err)
	}
	given, err := encoding.ParseRecord(body, nil) // the node does not know the user's time zone
	if err != nil {
		return nil, wrong(`want a record such as {"key":"a","value":"b"}: %v`, err)
	}
	if given.Transaction != records.OutcomeCommitted && !to.Uncommitted {
		return nil, api.Errorf(api.ErrConflict, "the record belongs to %s: uncommitted=true sends it anyway",
			given.Transaction.Describe())
	}
	check := s.schemaCheck(r, to.Topic)
	check.Encoding = encoding
	if err := check.Check(r.Context(), given); err != nil {
		return nil, err
	}
	sent, err := c.Records.Send(r.Context(), to, given.Record)
	if err != nil {
		return nil, err
	}
	sent.KeySchemaID, sent.ValueSchemaID = encoding.IDs(given.Record)
	sent.Warnings = append(given.Warnings, given.Misplaced(to.Topic, sent.Partition, false)...)
	return sent, nil
}

func (s *Server) sendAgain(c *operate.Cluster, r *http.Request) (any, error) {
	to, err1 := destinationOf(r)
	offset, err2 := intParam(r, "offset", -1, 0, maxInt64)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	if to.Partition < 0 || offset < 0 {
		return nil, wrong("partition and offset are needed")
	}
	to.CopyTo = r.URL.Query().Get("to")
	to.Schemas = s.schemaCheck(r, to.CopyTo)
	return c.Records.SendAgain(r.Context(), to, offset)
}

func (s *Server) topicSchemas(_ *operate.Cluster, r *http.Request) (any, error) {
	keyID, err1 := intParam(r, "key_schema_id", 0, 1, maxInt32)
	valueID, err2 := intParam(r, "value_schema_id", 0, 1, maxInt32)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	key := schemaclient.Choice{ID: int32(keyID), Message: r.URL.Query().Get("key_message")}
	value := schemaclient.Choice{ID: int32(valueID), Message: r.URL.Query().Get("value_message")}
	return records.SchemasOf(r.Context(), s.registryOf(userOf(r.Context())), r.PathValue("topic"), key, value), nil
}

func (s *Server) schemaFields(_ *operate.Cluster, r *http.Request) (any, error) {
	choice := schemaclient.Choice{Subject: r.PathValue("subject"), Message: r.URL.Query().Get("message")}
	if version := r.PathValue("version"); version != "latest" {
		n, err := strconv.ParseInt(version, 10, 32)
		if err != nil || n < 1 {
			return nil, wrong("version %q: want a number from 1, or latest", version)
		}
		choice.Version = int32(n)
	}
	return schemaclient.NewEncoder(s.registryOf(userOf(r.Context()))).Describe(r.Context(), choice)
}
