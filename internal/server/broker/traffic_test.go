//go:build integration

package broker

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/config"
	"chronik/internal/base/testkit"
	"chronik/internal/base/vfs"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// awaitClient waits until node 1 lists exactly one client for a query, and ok accepts it.
func (c *trio) awaitClient(query string, ok func(adminapi.KafkaClient) bool) {
	c.t.Helper()
	eventually(c.t, query, func() error {
		var list adminapi.ClientList
		if err := c.Get(1, "/v1/clients?"+query, &list); err != nil {
			return err
		}
		if len(list.Clients) != 1 || !ok(list.Clients[0]) {
			return fmt.Errorf("%+v", list)
		}
		return nil
	})
}

func TestListOfClients(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		limit := map[string]*string{"max.message.bytes": new("2000")}
		testkit.Must(kadm.NewClient(c.client(1)).CreateTopic(t.Context(), 3, 3, limit, "t"))
		shop := c.client(1, kgo.ClientID("shop"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		for p := range int32(3) {
			testkit.NoErr(t, shop.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: p}).FirstErr())
		}
		shop.Close()
		c.awaitClient("topic=t", func(k adminapi.KafkaClient) bool {
			return k.Connections == 0 && k.Writes[0].Records.Total == 3 && strings.HasPrefix(k.Library, "kgo ")
		})

		blind := c.client(1, kgo.ClientID("blind"), kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
		blind.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: testkit.Noise(1, 5000)})
		c.awaitClient("client_id=blind&request=Produce", func(k adminapi.KafkaClient) bool {
			return k.Errors.Total > 0 && k.BytesIn.Total == 0
		})

		billing := c.client(1, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("t"), kgo.ClientID("billing"),
			kgo.DisableAutoCommit())
		testkit.NoErr(t, billing.PollFetches(t.Context()).Err())
		billing.Close()
		c.awaitClient("topic=t&group=billing", func(k adminapi.KafkaClient) bool { return k.BytesOut.Total > 0 })

		c.setQuotas()
		c.listClientsWithACLs()
		c.Stop(3)
		var list adminapi.ClientList
		c.must(1, "GET", "/v1/clients", &list)
		if !slices.ContainsFunc(list.Missing, func(n adminapi.MissingNode) bool { return n.Node == 3 }) {
			t.Errorf("missing: %+v", list.Missing)
		}
	})
}

func (c *trio) setQuotas() {
	for _, request := range []string{
		"POST /v1/quotas?produce=1MB", "POST /v1/quotas?user=a", "POST /v1/quotas?user=a&connections=1",
		"POST /v1/quotas?user=a&produce=much", "POST /v1/quotas?user=a&processor=Inf",
		"GET /v1/clients?sort=size", "GET /v1/clients?address=a", "GET /v1/clients?request=Commit",
	} {
		method, path, _ := strings.Cut(request, " ")
		if code, text := c.ask(1, method, path, new(any)); code != http.StatusBadRequest {
			c.t.Errorf("%s: %d %s", request, code, text)
		}
	}
	c.must(1, "POST", "/v1/quotas?user=a&consume=1MB&dry_run=true", new(any))
	c.must(1, "POST", "/v1/quotas?client_id=shop&produce=1MB", new(any))
	eventually(c.t, "one quota is set", func() error {
		var list adminapi.QuotaList
		err := c.Get(1, "/v1/quotas", &list)
		if len(list.Quotas) != 1 || list.Quotas[0].Limits["producer_byte_rate"] != 1e6 {
			return errors.Join(err, fmt.Errorf("%+v", list))
		}
		return nil
	})
}

