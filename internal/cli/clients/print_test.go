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
	for _, flags := range []string{"", "-o wide", "--details", "--json"} {
		var out strings.Builder
		o := command{details: flags == "--details"}
		c := &cobra.Command{}
		c.SetOut(&out)
		o.l.Register(c)
		if !o.details {
			testkit.NoErr(t, c.ParseFlags(strings.Fields(flags)))
		}

		testkit.NoErr(t, o.print(c, list))
		if strings.Contains(out.String(), "\x1b") {
			t.Errorf("with %q, the output has an escape character: %q", flags, &out)
		}
		if flags != "--json" {
			testkit.Golden(t, "flags "+flags, out.String())
			continue
		}
		if got := out.String(); !strings.Contains(got, `"queued_ms": {`) || !strings.Contains(got, `"resource": "cpu"`) {
			t.Errorf("the JSON is %s", got)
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
	testkit.Golden(t, "output", out.String())
}

func TestQuotaAdvice(t *testing.T) {
	advice := func(id string, c adminapi.KafkaClient) string {
		var out strings.Builder
		c.ClientName = adminapi.ClientName{User: api.AnonymousUser, Address: "::1", ClientID: id}
		printQuotaAdvice(&out, &c)
		return out.String()
	}

	for name, tc := range map[string]struct {
		client   adminapi.KafkaClient
		commands int
	}{
		"ordinary":        {adminapi.KafkaClient{}, 1},
		"new connections": {adminapi.KafkaClient{Opened: adminapi.Count{PerSecond: 1.2}}, 2},
		"throttled":       {adminapi.KafkaClient{Throttled: adminapi.Count{PerSecond: 1}}, 0},
		"in a long pause": {adminapi.KafkaClient{PauseSeconds: 200}, 0},
	} {
		got := advice("shop", tc.client)
		if strings.Count(got, "chronik quota set") != tc.commands {
			t.Errorf("%s: %q", name, got)
		}
		testkit.Golden(t, name, got)
	}
	testkit.Golden(t, "the id of a library", advice("rdkafka", adminapi.KafkaClient{}))
}
