package admin

import (
	"context"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"

	"chronik/internal/base/api"
	"chronik/internal/base/textfile"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
)

// Erasures starts and describes erasures, with the permissions of a client.
type Erasures interface {
	Erase(ctx context.Context, c *acl.Client, req api.EraseRequest) (api.Erasure, error)
	List(c *acl.Client, topic string) api.Erasures
	Receipt(ctx context.Context, c *acl.Client, id string) (api.Erasure, error)
}

// ErasureRoutes returns the routes of erasures.
func ErasureRoutes(e Erasures) []Route {
	with := using(e)
	return []Route{withRecordBody(handle(with, eraseRecords)), handle(with, listErasures), handle(with, getErasure)}
}

func eraseRecords(ctx context.Context, e Erasures, r adminapi.EraseRecords) (api.Erasure, error) {
	body, err := io.ReadAll(textfile.NewReader(r.Body, textfile.Auto))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return api.Erasure{}, invalidf("the keys have more than %d MiB as JSON", maxRecordBody>>20)
	}
	var keys adminapi.ErasedKeys
	if err == nil && len(body) > 0 {
		err = json.Unmarshal(body, &keys, json.RejectUnknownMembers(true))
	}
	if err != nil { // its text may have a key, and the audit log gets the answer
		return api.Erasure{}, invalidf(`the body must be JSON such as {"keys": ["c-7"]} or {"keys_base64": ["AAAABw=="]}`)
	}

	for _, key := range keys.Text {
		keys.Binary = append(keys.Binary, []byte(key))
	}
	return e.Erase(ctx, userOf(ctx), api.EraseRequest{
		Topics: r.Topics, Keys: keys.Binary, Partition: *r.Partition, Offset: *r.Offset, Reference: r.Reference,
		DryRun: r.DryRun, TopicIDs: r.TopicIDs,
	})
}

func listErasures(ctx context.Context, e Erasures, r adminapi.ListErasures) (api.Erasures, error) {
	return e.List(userOf(ctx), r.Topic), nil
}

func getErasure(ctx context.Context, e Erasures, r adminapi.GetErasure) (api.Erasure, error) {
	return e.Receipt(ctx, userOf(ctx), r.ID)
}
