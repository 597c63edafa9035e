//go:build long

package console

import (
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
)

// TestSaturatedNodes: the list of clients says which nodes are busy, with what, and who waits.
func TestSaturatedNodes(t *testing.T) {
	t.Parallel()
	b := start(t)
	backfill := adminapi.KafkaClient{
		Library:     "apache-kafka-java 4.1.0",
		Connections: 3, Opened: adminapi.Count{Total: 3}, Nodes: []int32{1, 3},
		BytesIn:  adminapi.Count{Total: 9e9, PerSecond: 78e6},
		Requests: adminapi.Count{Total: 36_000, PerSecond: 312},
		QueuedMs: adminapi.Count{Total: 72_440, PerSecond: 850},
	}
	backfill.ClientID = "backfill-7"
	backfill.User = api.AnonymousUser
	backfill.Address = "127.0.0.1"

	shop := backfill
	shop.ClientID = "shop"
	shop.User = "checkout"
	shop.QueuedMs = adminapi.Count{}
	shop.Throttled = adminapi.Count{Total: 40, PerSecond: 2}
	list := adminapi.ClientList{
		Clients: []adminapi.KafkaClient{backfill, shop}, Matching: 2,
		Saturated: []api.Saturation{
			{
				Node: 1, Resource: api.ResourceDisk, Seconds: 95, Limited: true, Background: []string{"compaction"},
				Applications: []api.ApplicationShare{
					{User: api.AnonymousUser, ClientID: "backfill-*", Share: 0.82},
					{User: "checkout", ClientID: "shop", Share: 0.11},
				},
			},
			{Node: 3, Resource: api.ResourceUnknown, Seconds: 9},
		},
	}

	p := b.open(serveAnswers(t, map[string]any{"clients": list}) + "#/clients")
	p.waitFor("backfill-7")
	p.checkPage("clients", "saturated")
	p.waitFor("throttled")
	p.says(".notice")
	p.says(".notice + .notice")
	p.click("backfill-7")
	p.says(dialogText, "850")
	p.checkPage("clients", "queued")
	noProblems(t, b)
}
