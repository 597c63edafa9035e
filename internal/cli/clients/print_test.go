//go:build integration

package clients

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

func TestQueuedClientsAndSaturatedNodes(t *testing.T) {
	list := &adminapi.ClientList{
		Clients: []adminapi.KafkaClient{{
			QueuedMs: adminapi.Count{Total: 72_440, PerSecond: 8502}, Requests: adminapi.Count{PerSecond: 10},
		}},
		Saturated: []api.Saturation{
			{Node: 1, Resource: api.ResourceCPU, Applications: []api.ApplicationShare{{ClientID: "\x1b[2J", Share: 1}}},
			{Node: 3, Resource: api.ResourceDisk, Seconds: 9, Background: []string{"\x1b[2J"}},
		},
	}
	for flags, wanted := range map[string][]string{
		"":          {"QUEUED/REQ", " 850ms\n", "\n\nnode 1 is saturated", `client "\x1b[2J"`, "\nnode 3 is saturated"},
		"-o wide":   {" 1m12.4s ", "the busy resource is the disk"},
		"--details": {"queued: 850ms a request, 1m12.4s in all", "the busy resource is the CPU"},
		"--json":    {`"queued_ms": {`, `"resource": "cpu"`},
	} {
		var out strings.Builder
		o := command{details: flags == "--details"}
		c := &cobra.Command{}
		c.SetOut(&out)
		o.l.Register(c)
		if !o.details {
			testkit.NoErr(t, c.ParseFlags(strings.Fields(flags)))
		}

		testkit.NoErr(t, o.print(c, list))
		for _, want := range wanted {
			if got := out.String(); !strings.Contains(got, want) || strings.Contains(got, "\x1b") {
				t.Errorf("with %q, want %q and no escape character in %q", flags, want, got)
			}
		}
	}
}

func TestNoMeanForOneKindOfRequest(t *testing.T) {
	o := command{request: adminapi.ListClients{Request: "Metadata"}}
	c := &adminapi.KafkaClient{QueuedMs: adminapi.Count{PerSecond: 900}, Requests: adminapi.Count{PerSecond: 1}}
	if got := o.queuedMean(c); got != "-" {
		t.Error(got)
	}
}

func TestThrottledLines(t *testing.T) {
	var out strings.Builder
	printThrottled(&out, []adminapi.ThrottledClient{
		{ClientName: adminapi.ClientName{User: api.AnonymousUser, Address: "::1", ClientID: "etl"}, PauseSeconds: 287},
		{ClientName: adminapi.ClientName{User: "anna", Address: "::1", ClientID: "\x1b"}},
	})
	want := `
client "etl" at ::1 is throttled by a quota, and has to pause for another 4m47s; see 'chronik quota list'
client "\x1b" of user "anna" at ::1 was throttled by a quota in the last seconds; see 'chronik quota list'
`
	if out.String() != want {
		t.Error(out.String())
	}
}

func TestQuotaAdvice(t *testing.T) {
	const limit = "  to limit it: chronik quota set --client-id shop --produce 1MB --consume 1MB --processor 1\n"
	const stop = "  to nearly stop it, if it floods the nodes with connections: " +
		"chronik quota set --client-id shop --processor 0.001\n"
	advice := func(id string, c adminapi.KafkaClient) string {
		var out strings.Builder
		c.ClientName = adminapi.ClientName{User: api.AnonymousUser, Address: "::1", ClientID: id}
		printQuotaAdvice(&out, &c)
		return out.String()
	}

	for name, tc := range map[string]struct {
		client adminapi.KafkaClient
		want   string
	}{
		"ordinary":        {adminapi.KafkaClient{}, limit},
		"new connections": {adminapi.KafkaClient{Opened: adminapi.Count{PerSecond: 1.2}}, limit + stop},
		"throttled":       {adminapi.KafkaClient{Throttled: adminapi.Count{PerSecond: 1}}, ""},
		"in a long pause": {adminapi.KafkaClient{PauseSeconds: 200}, ""},
	} {
		if got := advice("shop", tc.client); got != tc.want {
			t.Errorf("%s: %q", name, got)
		}
	}
	if got := advice("rdkafka", adminapi.KafkaClient{}); !strings.Contains(got, "its own client.id") {
		t.Errorf("with a library's id: %q", got)
	}
}
