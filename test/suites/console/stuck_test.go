//go:build long

package console

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// TestSkipInABatch: the consumer has committed 1, and fails at 3.
func TestSkipInABatch(t *testing.T) {
	t.Parallel()
	b := start(t)
	m := manager{b.open("about:blank"), harness.Start(t, harness.Options{Nodes: 1})}
	m.shell(`chronik topic create bills -p 1
		chronik topic create bills.skipped -p 1
		printf 'a\nb\nc\npoison\ne\n' | chronik produce bills
		chronik group reset payer --topic bills --create --to 1`)
	const isRefused = "[...document.querySelectorAll('dialog footer .primary')].at(-1).disabled"

	m.visit("http://" + m.c.Node(1).Admin + "/console/#/groups/payer")
	m.enter("offset 1")
	m.enter("Skip")
	m.await(recordChoice(3))
	m.await(isRefused + " && !document.querySelector('dialog input[type=radio]:checked')")

	m.run(recordChoice(3) + ".click()")
	m.waitFor("will not get the 2 records before offset 3 either", "To save them")
	m.await(isRefused)
	m.inAllLooks("skip-batch")
	m.tick("First copy what the group will not get")
	m.waitFor("copies of 3 records")
	m.tick(" Pass over 2 records")
	m.waitFor("--offset 3 --pass-over 2 --copy-to bills.skipped")
	m.await("!" + isRefused)
	m.enter("Copy and skip")
	m.waitFor("The record is skipped.")

	m.prints("chronik consume bills.skipped --from earliest --exit-at-end", "b c poison")
	m.prints("chronik group describe payer", "bills 0 4 5 1")
	noProblems(t, b)
}

// TestFull_StuckCauses waits until groups are stuck for other causes than a record.
func TestFull_StuckCauses(t *testing.T) {
	testkit.Full(t)
	b := start(t)
	m := manager{b.open("about:blank"), harness.Start(t, harness.Options{Nodes: 1})}
	m.shell(`chronik topic create bills -p 1
		chronik topic create other -p 1
		for i in 1 2 3 4; do seq 20000 | chronik produce bills --compression none; done
		chronik group reset blocked --topic bills --create --to latest
		chronik group reset rebalancing --topic bills --create --to earliest
		chronik quota set --client-id slow --consume 1kB`)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	for id, topic := range map[string]string{"writer": "bills", "innocent": "other"} {
		cl := m.c.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
		testkit.NoErr(t, cl.BeginTransaction())
		testkit.NoErr(t, cl.ProduceSync(ctx, &kgo.Record{Topic: topic}).FirstErr())
	}
	member := func(group, id string, opts ...kgo.Opt) *kgo.Client {
		return m.c.Client(append(opts, kgo.ConsumerGroup(group), kgo.ClientID(id), kgo.ConsumeTopics("bills"),
			kgo.DisableAutoCommit(), kgo.RebalanceTimeout(10*time.Minute))...)
	}
	sleeper := member("rebalancing", "sleeper", kgo.BlockRebalanceOnPoll())
	defer sleeper.AllowRebalance()
	testkit.NoErr(t, sleeper.PollFetches(ctx).Err())
	member("rebalancing", "newcomer")
	slow := member("throttled", "slow")
	go func() {
		for ctx.Err() == nil {
			slow.PollFetches(ctx)
		}
	}()

	for group, text := range map[string]string{
		"blocked": `wait for the open transaction "writer"`, "rebalancing": "; a rebalance waits for members",
		"throttled": "; a quota throttles its consumer",
	} {
		m.c.Eventually(3*time.Minute, group+" is stuck", func() error {
			if out := m.shell("chronik group describe " + group); !strings.Contains(out, text) {
				return fmt.Errorf("the description is %s", out)
			}
			return nil
		})
	}
	m.prints("chronik group describe throttled", `throttles client "slow" at`, "consumer_byte_rate=1000")
	m.visit("http://" + m.c.Node(1).Admin + "/console/#/groups")
	m.waitFor(": rebalance", ": quota", ": open transaction")

	const offersNoSkip = "!document.querySelector('main').innerText.includes('Skip a record')"
	m.goTo("groups/rebalancing")
	m.waitFor("A rebalance waits for members.", "sleeper at 127.", "must join")
	m.await(offersNoSkip)
	m.inAllLooks("stuck-rebalance")
	m.goTo("groups/throttled")
	m.waitFor("A quota throttles its consumer.", "consumer_byte_rate=1000 of client id slow")
	m.await(offersNoSkip)
	m.goTo("groups/blocked")
	m.waitFor("wait for the open transaction writer")
	m.await(offersNoSkip)
	m.click("open transaction writer")
	m.waitFor("First offset in bills-0", "writer blocks the consumer", "80,000", "innocent")
	noProblems(t, b)
}
