//go:build long

package console

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

// refusesButton waits until the button with this text is disabled for lack of an operation. It compares the reason
// with the golden file.
func (p *page) refusesButton(text, operation string) {
	p.tb.Helper()
	testkit.GoldenStep(p.tb, text, p.awaitText(fmt.Sprintf("[...document.querySelectorAll('button')].find(b => "+
		"b.textContent.trim() === %q && b.disabled && b.title.includes(%q))?.title", text, operation)))
}

// TestButtonsFollowPermissions logs in as a user who owns the names that begin with "own", and sees all others.
func TestButtonsFollowPermissions(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Secure: true, Nodes: 1, Set: []string{"cluster.name=<b>shop</b> east"}})
	m := manager{b.open("about:blank"), c}
	for _, name := range []string{"own", "other"} {
		c.CreateTopic(name, 1)
		c.Must("group", "reset", name, "--topic", name, "--create", "--to", "earliest")
	}
	m.shell(`chronik user create team --password-file - <<<'a long password'
		chronik acl create --user team --operation Describe --operation DescribeConfigs --topic '*' --group '*' --cluster
		chronik acl create --user team --operation Read --topic other
		chronik acl create --user team --operation All --topic own --group own --prefix`)
	m.logIn("https://"+c.Node(1).Admin+"/console/#/topics/other", "team", "a long password")
	m.refusesButton("Send a record", "Write")
	m.await(`document.title.startsWith('<b>shop</b> east: other') && ` +
		`document.querySelector('.bar').innerText.includes('<b>shop</b> east')`)
	for _, one := range [][3]string{
		{"topics/other/partitions", "Add partitions", "Alter"},
		{"groups/other", "Reset the offsets", "Read"},
		{"transfers", "Drain", "Alter"},
		{"security", "Remove", "Alter"},
		{"topics/other/settings", "Empty the topic", "Delete"},
	} {
		m.goTo(one[0])
		m.refusesButton(one[1], one[2])
	}
	m.checkPage("topics/other/settings", "refused")
	m.goTo("topics/other/settings?action=delete")
	m.says(dialogRefusal)
	m.choose("Cancel")
	if denied := c.Must("acl", "denied"); strings.Contains(denied, "Alter") || strings.Contains(denied, "Write") {
		t.Errorf("looking at pages counts as refusals:\n%s", denied)
	}
	m.run(`fetch('/v1/registry/subjects/other-value/versions', {method: 'POST'})`)
	m.goTo("security")
	m.awaitRows("Refused access", "User:team Write Topic other other-value refused no ACL")
	m.checkPage("security", "refused")
	m.goTo("topics/own/settings")
	m.ask("Delete the topic", "Type the name")
	m.says("dialog[open] p:has(.cluster-name)", "<b>shop</b> east")
	m.checkPage("topics/own/settings", "named")
	m.choose("Cancel")
	m.goTo("topics")
	m.choose("Create a topic")
	m.choose("Cancel")
	m.forecastsHold()
}

// TestHiddenByACLs logs in as a user without ACLs, who then gets more and more of them.
func TestHiddenByACLs(t *testing.T) {
	t.Parallel()
	b := start(t)
	c := harness.Start(t, harness.Options{Secure: true, Nodes: 1})
	m := manager{b.open("about:blank"), c}
	shows := func(path string, data ...string) {
		t.Helper()
		m.goTo(path)
		list, _, _ := strings.Cut(path, "/")
		// A command gets its flags only when the overview has loaded.
		testkit.GoldenStep(t, path, m.textOf(onPage(list)+".empty", data...),
			testkit.MaskPattern(`(?s)\n+chronik .*`, ""))
	}
	m.shell("chronik user create dora --password-file - <<<'a long password'")
	m.logIn("https://"+c.Node(1).Admin+"/console/", "dora", "a long password")
	m.says("main .empty", "dora")
	shows("groups", "dora")
	shows("topics/orders", "dora")
	m.checkPage("topics/orders", "hidden")

	c.Must("acl", "create", "--user", "dora", "--operation", "Describe", "--topic", "*", "--cluster")
	shows("groups")
	shows("topics")
	c.CreateTopic("orders", 1)
	shows("topics/orders/groups", "dora")
}

// forecastsHold compares what the node foresees with what it does.
func (m manager) forecastsHold() {
	for _, one := range [][2]string{
		{"CreateTopic", "topics?topic=NAME-2"},
		{"AlterTopic", "topics/NAME/settings?config=retention.ms=9999999"},
		{"AddPartitions", "topics/NAME/partitions?partitions=2"},
		{"SendRecord", "topics/NAME/records"},
		{"WriteRegistry", "registry/subjects/NAME-value/versions"},
		{"ResetOffsets", "groups/reset?group=NAME&topic=NAME&to=latest"},
		{"AlterGroup", "groups/settings?group=NAME&config=share.auto.offset.reset=earliest"},
		{"DeleteOffsets", "groups/delete-offsets?group=NAME&topic=NAME"},
		{"DeleteGroup", "groups/delete?group=NAME"},
		{"EmptyTopic", "topics/NAME/empty"},
		{"DeleteTopic", "topics/NAME/delete"},
	} {
		body := map[string]string{"SendRecord": `{"value":"a"}`, "WriteRegistry": `{"schema":"\"int\""}`}[one[0]]
		for _, name := range []string{"own", "other"} {
			reason := m.value(fmt.Sprintf("fetch('/v1/permissions?topic=%s&group=%[1]s&subject=%[1]s-value')"+
				".then(r => r.json()).then(p => p.refused.%s ?? '')", name, one[0]))
			status := m.value(fmt.Sprintf("fetch('/v1/%s', {method: 'POST', body: %q || null}).then(r => `${r.status}`)",
				strings.ReplaceAll(one[1], "NAME", name), body))
			forbidden := status == fmt.Sprint(http.StatusForbidden)
			if forbidden != (reason != "") || forbidden != (name == "other") {
				m.tb.Errorf("%s of %s: status %s, but the forecast is %q", one[0], name, status, reason)
			}
		}
	}
}
