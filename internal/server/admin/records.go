package admin

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/base/textfile"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/records"
	"chronik/internal/client/search"
	"chronik/internal/schema"
	"chronik/internal/schema/schemaclient"
	"chronik/internal/security/acl"
)

func recordRoutes(with backend[kafka]) []Route {
	return []Route{
		handle(with, searchRecords),
		withRecordBody(handle(with, sendRecord)),
		handle(with, sendRecordAgain),
		handle(with, getTopicSchemas),
		handle(with, getSchemaFields),
	}
}

func searchRecords(ctx context.Context, c kafka, r adminapi.SearchRecords) (*adminapi.Records, error) {
	query, queryErr := searchOf(r, time.Now())
	table, tableErr := tableOf(r)
	if err := errors.Join(queryErr, tableErr); err != nil {
		return nil, err
	}
	export := r.Export != ""
	query.Pace = c.server.pace
	query.Whole = export
	query.Table = table
	if r.Decode || export || table != nil || query.Filter != nil {
		// The node asks as itself, because the permission to read a record is enough to decode it.
		query.Decoder = search.NewDecoder(c.registryOf(&acl.Client{Local: true}), query.Topic)
	}
	found, err := c.Records.Search(ctx, query)
	if err != nil {
		return nil, err
	}

	note := c.gateway.refusalNote(ctx)
	if note != "" && c.permissions.MissingPermission(userOf(ctx), kmsg.Fetch, acl.Topic, query.Topic) != "" {
		for i := range found.Errors {
			found.Errors[i].Error += note
		}
	}

	known := acceptedBy(adminapi.OperationOf(r))
	found.Warnings = append(found.Warnings, unusedParams(c.request, known.single, known.lists...)...)
	return found, nil
}

func sendRecord(ctx context.Context, c kafka, r adminapi.SendRecord) (*adminapi.Sent, error) {
	to := records.Destination{
		Topic: r.Topic, Partition: *r.Partition, DryRun: r.DryRun, Uncommitted: r.Uncommitted,
		FindKey: true, Pace: c.server.pace, WantTicket: true, Ticket: r.Ticket,
	}
	encoding, err := records.EncodingOf(r.Encode)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(textfile.NewReader(r.Body, textfile.Auto))
	if _, large := errors.AsType[*http.MaxBytesError](err); large {
		return nil, invalidf("the record has more than %d MiB as JSON: 'chronik produce' can send it", maxRecordBody>>20)
	}
	if err != nil {
		return nil, invalidf("the body cannot be read: %v", err)
	}
	given, err := encoding.ParseRecord(body, nil) // the node does not know the user's time zone
	if err != nil {
		return nil, invalidf(`want a record such as {"key":"a","value":"b"}: %v`, err)
	}
	if given.Transaction != adminapi.OutcomeCommitted && !to.Uncommitted {
		return nil, api.Errorf(api.ErrConflict, "the record belongs to %s: uncommitted=true sends it anyway",
			given.Transaction.Describe())
	}
	check := c.schemaCheck(ctx, to.Topic)
	check.Encoding = encoding
	if err := check.Check(ctx, given); err != nil {
		return nil, err
	}
	sent, err := c.Records.Send(ctx, to, given.Record)
	if err != nil {
		return nil, err
	}
	sent.KeySchemaID, sent.ValueSchemaID = encoding.IDs(given.Record)
	sent.Warnings = slices.Concat(sent.Warnings, given.Warnings, given.Misplaced(to.Topic, sent.Partition, false))
	return sent, nil
}

func sendRecordAgain(ctx context.Context, c kafka, r adminapi.SendRecordAgain) (*adminapi.Sent, error) {
	if r.Partition == nil || r.Offset == nil {
		return nil, invalidf("partition and offset are needed")
	}

	if seen := previewOf[*adminapi.Sent](ctx); seen != nil && r.Ticket == "" {
		r.Ticket = seen.Ticket
	}

	// The check comes first, because afterwards the copy is the newest record of its key.
	var warnings []string
	if r.To == "" || r.To == r.Topic {
		warnings = c.ResendWarnings(ctx, r.Topic, *r.Partition, *r.Offset)
	}
	sent, err := c.Records.SendAgain(ctx, records.Destination{
		Topic: r.Topic, Partition: *r.Partition, DryRun: r.DryRun, Uncommitted: r.Uncommitted,
		CopyTo: r.To, Schemas: c.schemaCheck(ctx, r.To),
		FindKey: true, Pace: c.server.pace, WantTicket: true, Ticket: r.Ticket, Overwrites: len(warnings) > 0,
	}, *r.Offset)
	if err != nil {
		return nil, err
	}
	sent.Warnings = append(sent.Warnings, warnings...)
	return sent, nil
}

func getTopicSchemas(ctx context.Context, c kafka, r adminapi.GetTopicSchemas) (*adminapi.TopicSchemas, error) {
	// The topic need not exist, because its schemas may be registered first.
	if err := c.CheckTopic(ctx, r.Topic); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return nil, err
	}
	key := schemaclient.Choice{ID: *r.KeySchemaID, Message: r.KeyMessage}
	value := schemaclient.Choice{ID: *r.ValueSchemaID, Message: r.ValueMessage}
	return records.SchemasOf(ctx, c.registryOf(userOf(ctx)), r.Topic, key, value), nil
}

func getSchemaFields(ctx context.Context, c kafka, r adminapi.GetSchemaFields) (*schema.Shape, error) {
	choice := schemaclient.Choice{Subject: r.Subject, Message: r.Message}
	if r.Version != "latest" {
		n, err := strconv.ParseInt(r.Version, 10, 32)
		if err != nil || n < 1 {
			return nil, invalidf("version %q: want a number from 1, or latest", r.Version)
		}
		choice.Version = int32(n)
	}
	return schemaclient.NewEncoder(c.registryOf(userOf(ctx))).Describe(ctx, choice)
}

// maxRecordBody limits the JSON of a record that is sent.
const maxRecordBody = 4 << 20

// withRecordBody limits the size of a request's body and the time for it. A slow client would keep its token otherwise.
func withRecordBody(inner Route) Route {
	return Route{inner.request, func(a *nodeAPI, w http.ResponseWriter, r *http.Request) {
		if r.Body != http.NoBody { // the end of a body lifts the deadline
			// a test's recorder has no deadline
			_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(operateTimeout))
		}
		r.Body = http.MaxBytesReader(w, r.Body, maxRecordBody)
		inner.serve(a, w, r)
	}}
}

func (c kafka) schemaCheck(ctx context.Context, topic string) *records.SchemaCheck {
	check := records.NewSchemaCheck(topic, c.registryOf(userOf(ctx)), nil)
	check.InBody = true
	return check
}

// writeWhereError answers with JSON, so that a program can mark the position.
func writeWhereError(w http.ResponseWriter, unclear *search.WhereError) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff") // the message repeats a user's text
	w.Header().Set(adminapi.CodeHeader, string(adminapi.InvalidRequest))
	w.WriteHeader(http.StatusBadRequest)
	_ = json.NewEncoder(w).Encode(unclear) // an error means that the client is gone
}
