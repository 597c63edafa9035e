package broker

import (
	"context"
	"slices"
	"sync"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/peers"
	"chronik/internal/security/acl"
	"chronik/internal/security/quota"
	"chronik/internal/server/admin"
	"chronik/internal/server/kafka"
	"chronik/internal/server/observe"
	"chronik/internal/server/traffic"
)

// addTraffic shows who sends and receives how much, now and in the last hour.
func addTraffic(
	n *node, self peers.Self, store *storage, access *clientAccess, groups *groupService, server *kafkaServer,
) *clientLister {
	history := &traffic.History{Self: self, Traffic: &n.process.traffic, DiskSize: store.disk.Size}
	history.AddMethods(n.methods)
	n.GoEarly(history.Run)

	clients := &clientLister{self: self, meter: server.meter, authorizer: access.authorizer}
	n.addRoutes(admin.TrafficRoutes(history.Since, clients.list)...)
	groups.clients.bind(clients)
	return clients
}

// clientLister asks all nodes for their Kafka clients.
type clientLister struct {
	self       peers.Self
	meter      *traffic.Meter
	authorizer *kafka.Authorizer
}

// list is an admin.ClientsFunc.
func (l *clientLister) list(ctx context.Context, c *acl.Client, r adminapi.ListClients) (adminapi.ClientList, error) {
	sees := func(typ acl.Resource, name string) bool {
		return c == nil || l.authorizer.Sees(c, acl.Describe, typ, name)
	}

	// A filter that names a hidden resource matches no client, so only the record of the refusal explains the list.
	for typ, name := range map[acl.Resource]string{acl.Topic: r.Topic, acl.Group: r.Group} {
		if c != nil && name != "" {
			l.authorizer.May(c, acl.Describe, typ, name)
		}
	}

	// All questions wait for the same silent nodes, so they run side by side.
	var invalid adminapi.ClientList
	var saturated []api.Saturation
	var asking sync.WaitGroup
	asking.Go(func() { saturated = observe.SaturatedNodes(ctx, l.self) })
	if r.Topic != "" && sees(acl.Topic, r.Topic) {
		asking.Go(func() { invalid = traffic.InvalidWriters(ctx, l.self, r) })
	}
	list, err := l.meter.List(ctx, l.self, r, sees)
	asking.Wait()

	if c == nil || l.authorizer.Sees(c, acl.DescribeConfigs, acl.Cluster, acl.ClusterName) {
		l.addQuotas(list.Clients)
	}
	list.Saturated = saturated
	list.InvalidWriters = invalid.InvalidWriters
	for _, m := range invalid.Missing {
		if !slices.ContainsFunc(list.Missing, func(known adminapi.MissingNode) bool { return known.Node == m.Node }) {
			list.Missing = append(list.Missing, m)
		}
	}
	return list, err
}

// throttledByGroup is consumerlag.Options.Throttled.
func (l *clientLister) throttledByGroup(ctx context.Context) map[string][]api.ThrottledConsumer {
	table := kafka.QuotaTable(l.self.Metadata.Image().Security().Quotas)
	all := map[string][]api.ThrottledConsumer{}
	for group, clients := range l.meter.ThrottledByGroup(ctx, l.self) {
		for _, c := range clients {
			quotas := table.Effective(quota.Client{User: c.User, ID: c.ClientID})
			quotas = slices.DeleteFunc(quotas, func(q api.Quota) bool { return q.IP != "" }) // these limit connections
			all[group] = append(all[group], api.ThrottledConsumer{
				ClientID: c.ClientID, Host: "/" + c.Address, // as Kafka names the host of a member
				Quotas: quotas,
			})
		}
	}
	return all
}

// addQuotas adds the quotas that apply to each client. The clients behind a pattern may have different ones.
func (l *clientLister) addQuotas(clients []adminapi.KafkaClient) {
	table := kafka.QuotaTable(l.self.Metadata.Image().Security().Quotas)
	for i := range clients {
		switch c := &clients[i]; {
		case c.Address == "local": // no quota applies to the socket in the data directory
			c.Quotas = []api.Quota{}
		case !c.Pattern:
			c.Quotas = table.Effective(quota.Client{User: c.User, ID: c.ClientID, IP: c.Address})
		}
	}
}