// listClientsWithACLs checks that no filter tells a user about the topics and groups of others.
func (c *trio) listClientsWithACLs() {
	s := c.parts(1)
	submit(c.t, s, metadata.UserChange{Name: "admin", Superuser: new(true)})
	testkit.Must(s.controller.Submit(c.t.Context(), &metadata.SetACLMode{Mode: metadata.ACLOn, At: 1}))
	for _, user := range []string{"admin", "guest"} {
		for _, r := range []adminapi.ListClients{{Topic: "t", Limit: 9}, {Group: "billing", Limit: 9}} {
			list := testkit.Must(component[*clientLister](s.exports).list(c.t.Context(), &acl.Client{User: user}, r))
			if (list.Matching > 0) != (user == "admin") {
				c.t.Errorf("%s sees %+v", user, list)
			}
		}

		all := adminapi.ListClients{Limit: 99}
		list := testkit.Must(component[*clientLister](s.exports).list(c.t.Context(), &acl.Client{User: user}, all))
		hasQuotas := slices.ContainsFunc(list.Clients, func(k adminapi.KafkaClient) bool { return k.Quotas != nil })
		if hasQuotas != (user == "admin") {
			c.t.Errorf("%s sees quotas: %v", user, hasQuotas)
		}
	}
	eventually(c.t, "a quota needs a permission", func() error {
		if code, text := c.ask(1, "POST", "/v1/quotas?user=a&produce=1", new(any)); code != http.StatusForbidden {
			return fmt.Errorf("%d %s", code, text)
		}
		return nil
	})
}

// TestBytesBetweenRacks: the metrics have the bytes of entries, of consumers and of snapshots.
func TestBytesBetweenRacks(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		c.Configure(func(cfg *config.Config) { cfg.Node.Rack = "r" + cfg.Node.ID.String() })
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		c.produce(0, 1)
		const size = 500_000
		large := &kgo.Record{Topic: "t", Value: testkit.Noise(1, size)}
		testkit.NoErr(t, c.client(1).ProduceSync(t.Context(), large).FirstErr())
		await := func(labels string) {
			pattern := regexp.MustCompile(`chronik_rack_sent_bytes_total{from="r.",` + labels + `} (.*)`)
			eventually(t, labels, func() error {
				sum := 0.0
				for _, id := range c.Running() {
					for _, match := range pattern.FindAllStringSubmatch(c.trafficMetrics(id), -1) {
						sum += testkit.Must(strconv.ParseFloat(match[1], 64))
					}
				}
				if sum < size {
					time.Sleep(time.Second) // each look costs real time
					return fmt.Errorf("%v bytes", sum)
				}
				return nil
			})
		}
		await(`kind="replication",to="r."`)
		far := c.client(1, kgo.ConsumeTopics("t"), kgo.Rack("far"))
		testkit.NoErr(t, far.PollFetches(t.Context()).Err())
		await(`kind="consumer",to="other"`)
		for id := range c.brokers() {
			c.records(id, 2)
		}
		c.Stop(3)
		c.Node(3).Disk = vfs.NewCrashableMem()
		c.Start(3)
		await(`kind="snapshot",to="r3"`)
	})
}

// Without racks, the follower on node 2 would send the records.
func TestWipedNodeFetchesFromItsRack(t *testing.T) {
	inVirtualTime(t, 3, func(t *testing.T, c *trio) {
		for i, rack := range []string{"a", "b", "a"} {
			c.config(i + 1).Node.Rack = rack
		}
		c.Start(1, 2, 3)
		c.serving(1, 2, 3)
		cl := c.client(1)
		testkit.Must(kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, map[string]*string{"leader.racks": new("a")}, "t"))
		const records, size = 4, 500_000
		for range records {
			large := &kgo.Record{Topic: "t", Value: testkit.Noise(1, size)}
			testkit.NoErr(t, cl.ProduceSync(t.Context(), large).FirstErr())
		}
		c.Stop(3)
		c.awaitLeaders("t", [3]int{1, 0, 0})
		c.Node(3).Disk = vfs.NewCrashableMem()
		c.Start(3)
		c.serving(3)
		c.records(3, records)
		c.verdict(allWell) // the backfill is complete
		got := c.parts(3).receiver.Stats()
		for _, from := range got.From {
			if from.Source == "node 1" && from.Bytes >= records*size {
				return
			}
		}
		t.Errorf("the bytes came from %v", got.From)
	})
}

func (c *trio) trafficMetrics(id int) string {
	reg, w := prometheus.NewRegistry(), httptest.NewRecorder()
	reg.MustRegister(collector{c.broker(id)})
	promhttp.HandlerFor(reg, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	return w.Body.String()
}
