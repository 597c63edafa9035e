//go:build long

package console

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
)

// TestShortRetention: both dialogs need a confirmation, which counts only for the value that it was given for.
func TestShortRetention(t *testing.T) {
	t.Parallel()
	d := newDeveloper(t)
	const button = "document.querySelector('dialog button.primary')"
	const consent = "document.querySelector('dialog .risk input')"
	asks := func(text string) {
		t.Helper()
		d.waitFor(text)
		d.await(consent + "?.checked === false && " + button + ".disabled")
	}
	accept := func() {
		t.Helper()
		d.run(consent + ".click()")
		d.waitFor("--allow-short-retention")
		d.await("!" + button + ".disabled")
	}
	isSet := func(name, value string) {
		t.Helper()
		settings := testkit.Must(d.adm.DescribeTopicConfigs(d.within(), "brief"))[0]
		matches := func(c kadm.Config) bool { return c.Key == name && c.MaybeValue() == value }
		if !slices.ContainsFunc(settings.Configs, matches) {
			t.Errorf("the topic lacks %s=%s: %v", name, value, settings.Err)
		}
	}

	d.goTo("topics?action=create")
	d.typeInto(dialogField("Name"), "brief")
	d.typeInto(dialogField("Setting 1"), "retention.ms")
	d.typeInto(dialogField("Value 1"), "3")
	asks("write 3d")
	accept()
	d.typeInto(dialogField("Value 1"), "4")
	asks("write 4d")
	accept()
	d.press("Create")
	d.succeeds()
	isSet("retention.ms", "4")

	d.goTo("topics/brief/settings?setting=retention.bytes")
	d.typeInto(dialogField("Value"), "10")
	asks("write 10GB")
	accept()
	d.press("Change")
	d.succeeds()
	isSet("retention.bytes", "10")
	noProblems(t, d.browser)
}
