package traffic

import (
	"context"
	"maps"
	"slices"

	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/peers"
)

// ThrottledByGroup returns the clients that a quota slows on any node, by the groups that they have used on this one.
// It leaves out patterns, because their clients may have different groups and quotas.
func (m *Meter) ThrottledByGroup(ctx context.Context, self peers.Self) map[string][]adminapi.ClientName {
	throttled := map[name]bool{}
	for _, reply := range methodClients.AskAll(ctx, self, question{Throttled: true}) {
		for i := range reply.Answer {
			if c := &reply.Answer[i]; c.IsThrottled() && !c.Pattern { // a node of release 0.10 lists all clients
				throttled[c.ClientName] = true
			}
		}
	}

	groups := map[name][]string{}
	for _, c := range m.clients() {
		if throttled[c.name] {
			groups[c.name] = c.report(m, "").Groups
		}
	}

	byGroup := map[string][]adminapi.ClientName{}
	for _, client := range slices.SortedFunc(maps.Keys(groups), compareNames) {
		for _, group := range groups[client] {
			byGroup[group] = append(byGroup[group], client)
		}
	}
	return byGroup
}
