//go:build integration

package cli

import (
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/ui"
)

// cannedRegistry answers by "METHOD PATH". An answer with an error code gets its HTTP status.
type cannedRegistry struct {
	answers map[string]string
	mu      sync.Mutex
	seen    strings.Builder // a line for each request: user, method, URI and body
}

func (c *cannedRegistry) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	user, _, _ := r.BasicAuth()
	c.mu.Lock()
	defer c.mu.Unlock()
	fmt.Fprintf(&c.seen, "%s %s %s %s\n", ui.OrDash(user), r.Method, r.RequestURI, body)
	answer, ok := c.answers[r.Method+" "+r.URL.Path]
	if !ok {
		answer = `{"error_code":404,"message":"unknown path"}`
	}
	var status int
	if _, err := fmt.Sscanf(answer, `{"error_code":%3d`, &status); err == nil {
		w.WriteHeader(status)
	}
	_, _ = io.WriteString(w, answer)
}

// requests returns the requests since the last call.
func (c *cannedRegistry) requests() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.seen.Reset()
	return c.seen.String()
}

func ordersRegistry() *cannedRegistry {
	const latest = `{"subject":"o-value","version":4,"id":7,"schema":"{\"type\":\"int\"}",` +
		`"references":[{"name":"M","subject":"money","version":2}]}`
	return &cannedRegistry{answers: map[string]string{
		"GET /subjects": `["o-value"]`, "GET /subjects/o-value/versions": `[1,2,4]`,
		"GET /subjects/o-value/versions/latest": latest, "GET /subjects/o-value/versions/4": latest,
		"GET /subjects/money/versions/latest": `{"version":2,"id":3,"schema":"\"int\""}`,
		"GET /schemas/ids/7":                  `{"schema":"\"int\""}`,
		"GET /schemas/ids/7/versions":         `[{"subject":"o-value","version":4}]`,
		"GET /schemas/ids/8":                  `{"error_code":40403,"message":"no schema"}`,
		"GET /config":                         `{"compatibilityLevel":"FULL"}`,
		"PUT /config/o-value":                 `{}`,
		"PUT /config":                         `{"error_code":40301,"message":"no right"}`,
		"POST /subjects/o-value/versions":     `{"id":9}`,
		"POST /subjects/o-value":              `{"id":9,"version":5}`,
		"DELETE /subjects/o-value/versions/4": `4`,
		"GET /subjects/new/versions":          `{"error_code":40401,"message":"no subject"}`,

		"POST /compatibility/subjects/o-value/versions": `{"is_compatible":false,"messages":["a has no default"]}`,
		"POST /compatibility/subjects/new/versions":     `{"is_compatible":true}`,

		"POST /compatibility/subjects/closed/versions":   `{"is_compatible":true}`,
		"POST /chronik/dry-run/subjects/closed/versions": `{"error_code":42205,"message":"in the mode READONLY"}`,

		"GET /chronik/state":  `{"writer":"producers","subjects":1,"versions":3,"findings":["id 7 has two schemas"]}`,
		"PUT /chronik/writer": `{"writer":"chronik"}`,
	}}
}

func writeText(t *testing.T, name, text string) string {
	t.Helper()
	testkit.NoErr(t, os.WriteFile(name, []byte(text), 0o600))
	return name
}

