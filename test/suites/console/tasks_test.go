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

// blockedGroup makes the group payer, whose member stands before the second record of partition 0 of the topic bills.
func (m manager) blockedGroup() *kgo.Client {
	m.shell(`chronik topic create bills -p 2
		printf '{"id":1}\nnot JSON\n{"id":3}\n' | chronik produce bills --partition 0
		chronik group reset payer --topic bills --create --to earliest
		chronik group reset payer --topic bills --partition 0 --to 1`)
	member := m.c.Client(kgo.ConsumerGroup("payer"), kgo.ConsumeTopics("bills"), kgo.DisableAutoCommit(),
		kgo.ClientID("payer-1"), kgo.FetchMaxWait(100*time.Millisecond))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := member.PollFetches(ctx).Err(); err != nil {
		m.tb.Fatal(err)
	}
	return member
}

// recordChoice returns the expression for the radio button of a record in the dialog of a skip.
func recordChoice(offset int) string {
	return fmt.Sprintf("[...document.querySelectorAll('dialog input[type=radio]')]"+
		".find(e => e.parentElement.textContent.trim() === '%d')", offset)
}

// freeGroup goes from a topic to its group and on to the record, and skips it as soon as the member has stopped.
func (m manager) freeGroup() {
	member := m.blockedGroup()
	m.goTo("topics/bills/groups")
	m.waitFor("payer", "Lag in this topic")
	m.inAllLooks("topic-groups")
	m.click("payer")
	m.waitFor("offset 1", "Time lag")
	m.click("offset 1")
	m.waitFor("not JSON")
	m.says(groupAtRecord)
	m.enter("Copy and skip")
	m.await(recordChoice(1))
	m.run(recordChoice(1) + ".click()")
	m.says("dialog[open] fieldset p.quiet", "bills.skipped")
	m.enter("Create this topic")
	m.says("dialog[open] > fieldset:has(.pair) ~ p:not([class])")
	m.enter("Create")
	m.succeeds()
	m.enter("Close")
	m.says("dialog[open] .running p", "payer-1")
	m.says(dialogPreview + ":has(strong)")
	m.inAllLooks("skip")
	line := m.value("[...document.querySelectorAll('dialog')].at(-1).querySelector('.command code').textContent")
	testkit.Golden(m.tb, "dry run of the skip", m.shell(line+" --dry-run"))
	m.enter("Skip when they have stopped")
	m.says("dialog[open] footer:has(.primary:disabled) > [role=status]")
	expectOffset(m.c, "payer", "bills", 1, 2)
	member.Close()
	m.succeeds()
	m.says(dialogPreview, "bills.skipped")
	m.says("dialog[open] .task:has(> .gone) > p > strong")
	expectOffset(m.c, "payer", "bills", 2, 1)
	m.prints("chronik consume bills.skipped --from earliest --exit-at-end", "not JSON")

	m.goTo("groups/payer")
	m.says(noMembers)
	m.run(`document.querySelector('[aria-label="Reset partition 0 of bills"]').click()`)
	m.waitFor("--topic bills --partition 0 --to earliest")
	m.fill("Move", "by a number")
	m.waitFor("--partition 0 --shift-by -1")
	m.pictures("reset-one")
	m.agree("Reset")
	expectOffset(m.c, "payer", "bills", 1, 2)
	m.goTo("groups/payer?action=delete")
	m.waitFor("chronik group delete payer")
	m.says(dialogPreview)
	m.fill("Type the name to confirm", "payer")
	m.agree("Delete")
	m.await("location.hash === '#/groups'")
	if out := m.shell("chronik group list"); strings.Contains(out, "payer") {
		m.tb.Errorf("after the deletion: %s", out)
	}
}

// emptyTopic follows the advice for a compacted topic.
func (m manager) emptyTopic() {
	m.shell("chronik topic alter bills --config cleanup.policy=compact")
	m.goTo("topics/bills/settings?action=empty")
	m.says("dialog[open] .notice.warning")
	m.click("set cleanup.policy")
	m.asks()
	m.await(`document.querySelector('dialog option[value="compact,delete"]')`)
	m.fill("Value", "compact,delete")
	m.agree("Change")
	m.waitFor("compact,delete")
	m.inAllLooks("topic-settings")
	m.ask("Empty the topic", "topic empty bills")
	m.says(dialogPreview)
	m.pictures("empty-topic")
	m.await("document.querySelector('dialog button.primary').disabled")
	m.fill("Type the name to confirm", "bills")
	m.agree("Empty")
	testkit.Golden(m.tb, "the emptied topic", m.shell("chronik topic empty bills --dry-run"))
}

