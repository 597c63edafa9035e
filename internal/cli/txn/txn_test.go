package txn

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
	"chronik/internal/client/adminapi"
	"chronik/internal/client/operate"
)

func TestAbortText(t *testing.T) {
	all := []string{"orders-0", "orders-1", "orders-2"}
	for name, did := range map[string]adminapi.Aborted{
		"nothing was open":     {ID: "billing"},
		"applied everywhere":   {ID: "billing", Aborted: true, Partitions: all},
		"a partition is left":  {ID: "billing", Aborted: true, Partitions: all, Left: all[2:]},
		"id with control code": {ID: "a\x1b[2J\nb"},
	} {
		testkit.Golden(t, name, abortText(&did))
	}
}

func TestDescribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		show := func(name string, txn adminapi.Transaction, parts ...operate.Participant) {
			txn.ProducerID, txn.Epoch, txn.TimeoutMS, txn.Coordinator = 4000, 2, 60_000, 3
			var out strings.Builder
			testkit.NoErr(t, describeTxn(&out, &ui.Listing{}, &txn, parts))
			testkit.Golden(t, name, out.String())
		}

		since := time.Now().Add(-42500 * time.Millisecond)
		show("open", adminapi.Transaction{ID: "billing", State: "open", Since: &since, Ends: "its timeout"},
			operate.Participant{Partition: "orders-0", FirstOffset: 0},
			operate.Participant{Partition: "orders-1", FirstOffset: -1},
			operate.Participant{Group: "shipping", FirstOffset: -1})
		show("without a transaction", adminapi.Transaction{ID: "billing", State: "empty"})
		show("id with control code", adminapi.Transaction{ID: "a\x1b[2J\nb", State: "empty"})
	})
}
