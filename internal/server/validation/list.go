package validation

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
	"chronik/internal/server/usage"
)

// methodSenders asks a node for the senders of invalid records to a topic.
var methodSenders = peers.Method[string, []adminapi.InvalidWriter]{Name: "validation.senders", Timeout: 2 * time.Second}

// AddMethods adds the methods that the Validator answers.
func (v *Validator) AddMethods(m peers.Methods) { methodSenders.Handle(m, v.sendersTo) }

func (v *Validator) sendersTo(_ context.Context, topic string) ([]adminapi.InvalidWriter, error) {
	rows := []adminapi.InvalidWriter{}
	for _, s := range v.report.recent() {
		if s.topic != topic {
			continue
		}
		name := adminapi.ClientName{
			User: cmp.Or(s.user, acl.UserName(acl.Anonymous)), Address: s.address(), ClientID: s.clientID,
		}
		rows = append(rows, adminapi.InvalidWriter{
			ClientName: name, Action: s.action(), Records: int64(s.records), Cause: s.cause,
			IdleSeconds: int64(time.Since(s.at) / time.Second),
		})
	}
	return rows, nil
}

// InvalidWriters asks all nodes for the senders of invalid records to the topic of a request. It sets the fields
// InvalidWriters and Missing. The caller has checked that the user may describe the topic.
func InvalidWriters(ctx context.Context, self peers.Self, r adminapi.ListClients) (list adminapi.ClientList) {
	var rows []adminapi.InvalidWriter
	for _, reply := range methodSenders.AskAll(ctx, self, r.Topic) {
		// An older node names its senders only in 'chronik health'.
		if reply.Err != nil && !errors.Is(reply.Err, peers.ErrOldRelease) {
			list.Missing = append(list.Missing, adminapi.MissingNode{Node: int32(reply.Node), Error: reply.Err.Error()})
		}
		rows = append(rows, reply.Answer...)
	}
	rows = slices.DeleteFunc(rows, func(w adminapi.InvalidWriter) bool {
		return cmp.Or(r.User, w.User) != w.User || cmp.Or(r.Address, w.Address) != w.Address ||
			!strings.Contains(w.ClientID, r.ClientID)
	})

	// A client that writes to several leaders has one row for each of its last causes.
	slices.SortStableFunc(rows, func(a, b adminapi.InvalidWriter) int {
		return cmp.Compare(a.IdleSeconds, b.IdleSeconds)
	})
	index := map[[5]string]int{}
	for _, w := range rows {
		key := [5]string{w.User, w.Address, usage.Pattern(w.ClientID), w.Action, w.Cause}
		if i, known := index[key]; known {
			list.InvalidWriters[i].Records += w.Records
			continue
		}
		index[key] = len(list.InvalidWriters)
		list.InvalidWriters = append(list.InvalidWriters, w)
	}
	return list
}