// registerSchemas makes a subject and a second version, and follows the links between the topic and its schemas.
func (m manager) registerSchemas() {
	bill := func(more string) string {
		return `{"type":"record","name":"Bill","fields":[{"name":"id","type":"long","doc":"It's unique."}` + more + `]}`
	}
	m.goTo("schemas?action=register")
	m.waitFor("TOPIC-value")
	m.write("Subject", "bills-value")
	m.write("Schema", bill(`,{"name":"total","type":"money"}`))
	m.await("document.querySelector('dialog .failure')?.textContent.includes('money')")
	m.write("Schema", bill(""))
	m.agree("Register")
	m.waitFor("It's unique.")
	m.says("main p:has(> a[href='#/topics/bills'])", "BACKWARD")
	m.choose("New version")
	m.says("dialog[open] .verdict.good")
	m.write("Schema", bill(`,{"name":"total","type":"int"}`))
	m.says("dialog[open] .verdict.bad")
	m.says("dialog[open] p:has(+ .diff)")
	m.await("document.querySelector('.verdict li').textContent.includes('total')")
	m.await("document.querySelector('dialog button.primary').disabled")
	m.pictures("register-refused")
	m.write("Schema", bill(`,{"name":"total","type":"int","default":0}`))
	m.says("dialog[open] .verdict.good")
	line := m.value("document.querySelector('dialog .command code').textContent")
	m.agree("Register")
	m.waitFor("2 versions", "total new")
	m.inAllLooks("subject-fields")
	testkit.Golden(m.tb, "the command registers again", m.shell(line))
	id := m.value("fetch('/v1/registry/subjects/bills-value/versions/1').then(r => r.json()).then(v => `${v.id}`)")
	m.goTo(fmt.Sprintf("schemas/%s?by=id&topic=bills", id))
	m.await("location.hash === '#/schemas/bills-value?version=1'")
	m.goTo("topics/bills/schemas")
	m.waitFor("bills-value, version 2", "total")
	m.says("main section > p.quiet", "bills-key")
	m.inAllLooks("topic-schemas")
	m.shell(`chronik topic delete bills bills.skipped
		chronik schema delete bills-value --registry https://` + m.c.Node(1).Registry)
}

// TestFull_Stuck waits until a group counts as stuck. Four clicks then lead from the list past its record.
func TestFull_Stuck(t *testing.T) {
	testkit.Full(t)
	b := start(t)
	m := manager{b.open("about:blank"), harness.Start(t, harness.Options{Nodes: 1})}
	member := m.blockedGroup()
	const describe = "chronik group describe payer"
	m.c.Eventually(3*time.Minute, "the group is stuck", func() error {
		if out := m.shell(describe); !strings.Contains(out, "or at a later one; the next record is at offset 1") {
			return fmt.Errorf("%s: %s", describe, out)
		}
		return nil
	})
	m.visit("http://" + m.c.Node(1).Admin + "/console/#/groups/payer")
	m.waitFor("Partition 0 of bills is stuck.", "Its time lag is 1 min")
	m.inAllLooks("stuck-group")
	member.Close()
	u := newUser(m.page, m.c)
	u.count("from the symptom to the cure", "groups", 4, func() {
		u.clickOn("document.querySelector('a.stuck')")
		u.press("Skip a record…")
		u.waitFor("not JSON")
		u.inAllLooks("stuck-record")
		u.clickOn(recordChoice(1))
		u.waitFor("moves from 1 to 2")
		u.press("Skip")
		u.waitFor("The record is skipped.")
	})
	if out := m.shell(describe); strings.Contains(out, "stuck") || !strings.Contains(out, "bills 0 2 3 1") {
		t.Errorf("after the skip: %s", out)
	}
	noProblems(t, b)
}
