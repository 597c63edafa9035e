//go:build long

package console

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"chronik/internal/base/testkit"
)

// TestSendWritesOnce sends records with double clicks and with lost answers, and deletes a key.
func TestSendWritesOnce(t *testing.T) {
	t.Parallel()
	d := newDeveloper(t)
	d.c.CreateTopic("customers", 6, "cleanup.policy=compact")
	d.doubleClickSend()
	d.loseAnswerOfSend()
	d.loseAnswerOfSendAgain()
	d.sendTombstone()
	noProblems(t, d.browser)
}

const (
	primaryButton = topDialog + ".querySelector('footer .primary')"
	dialogStatus  = "dialog[open]:last-of-type footer > [role=status]"
)

// gets checks that an action adds so many records to the topic customers.
func (d developer) gets(n int, action func()) []*kgo.Record {
	d.tb.Helper()
	got := d.added("customers", func() {
		action()
		d.await("seen.requests === 0")
	})
	if len(got) != n {
		d.tb.Fatalf("the topic has %d new records, want %d", len(got), n)
	}
	return got
}

// clickAgain clicks the centre of the primary button at once. count is 2 for the second click of a double click.
func (d developer) clickAgain(count int) {
	d.tb.Helper()
	var box struct{ X, Y, Width, Height float64 }
	testkit.NoErr(d.tb, d.eval(primaryButton+".getBoundingClientRect().toJSON()", &box))
	for _, kind := range []string{"mousePressed", "mouseReleased"} {
		d.do("Input.dispatchMouseEvent", map[string]any{
			"type": kind, "x": box.X + box.Width/2, "y": box.Y + box.Height/2, "button": "left", "clickCount": count,
		})
	}
	d.run("new Promise(requestAnimationFrame)")
}

func (d developer) fillRecord(key string) {
	d.begin("topics/customers?send=new")
	d.typeInto(dialogField("Key"), key)
	d.typeInto(dialogField("Value"), "address")
}

func (d developer) doubleClickSend() {
	d.fillRecord("twice")
	d.gets(1, func() {
		d.press("Send")
		d.textOf(dialogStatus, "offset 0")
		d.clickAgain(2)
		d.clickAgain(1)
	})
	d.press("Send another")
	d.sends("Send", "customers", &kgo.Record{Key: []byte("twice"), Value: []byte("address")})
}

// withholdAnswer lets the next change reach the node. Its answer waits until the page calls loseAnswer, and is then lost.
const withholdAnswer = `{
	const send = fetch;
	window.loseAnswer = undefined;
	window.fetch = async (url, options) => {
		if (options.method !== 'POST' || url.includes('dry_run')) return send(url, options);
		window.fetch = send;
		await send(url, options);
		await new Promise(resume => window.loseAnswer = resume);
		throw new TypeError('Failed to fetch');
	};
}`

// losesAnswer presses the primary button, loses the answer, and presses it again.
func (d developer) losesAnswer() {
	d.tb.Helper()
	got := d.gets(1, func() {
		d.run(withholdAnswer)
		d.clickOn(primaryButton)
		d.await("!!window.loseAnswer")
		d.key("Escape")
		d.key("Escape")
		d.key("Escape")
		const ways = ".querySelectorAll(':scope > footer button:not(.primary):enabled').length"
		d.await(topDialog + "?.querySelector('footer .primary') && " + topDialog + ways + " === 0")
		d.run("loseAnswer()")
	})
	d.says(dialogWarning)
	d.gets(0, func() {
		d.clickOn(primaryButton)
		d.awaitSent(got[0].Partition, got[0].Offset)
	})
}

func (d developer) loseAnswerOfSend() {
	d.fillRecord("lost")
	d.losesAnswer()
}

func (d developer) loseAnswerOfSendAgain() {
	d.press("Open it")
	d.press("Send again")
	d.losesAnswer()
}

