//go:build long

package console

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"chronik/internal/base/testkit"
	"chronik/internal/security/acl"
	"chronik/internal/security/clientconfig"
)

// roleOfTheDocs returns the commands that let the user viewer only read.
func roleOfTheDocs(tb testing.TB) string {
	tb.Helper()
	text, err := os.ReadFile("../../../docs/operate/security.md")
	found := regexp.MustCompile("(?s)### A read-only user.*?```sh\n(.*?)\n```").FindSubmatch(text)
	if found == nil {
		tb.Fatalf("docs/operate/security.md has no commands for a user who only reads: %v", err)
	}
	return string(found[1])
}

// onlyReads opens each page as the user viewer, and tries each change. Then the administrator ends its sessions.
func (m manager) onlyReads(password string) {
	m.fillLogin("viewer", password)
	m.awaitVerdict("good")
	m.waitFor("viewer")
	for _, page := range [][2]string{
		{"topics/orders", "2 shown"},
		{"groups/constructor", "refunds"},
		{"schemas", "1 subject"},
		{"clients", "Client id, library"},
		{"mirrors"},
		{"transfers"},
		{"snapshots", "Write checkpoints"},
		{"transactions"},
		{"security", "User:viewer"},
		{"topics/orders/settings", "86400000"},
	} {
		m.goTo(page[0])
		if page[1] == "" {
			m.says(pageNotes[page[0]])
		} else {
			m.waitFor(page[1])
		}
		m.await("!document.body.innerText.includes('Loading')")
		if failure := m.value("document.querySelector('.failure')?.textContent"); failure != "" {
			m.tb.Errorf("%s: %s", page[0], failure)
		}
	}
	m.refusesButton("Delete the topic", "Delete")
	m.changesNothing(password)
	m.shell("chronik user disconnect viewer")
	m.goTo("groups")
	m.says("main.login [role=status]")
	m.fillLogin("viewer", password)
	m.waitFor("Consumer groups")
	m.shell("chronik user password viewer")
	m.goTo("topics")
	m.says("main.login [role=status]")
	m.click("Use a token")
	m.fill("Token", "a.b.c")
	m.click("Sign in")
	m.says("main.login [role=alert]")
}

// changes has parameters with which each route would change something, if the user had the permission.
var changes = map[string]string{
	"/v1/topics":                        "topic=new",
	"/v1/topics/{topic}/partitions":     "partitions=9",
	"/v1/topics/{topic}/settings":       "config=retention.ms=1",
	"/v1/topics/{topic}/records/again":  "partition=0&offset=0",
	"/v1/topics/{topic}/clone":          "as=new",
	"/v1/topics/{topic}/restore":        "as=new&at=last",
	"/v1/backup/topics/{topic}/restore": "as=new&at=last",
	"/v1/groups/reset":                  "group=constructor&topic=orders&to=latest",
	"/v1/groups/reset-all":              "group=constructor&to=latest",
	"/v1/groups/skip":                   "group=constructor&topic=orders&partition=0&offset=0",
	"/v1/groups/delete-offsets":         "group=constructor&topic=orders",
	"/v1/groups/delete":                 "group=constructor",
	"/v1/groups/retry":                  "group=jobs&all=true",
	"/v1/groups/settings":               "group=constructor&config=share.auto.offset.reset=earliest",
	"/v1/transactions/abort":            "transactional_id=open",
	"/v1/quotas":                        "user=viewer&produce=1MB",
	"/v1/erasures":                      "topic=orders&partition=0&offset=0",
	"/v1/users":                         "user=new",
	"/v1/acls":                          "user=viewer&right=All:Cluster",
	"/v1/acls/remove":                   "user=viewer&right=Read:Topic:*",
}

// changesNothing sends a request to each POST route of package admin, as a script with a password does.
func (m manager) changesNothing(password string) {
	openTransaction(m.c, "open", "unread")
	m.shell(`chronik group reset jobs --topic orders --create --share --to earliest
		chronik topic create dlq.jobs --config errors.deadletterqueue.group.enable=true
		chronik group alter jobs --config errors.deadletterqueue.topic.name=dlq.jobs`)
	viewer, err := clientconfig.Read(m.c.ClientFile())
	if err != nil {
		m.tb.Fatal(err)
	}
	viewer.User, viewer.Password = "viewer", password
	client := viewer.HTTP()
	defer client.CloseIdleConnections()
	routes := postRoutes(m.tb)
	for route := range changes {
		if !slices.Contains(routes, route) {
			m.tb.Errorf("the route %s is not found", route)
		}
	}
	names := strings.NewReplacer("{topic}", "orders", "{node}", "1", "{user}", "admin", "{mirror}", "m",
		"/registry/", "/registry/subjects/orders-value/versions")
	for _, route := range routes {
		address := "https://" + m.c.Node(1).Admin + names.Replace(route) + "?" + changes[route]
		content := ""
		if strings.HasSuffix(route, "/records") || strings.HasSuffix(route, "/registry/") {
			content = `{"value":"a record"}`
		}
		r, err := http.NewRequest(http.MethodPost, address, strings.NewReader(content))
		if err != nil {
			m.tb.Fatal(err)
		}
		r.SetBasicAuth("viewer", password)
		resp, err := client.Do(r)
		if err != nil {
			m.tb.Fatal(err)
		}
		body, _ := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusForbidden {
			m.tb.Errorf("POST %s as the read-only user: %s %s", address, resp.Status, body)
		}
	}
}

// postRoutes returns the POST routes of the reference, which is made from the code, except those of the login
// and the one that explains a token.
func postRoutes(tb testing.TB) (routes []string) {
	tb.Helper()
	var reference struct{ Paths map[string]map[string]any }
	testkit.NoErr(tb, yaml.Unmarshal(testkit.Must(os.ReadFile("../../../docs/reference/openapi.yaml")), &reference))
	for path, methods := range reference.Paths {
		isHarmless := strings.HasPrefix(path, "/v1/login") || path == "/v1/logout" || path == "/v1/security/token"
		if methods["post"] != nil && !isHarmless {
			routes = append(routes, strings.TrimSuffix(path, "{path}"))
		}
	}
	slices.Sort(routes)
	return routes
}

// TestOperations compares the operations that the form for ACLs offers with those that exist.
func TestOperations(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("../../../console/src/pages/access.tsx")
	if err != nil {
		t.Fatal(err)
	}
	for _, resource := range []acl.Resource{acl.Topic, acl.Group, acl.Cluster, acl.TransactionalID} {
		line := fmt.Sprintf(`%v: %q`, resource, append(slices.Clone(acl.Operations(resource)), acl.All))
		line = strings.ReplaceAll(line, `" "`, `", "`)
		if !strings.Contains(string(source), line) {
			t.Errorf("access.tsx lacks the line %s", line)
		}
	}
}
