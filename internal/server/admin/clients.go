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
	q := api.Quota{User: r.User, ClientID: r.ClientID, IP: r.IP}
	err := operate.ReadLimits(&q, []operate.LimitInput{
		{Name: quota.ProducerBytes, Label: "produce", Text: r.Produce},
		{Name: quota.ConsumerBytes, Label: "consume", Text: r.Consume},
		{Name: quota.Requests, Label: "processor", Text: r.CPU},
		{Name: quota.Mutations, Label: "partitions", Text: r.Partitions},
		{Name: quota.Connections, Label: "connections", Text: r.Connections},
	})
	if err != nil {
		return none, err
	}

	warnings, err := c.SetQuota(ctx, &q, r.DryRun)
	if err != nil {
		return none, err
	}
	notes := operate.UnseenClientNotes(ctx, &q, c.clients)
	return adminapi.ChangedQuota{Quota: q, Warnings: slices.Concat(warnings, notes)}, nil
}

// clients lists the Kafka clients, if the user has the permission that their own route needs.
func (c kafka) clients(ctx context.Context, r adminapi.ListClients) (adminapi.ClientList, error) {
	user := userOf(ctx)
	if user != nil && !c.permissions.Sees(user, acl.Describe, acl.Cluster, acl.ClusterName) {
		return adminapi.ClientList{}, api.ErrForbidden
	}
	return c.gateway.Clients(ctx, user, r)
}