func TestSchemaCommands(t *testing.T) {
	registry := ordersRegistry()
	server := httptest.NewServer(registry)
	defer server.Close()
	t.Setenv("CHRONIK_REGISTRY", server.URL)
	t.Chdir(t.TempDir())
	writeText(t, "o.avsc", `"int"`)
	for _, c := range []struct {
		line    string
		code    int
		request string
	}{
		{"list", 0, ""},
		{"show o-value", 0, ""},
		{"show 7 --json", 0, ""},
		{"show 8", 1, ""},
		{"show 7 --version 1", 1, "GET /subjects/7/versions/1"},
		{
			"register o-value o.avsc --reference M=money --normalize", 0,
			`/versions?inheritEncryption=true&normalize=true ` +
				`{"references":[{"name":"M","subject":"money","version":2}],"schema":"\"int\""}`,
		},
		{"check o-value o.avsc", 1, ""},
		{"check new o.avsc", 0, ""},
		{"check closed o.avsc", 1, ""},
		{"compatibility o-value", 0, ""},
		{"compatibility o-value --set none", 0, `{"compatibility":"NONE"}`},
		{"compatibility --set none", 1, ""},
		{"delete o-value --version latest --permanent", 0, "/versions/4?permanent=true"},
		{"delete o-value --version latest --dry-run", 0, ""},
		{"delete new", 1, ""},
		{"verify", 1, ""},
		{"takeover", 1, ""},
		{"takeover --yes --highest-id 9", 1, `PUT /chronik/writer {"highest_id":9,"writer":"chronik"}`},
		{"takeover --yes", 0, `PUT /chronik/writer {"writer":"chronik"}`},
		{"compatibility FULL", 2, ""},
		{"compatibility --unset", 2, ""},
		{"compatibility --set sideways", 2, ""},
		{"delete ''", 2, ""},
		{"delete o-value --version 0", 2, ""},
		{"delete o-value --version ''", 2, ""},
		{"register o-value -", 2, ""},
		{"register o-value o.avsc --reference money", 2, ""},
		{"register o-value - --format json", 1, ""},
		{"list --registry ''", 2, ""},
		{"import", 2, ""},
	} {
		code, out, errs := chronik(t, words("schema "+c.line)...)
		requests := registry.requests()
		if code != c.code || !strings.Contains(requests, c.request) {
			t.Errorf("%s: exit code %d\n%s%s%s", c.line, code, out, errs, requests)
		}
		testkit.Golden(t, c.line, out+errs, testkit.MaskPorts)
	}
	if _, out, _ := chronik(t, "__complete", "schema", "show", ""); !strings.HasPrefix(out, "o-value\n") {
		t.Errorf("completion: %s", out)
	}
}

func TestSchemaFileWithoutConstraints(t *testing.T) {
	server := httptest.NewServer(ordersRegistry())
	defer server.Close()
	t.Setenv("CHRONIK_REGISTRY", server.URL)
	t.Chdir(t.TempDir())
	_, shown, _ := chronik(t, words("schema show o-value --json")...)
	for _, c := range []struct {
		text, flags string
		refused     bool
	}{
		{`{"id":"A7","total":70}`, "", true},
		{shown, "", true},
		{`{"subject":"a","version":1,"id":1,"schema":"\"int\""}`, "", true},
		{`{}`, " --format json", false},
		{`{"required":["id"]}`, "", false},
		{`{"schema":"draft-07","type":"object"}`, "", false},
		{`{"$ref":"money.json"}`, "", false},
		{`{"type":"record"}`, "", false},
	} {
		writeText(t, "s.json", c.text)
		for _, command := range []string{"register o-value", "check new"} {
			code, out, errs := chronik(t, words("schema "+command+" s.json --json"+c.flags)...)
			if (code != 0) != c.refused || (errs != "") != c.refused || (!c.refused && !strings.HasPrefix(out, "{")) {
				t.Errorf("%s with %s: exit code %d\n%s%s", command, c.text, code, out, errs)
			}
			if c.refused {
				new(testkit.Transcript).Golden(t, command+" "+c.text, errs)
			}
		}
	}
}

// TestSchemaLogin checks that the login for Kafka goes to the cluster's registry, and not to a second one.
func TestSchemaLogin(t *testing.T) {
	registry := &cannedRegistry{answers: map[string]string{
		"GET /subjects": `[]`, "GET /config": `{"compatibilityLevel":"FULL"}`,
	}}
	server := httptest.NewTLSServer(registry)
	defer server.Close()
	t.Chdir(t.TempDir())
	t.Setenv("CHRONIK_REGISTRY", "")
	writeText(t, "ca.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	writeText(t, "old", "schema.registry.ssl.truststore.location=ca.crt")
	t.Setenv("CHRONIK_CLIENT", writeText(t, "client", "bootstrap.servers=127.0.0.1:1\nsecurity.protocol=SASL_SSL\n"+
		"ssl.ca.location=ca.crt\nsasl.username=admin\nsasl.password=secret"))
	code, out, errs := chronik(t, "schema", "verify", "--registry", server.URL, "--against", server.URL+"/",
		"--against-client", "old")
	requests := registry.requests()
	if code != 0 {
		t.Errorf("exit code %d: %s%s", code, out, errs)
	}
	testkit.Golden(t, "verify", out, testkit.MaskPorts)
	if strings.Count(requests, "admin GET /config") != 1 || strings.Count(requests, "- GET /config") != 1 {
		t.Error(requests)
	}
	// The default registry is that of the default cluster only.
	golden(t, "no registry", 2, "schema", "list")
}
