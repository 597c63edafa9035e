package traffic

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
)

// Sees reports whether a user may know a topic or a group.
type Sees func(typ acl.Resource, name string) bool

// List asks all nodes for their clients.
func (m *Meter) List(
	ctx context.Context, self peers.Self, r adminapi.ListClients, sees Sees,
) (adminapi.ClientList, error) {
	list := adminapi.ClientList{Clients: []adminapi.KafkaClient{}}
	if r.Request != "" && !isKind(r.Request) {
		return list, api.Errorf(api.ErrInput, "request=%q: want a request of Kafka, such as OffsetCommit", r.Request)
	}
	select {
	case m.listings <- struct{}{}:
		defer func() { <-m.listings }()
	case <-ctx.Done():
		return list, ctx.Err()
	}
	var rows []adminapi.KafkaClient
	q := question{User: r.User, Address: r.Address, ClientID: r.ClientID, Topic: r.Topic}
	for _, reply := range methodClients.AskAll(ctx, self, q) {
		if reply.Err != nil {
			list.Missing = append(list.Missing, adminapi.MissingNode{Node: int32(reply.Node), Error: reply.Err.Error()})
			continue
		}
		rows = append(rows, reply.Answer...)
	}
	for _, c := range merge(rows) {
		hide(&c, sees) // first, so that a filter gives nothing away
		if narrow(&c, &r) {
			list.Clients = append(list.Clients, c)
		}
	}
	slices.SortFunc(list.Clients, func(a, b adminapi.KafkaClient) int {
		return cmp.Or(higherFirst(rank(&a, r.Sort), rank(&b, r.Sort)), compareNames(a.ClientName, b.ClientName))
	})
	list.Throttled = throttledOf(list.Clients) // before the limit, because a paused client is among the last
	list.Matching = len(list.Clients)
	list.Clients = list.Clients[:min(list.Matching, int(r.Limit))]
	return list, nil
}

// maxThrottled bounds ClientList.Throttled.
const maxThrottled = 10

func throttledOf(clients []adminapi.KafkaClient) (all []adminapi.ThrottledClient) {
	for i := range clients {
		if c := &clients[i]; c.IsThrottled() {
			all = append(all, adminapi.ThrottledClient{ClientName: c.ClientName, PauseSeconds: c.PauseSeconds})
		}
	}
	slices.SortStableFunc(all, func(a, b adminapi.ThrottledClient) int {
		return cmp.Compare(b.PauseSeconds, a.PauseSeconds)
	})
	return all[:min(len(all), maxThrottled)]
}

func isKind(text string) bool {
	for key := range int16(kmsg.MaxKey + 1) {
		if strings.EqualFold(kmsg.NameForKey(key), text) {
			return true
		}
	}
	return false
}

func hide(c *adminapi.KafkaClient, sees Sees) {
	hidden := func(t adminapi.ClientTopic) bool { return !sees(acl.Topic, t.Topic) }
	c.Writes, c.Reads = slices.DeleteFunc(c.Writes, hidden), slices.DeleteFunc(c.Reads, hidden)
	c.Groups = slices.DeleteFunc(c.Groups, func(group string) bool { return !sees(acl.Group, group) })
}

// narrow gives a client the sums of the topic and the requests that r asks for. It reports whether the client matches.
func narrow(c *adminapi.KafkaClient, r *adminapi.ListClients) bool {
	if r.Topic != "" {
		if len(c.Writes)+len(c.Reads) == 0 {
			return false
		}
		c.BytesIn, c.BytesOut = bytesOf(c.Writes), bytesOf(c.Reads)
	}
	if r.Request != "" {
		other := func(k adminapi.ClientRequests) bool { return !strings.EqualFold(k.Kind, r.Request) }
		if c.Kinds = slices.DeleteFunc(c.Kinds, other); len(c.Kinds) == 0 {
			return false
		}
	}
	for _, k := range c.Kinds {
		addCount(&c.Requests, k.Requests)
		addCount(&c.Errors, k.Errors)
	}
	return r.Group == "" || slices.Contains(c.Groups, clip(r.Group))
}

func bytesOf(topics []adminapi.ClientTopic) (sum adminapi.Count) {
	for _, t := range topics {
		addCount(&sum, t.Bytes)
	}
	return sum
}

// rank returns the count by which one of adminapi.ClientOrders sorts.
func rank(c *adminapi.KafkaClient, order string) adminapi.Count {
	switch order {
	case "in":
		return c.BytesIn
	case "out":
		return c.BytesOut
	case "errors":
		return c.Errors
	case "connections":
		return adminapi.Count{Total: int64(c.Connections)}
	case "new":
		return c.Opened
	case "name":
		return adminapi.Count{}
	}
	return c.Requests
}

func higherFirst(a, b adminapi.Count) int {
	return cmp.Or(cmp.Compare(b.PerSecond, a.PerSecond), cmp.Compare(b.Total, a.Total))
}

func compareNames(a, b name) int {
	return cmp.Or(cmp.Compare(a.ClientID, b.ClientID), cmp.Compare(a.User, b.User), cmp.Compare(a.Address, b.Address))
}
