package traffic

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/peers"
	"chronik/internal/server/usage"
	"chronik/internal/server/validation"
)

// methodSenders asks a node for the senders of invalid records to a topic.
var methodSenders = peers.Method[string, []adminapi.InvalidWriter]{Name: "validation.senders", Timeout: 2 * time.Second}

// ServeInvalidWriters lets other nodes ask for the senders of invalid records that a Validator has seen.
func ServeInvalidWriters(m peers.Methods, v *validation.Validator) {
	methodSenders.Handle(m, func(_ context.Context, topic string) ([]adminapi.InvalidWriter, error) {
		rows := []adminapi.InvalidWriter{}
		for _, s := range v.SendersTo(topic) {
			rows = append(rows, adminapi.InvalidWriter{
				ClientName: adminapi.ClientName{User: s.User, Address: s.Address, ClientID: s.ClientID},
				Action:     s.Action, Records: s.Records, Cause: s.Cause, IdleSeconds: int64(s.Idle / time.Second),
			})
		}
		return rows, nil
	})
}

// InvalidWriters asks all nodes for the senders of invalid records to the topic of a request. It sets the fields
// InvalidWriters and Missing. The caller has checked that the user may describe the topic.
func InvalidWriters(ctx context.Context, self peers.Self, r adminapi.ListClients) (list adminapi.ClientList) {
	var rows []adminapi.InvalidWriter
	for _, reply := range methodSenders.AskAll(ctx, self, r.Topic) {
		if reply.Err != nil {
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
