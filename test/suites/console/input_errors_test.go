//go:build long

package console

import (
	"fmt"
	"time"

	"chronik/internal/base/testkit"
)

// sendInvalidInput does what users do from habit. None of it may lose their input or mislead them.
func (d developer) sendInvalidInput() {
	d.do("Emulation.setTimezoneOverride", map[string]any{"timezoneId": "Asia/Tokyo"})
	d.begin("")
	d.searchByShownTime()
	d.searchRange()
	d.changeKey()
	d.shortenRetention()
}

func (d developer) searchByShownTime() {
	d.openOrders()
	shown := d.orders[2].Timestamp.In(time.FixedZone("", 9*60*60)).Format(time.DateTime)
	d.typeInto(searchField, "time < "+shown)
	d.key("Enter")
	d.lists(2, atTheEnd)
	d.shows(recordKeys, "o-1001 o-1000")

	// The button "back" closes a record, and keeps the search.
	d.clickOn(recordRows + "[0]")
	d.waitFor("Partition 1, offset 0")
	d.run("history.back()")
	d.await("!document.querySelector('dialog')")
	d.shows(recordKeys, "o-1001 o-1000")
}

func (d developer) searchRange() {
	d.openOrders()
	d.press("Options")
	d.fill("Partition", "0")
	d.fill("From", "1")
	d.fill("Before", "4")
	d.press("Show")
	d.lists(3, atTheEnd)
	d.shows(recordKeys, "o-1018 o-1012 o-1006")
}

func (d developer) changeKey() {
	d.openOrder(d.orders[110])
	d.press("Change and send")
	d.waitFor("JSON as Avro")
	const partition = "document.querySelector('dialog input[type=number]').value"
	d.await(fmt.Sprintf("%s === '%d'", partition, d.orders[110].Partition))
	d.typeInto(dialogField("Key"), "another")
	d.await(partition + " === ''")
	d.key("Escape")
	d.says("dialog[open] .unsaved")
	d.waitFor("another")
	d.key("Escape")
	d.await("!document.querySelector('dialog')")
}

func (d developer) shortenRetention() {
	d.goTo("topics/returns/settings?setting=retention.ms")
	d.typeInto(dialogField("Value"), "7")
	testkit.Golden(d.tb, "the loss of records", d.textOf(dialogWarning, "7ms"))
	d.says("dialog[open] .risk p")
	d.await("document.querySelector('dialog button.primary').disabled")
	d.typeInto(dialogField("Value"), "1d")
	d.says(dialogWarning, "1d")
	d.await("!document.querySelector('dialog button.primary').disabled")
	d.key("Enter")
	d.succeeds()

	d.goTo("topics/returns/settings?action=delete")
	d.await("document.activeElement.closest('label')?.textContent === 'Type the name to confirm'")
	d.do("Input.insertText", map[string]any{"text": "returns"})
	d.await("!document.querySelector('dialog button.danger').disabled")
	d.key("Enter")
	d.succeeds()
	if testkit.Must(d.adm.ListTopics(d.within())).Has("returns") {
		d.tb.Error("the topic is not deleted")
	}
}
