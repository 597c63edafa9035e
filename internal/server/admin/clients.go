package admin

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
	"chronik/internal/security/acl"
	"chronik/internal/security/quota"
)

// HistoryFunc asks all nodes for the values of the last hour, or for those after a Unix time.
type HistoryFunc func(ctx context.Context, since int64) api.History

// ClientsFunc asks all nodes for their Kafka clients. It names the topics and groups that c may see; nil sees all.
type ClientsFunc func(ctx context.Context, c *acl.Client, r adminapi.ListClients) (adminapi.ClientList, error)

// TrafficRoutes returns the routes that show the traffic of the cluster and of its clients.
func TrafficRoutes(history HistoryFunc, clients ClientsFunc) []Route {
	return []Route{handle(using(history), getHistory), handle(using(clients), listClients)}
}

func listClients(ctx context.Context, list ClientsFunc, r adminapi.ListClients) (none adminapi.ClientList, _ error) {
	if r.Sort != "" && !slices.Contains(adminapi.ClientOrders, r.Sort) {
		return none, invalidf("sort=%q: want one of %s", r.Sort, strings.Join(adminapi.ClientOrders, ", "))
	}
	if r.Address != "" && r.Address != "local" {
		addr, err := netip.ParseAddr(r.Address)
		if err != nil {
			return none, invalidf("address=%q: want an IP address without a port", r.Address)
		}
		r.Address = addr.Unmap().String()
	}
	return list(ctx, userOf(ctx), r)
}

func setQuota(ctx context.Context, c kafka, r adminapi.SetQuota) (none adminapi.ChangedQuota, _ error) {
	q := api.Quota{User: r.User, ClientID: r.ClientID, IP: r.IP, Limits: map[string]float64{}}
	if (q.User+q.ClientID == "") == (q.IP == "") {
		return none, invalidf("want user, client_id or both, or only ip")
	}
	for _, l := range []struct{ name, parameter, text string }{
		{quota.ProducerBytes, "produce", r.Produce},
		{quota.ConsumerBytes, "consume", r.Consume},
		{quota.Requests, "processor", r.CPU},
		{quota.Mutations, "partitions", r.Partitions},
		{quota.Connections, "connections", r.Connections},
	} {
		if l.text == "" {
			continue
		}
		n, err := operate.ParseLimit(l.name, l.text)
		if err != nil {
			return none, invalidf("%s=%q: %v", l.parameter, l.text, err)
		}
		if (l.name == quota.Connections) != (q.IP != "") {
			return none, invalidf("connections is for ip, and the other limits are for user and client_id")
		}
		q.Limits[l.name] = n
	}
	if len(q.Limits) == 0 {
		return none, invalidf("no limit is given: want produce, consume, processor, partitions or connections")
	}
	warnings, err := c.SetQuota(ctx, &q, r.DryRun)
	return adminapi.ChangedQuota{Quota: q, Warnings: warnings}, err
}