func (d developer) sendTombstone() {
	// murmur2 puts this key into partition 2.
	for _, partition := range []int32{1, 5} {
		d.send(&kgo.Record{Topic: "customers", Partition: partition, Key: []byte("b"), Value: []byte("old")})
	}
	d.begin("topics/customers?where=old&partition=1")
	d.lists(1, atTheEnd)
	d.clickOn(recordRows + "[0]")
	d.press("Change and send")
	d.pick("Value as", "tombstone")
	got := d.gets(2, func() {
		d.press("Send")
		d.textOf(dialogStatus, "partition 1,", "partition 5,")
	})
	if got[0].Partition+got[1].Partition != 6 || got[0].Value != nil || got[1].Value != nil {
		d.tb.Errorf("the topic has got %+v and %+v", got[0], got[1])
	}

	// The second click of a double click does not accept a warning.
	d.typeInto(dialogField("Key"), "typo")
	d.gets(0, func() {
		d.press("Send")
		d.says(dialogWarning, "tombstone")
		d.clickAgain(2)
	})
}

// TestDisplaysAgree checks a saved file, the time zone of a search, a schema that exists, and the order of the palette.
func TestDisplaysAgree(t *testing.T) {
	t.Parallel()
	d := newDeveloper(t)
	d.sendSavedFile()
	d.searchTimeWithShow()
	d.registerOldSchema()
	d.rankInPalette()
	noProblems(t, d.browser)
}

// sendSavedFile saves a topic, creates it again, and runs the command that the dialog shows.
func (d developer) sendSavedFile() {
	d.c.CreateTopic("prices", 3, "cleanup.policy=compact")
	listed := func(fill func()) (all []string) {
		for _, r := range d.added("prices", fill) {
			all = append(all, fmt.Sprint(r.Partition, r.Offset, r.Timestamp.UnixMilli(), contentOf(r)))
		}
		slices.Sort(all)
		return all
	}
	want := listed(func() {
		for i, value := range [][]byte{[]byte("1"), {0xff, 0}, nil, {}, []byte("5"), nil} {
			headers := []kgo.RecordHeader{{Key: "h", Value: value}}
			d.send(&kgo.Record{Topic: "prices", Partition: int32(i % 2), Key: []byte{0x80}, Value: value, Headers: headers})
		}
	})

	dir := d.tb.TempDir()
	d.call("", "Browser.setDownloadBehavior", map[string]any{"behavior": "allow", "downloadPath": dir}, nil)
	d.begin("topics/prices")
	d.press("Save")
	d.press("Save")
	d.c.Eventually(time.Minute, "the download", func() error {
		saved, err := os.ReadFile(filepath.Join(dir, "prices.jsonl"))
		if err == nil && len(saved) == 0 {
			return os.ErrNotExist // Chromium reserves the name with an empty file
		}
		return err
	})
	line := d.textOf("dialog .command code", "produce")
	d.begin("")

	d.c.Must("topic", "delete", "prices", "--yes")
	d.c.CreateTopic("prices", 3, "cleanup.policy=compact")
	if got := listed(func() { d.runLine(d.c, "cd "+dir+" && "+line) }); !slices.Equal(got, want) {
		d.tb.Errorf("the topic has\n%q, want\n%q", got, want)
	}
}

func (d developer) searchTimeWithShow() {
	d.do("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Asia/Tokyo"})
	for _, button := range []string{"Show", "Watch live"} {
		d.begin("topics/prices")
		d.typeInto(searchField, "time > 2026-12-24T18:00")
		if button == "Show" {
			d.press("Options")
		}
		d.press(button)
		d.await("location.hash.includes('where=')")
		d.want("new URLSearchParams(location.hash.split('?')[1]).get('where')", "time > 2026-12-24T18:00+09:00")
	}
}

func (d developer) registerOldSchema() {
	d.shop.register("sizes-value", "first.avsc", `"int"`)
	d.shop.register("sizes-value", "second.avsc", `"long"`)
	d.begin("schemas/sizes-value?action=register")
	d.typeInto("document.querySelector('dialog textarea')", `"int"`)
	d.says("dialog[open] .verdict.good", "version 1")
	d.press("Register")
	d.succeeds()
}

func (d developer) rankInPalette() {
	d.c.CreateTopic("all-orders", 1)
	d.begin("")
	for text, first := range map[string]string{
		"send orders": "Send a record to orders Action", "orders topic": "orders Topic",
		"delete the topic ord": "Delete the topic orders Action",
	} {
		d.shortcut("k")
		d.waitFor(" results")
		d.do("Input.insertText", map[string]any{"text": text})
		d.await("!document.querySelector('#places').innerText.includes('payments')")
		d.want("document.querySelector('#places li').textContent.trim()", first)
		d.key("Escape")
		d.await("!document.querySelector('dialog')")
	}
}
