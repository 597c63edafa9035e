//go:build long

package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
	"chronik/test/lib/harness"
)

// TestDeadLetters turns dead-letter records on with the commands of the page. It then sends one back, and dismisses
// another. The list of groups explains the redrive state, and marks a group whose dead-letter topic is missing.
func TestDeadLetters(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic("orders", 1)
	c.Must("group", "reset", "jobs", "--topic", "orders", "--create", "--share", "--to", "earliest")
	p := b.open("http://" + c.Node(1).Admin + "/#/groups/jobs")
	commands := []string{
		"topic create dlq.jobs --config errors.deadletterqueue.group.enable=true",
		"group alter jobs --config errors.deadletterqueue.topic.name=dlq.jobs " +
			"--config errors.deadletterqueue.copy.record.enable=true",
	}
	for _, line := range commands {
		p.waitFor("chronik " + line)
		c.Must(strings.Fields(line)...)
	}

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := c.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(50*time.Millisecond))
	for _, value := range []string{"first", markup, "third"} {
		testkit.NoErr(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte(value)}).FirstErr())
		cl.MarkAcks(kgo.AckReject, cl.PollFetches(ctx).Records()...)
		testkit.NoErr(t, cl.FlushAcks(ctx))
	}
	cl.Close()
	c.Eventually(time.Minute, "the dead-letter records are written", func() error {
		if out := c.Must("group", "dead-letters", "jobs"); !strings.Contains(out, "third") {
			return errors.New(out)
		}
		return nil
	})
	p.goTo("groups")
	p.goTo("groups/jobs")
	p.waitFor("orders-0, offset 2", "rejected", shown)
	p.checkPage("groups/jobs", "dead-letters")

	handle := func(id, button, command string) {
		t.Helper()
		p.run(fmt.Sprintf("[...document.querySelectorAll('td label')].find(l => l.textContent.trim() === %q).click()",
			id))
		p.click(button)
		p.waitFor(command, "Result")
		p.click(button)
		p.succeeds()
		p.click("Close")
	}
	handle("0:2", "Redrive", "chronik group redrive jobs 0:2")
	c.Eventually(time.Minute, "the dead-letter record leaves the page", func() error {
		if text := p.text(); strings.Contains(text, "third") {
			return errors.New(text)
		}
		return nil
	})
	handle("0:0", "Dismiss", "chronik group dismiss jobs 0:0")
	if out := c.Must("consume", "orders", "--from-beginning", "--exit-at-end"); strings.Count(out, "third") != 2 ||
		strings.Count(out, "first") != 1 {
		t.Errorf("the queue has:\n%s", out)
	}
	testkit.NoErr(t, deadLettersWait(c, 1))

	c.Must("group", "reset", "own.retried", "--topic", "orders", "--create", "--to", "earliest")
	c.Must("group", "reset", "typo", "--topic", "orders", "--create", "--share", "--to", "earliest")
	c.Must("group", "alter", "typo", "--config", "errors.deadletterqueue.topic.name=dlq.missing")
	p.goTo("groups")
	p.awaitRows("Consumer groups",
		`^typo dead-letter topic unusable Empty .* jobs.retried Empty .* Redrive state own.retried Empty .* Classic$`)
	p.checkPage("groups", "marks")
	p.click("dead-letter topic unusable")
	p.waitFor("chronik topic create dlq.missing")
	p.says("main .notice.warning", "dlq.missing")
	p.checkPage("groups/typo", "marks")
	p.goTo("groups/jobs.retried")
	p.says("main .notice.info:has(a[href='#/groups/jobs'])")
	p.checkPage("groups/jobs.retried", "marks")
	noProblems(t, b, "404.*group=typo")
}

// deadLettersWait returns an error unless the group jobs has so many pending dead-letter records.
func deadLettersWait(c *harness.Cluster, want int) error {
	c.TB.Helper()
	var got adminapi.DeadLetters
	c.MustJSON(&got, "group", "dead-letters", "jobs")
	if len(got.Records) != want || slices.ContainsFunc(got.Records, func(l adminapi.DeadLetter) bool {
		return l.Handled
	}) {
		return fmt.Errorf("the group has %+v, want %d pending dead-letter records", got.Records, want)
	}
	return nil
}

// TestSearchDeadLetters finds dead-letter records by a field of their Avro, and sends only these back.
func TestSearchDeadLetters(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Nodes: 1})
	c.CreateTopic("orders", 1)
	c.CreateTopic("dlq.jobs", 1, "errors.deadletterqueue.group.enable=true")
	c.Must("group", "reset", "jobs", "--topic", "orders", "--create", "--share", "--to", "earliest")
	c.Must("group", "alter", "jobs", "--config", "errors.deadletterqueue.topic.name=dlq.jobs",
		"--config", "errors.deadletterqueue.copy.record.enable=true")
	const schema = `{"type":"record","name":"Order","fields":[{"name":"total","type":"int"}]}`
	registry := "http://" + c.Node(1).Admin + "/v1/registry"
	testkit.Must(c.CLIInput(schema, "schema", "register", "orders-value", "-", "--format", "avro", "--registry", registry))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	cl := c.Client(kgo.ShareGroup("jobs"), kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(50*time.Millisecond))
	for total := range byte(12) {
		job := &kgo.Record{Topic: "orders", Key: fmt.Append(nil, "order-", total), Value: []byte{0, 0, 0, 0, 1, 2 * total}}
		testkit.NoErr(t, cl.ProduceSync(ctx, job).FirstErr())
		cl.MarkAcks(kgo.AckReject, cl.PollFetches(ctx).Records()...)
		testkit.NoErr(t, cl.FlushAcks(ctx))
	}
	cl.Close()
	c.Eventually(time.Minute, "the dead-letter records are written", func() error { return deadLettersWait(c, 12) })
	p := b.open("http://" + c.Node(1).Admin + "/#/groups/jobs")
	p.waitFor("order-0", "total", "Show all 12")
	p.checkPage("groups/jobs", "decoded")
	p.size(390, 800)
	p.checkPage("groups/jobs", "decoded-phone")
	p.size(1280, 900)
	p.goTo("groups/jobs?where=total>9")
	p.waitFor("order-11")
	p.ask("Redrive the matches", "chronik group redrive jobs 0:", "offset 10", "offset 11")
	p.agree("Redrive the matches")
	p.says(".letters > p.quiet")
	testkit.NoErr(t, deadLettersWait(c, 10))
	p.goTo("groups/jobs?where=total>7")
	p.waitFor("order-9")
	p.ask("Dismiss the matches", "chronik group dismiss jobs 0:", "offset 8", "offset 9")
	p.agree("Dismiss the matches")
	testkit.NoErr(t, deadLettersWait(c, 8))
	p.goTo("groups/jobs")
	p.ask("Dismiss all", "chronik group dismiss jobs --all", "offset 7")
	p.agree("Dismiss all")
	testkit.NoErr(t, deadLettersWait(c, 0))
	noProblems(t, b)
}
