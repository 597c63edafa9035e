//go:build integration

package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

func TestClients(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create sales --partitions 1")
	o.saysOf("topic describe sales", "^[a-z]")
	for _, id := range []string{"shop", "red\x1b[31m", "*"} {
		cl := testkit.Must(kgo.NewClient(kgo.SeedBrokers(o.kafka), kgo.ClientID(id)))
		testkit.NoErr(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: "sales"}).FirstErr())
		cl.Close()
	}
	o.shows("clients -o wide", "shop ANONYMOUS 127.", `red\x1b[31m`, "LAST ERROR")
	o.saysOf("clients --topic sales --limit 1", `--limit`)
	o.shows("clients --client-id shop --details", "sales writer", "chronik quota set --client-id shop --pro")
	o.shows("clients --client-id * --details", "chronik quota set --ip 127.")
	o.says("clients --user anna")
	o.shows("topic describe sales", "shop ANONYMOUS", "writer", `red\x1b[31m`)
	o.shows("topic describe sales --json", `"client_id": "shop"`)
	o.misused("clients --sort size")
	o.refuses("clients --request Commit")
}

func TestNewQuotaIsExplained(t *testing.T) {
	o := newOperator(t)
	backfill := o.client(kgo.ClientID("backfill"))
	testkit.NoErr(t, backfill.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr())

	o.says("quota set --client-id backfil --produce 2Mb --consume 1KiB")
	o.says("quota set --user backfill --produce 1MB")
	for _, who := range []string{"--client-id backfill", "--user ANONYMOUS", "--client-id *"} {
		o.says("quota set --consume 1MB " + who) // without a note
	}

	o.shows("quota set --client-id backfill --produce 5")
	testkit.NoErr(t, backfill.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr())
	o.saysOf("clients", `"backfill"`, testkit.MaskDurations)
}

func TestRefusedWritersAreShown(t *testing.T) {
	o := newOperator(t)
	o.shows("topic alter orders --config confluent.value.schema.validation=true")
	sent := o.client(kgo.ClientID("shop")).ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("text")})
	if sent.FirstErr() == nil {
		t.Fatal("the record is stored")
	}
	o.shows("topic describe orders", "IDLE REFUSED")
	for _, line := range []string{"topic describe orders", "clients --topic orders"} {
		o.saysOf(line, "^shop ANONYMOUS 127.0.0.1 1 refused", testkit.MaskDurations)
	}
}
