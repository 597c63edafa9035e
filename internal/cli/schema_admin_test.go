//go:build integration

package cli

import (
	"net/http"
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// TestRegistryAtAdminAddress: the admin address registers schemas, but not for a page of another site, and not while
// the registry is off.
func TestRegistryAtAdminAddress(t *testing.T) {
	for _, c := range []struct {
		listen, subjects string
		status           int
	}{{"127.0.0.1:0", "same-origin/a", http.StatusOK}, {"", "", http.StatusConflict}} {
		o := &operator{t: t}
		o.kafka, o.admin = startNodeWith(t, map[string]string{"registry.listen": c.listen})
		o.shows("health --wait 30s --bootstrap " + o.kafka)
		for site, want := range map[string]int{"cross-site": http.StatusForbidden, "same-origin": c.status} {
			req := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodPost,
				"http://"+o.admin+"/v1/registry/subjects/"+site+"%2Fa/versions",
				strings.NewReader(`{"schema":"\"int\""}`)))
			req.Header.Set("Sec-Fetch-Site", site)
			resp, err := http.DefaultClient.Do(req)
			testkit.NoErr(t, err)
			testkit.NoErr(t, resp.Body.Close())
			if resp.StatusCode != want {
				t.Errorf("registry.listen=%s, %s: %s", c.listen, site, resp.Status)
			}
		}
		var subjects []string
		o.get("/v1/registry/subjects", &subjects)
		if strings.Join(subjects, " ") != c.subjects {
			t.Errorf("registry.listen=%s: the subjects are %q", c.listen, subjects)
		}
	}
}

// TestToolsInheritEncryption: the commands and the console write no records with the id of a registration.
func TestToolsInheritEncryption(t *testing.T) {
	o := &operator{t: t}
	o.kafka, o.admin = startNodeWith(t, map[string]string{"registry.listen": "127.0.0.1:0"})
	o.shows("health --wait 30s --bootstrap " + o.kafka)
	for _, body := range []string{
		`{"schema":"\"int\"","ruleSet":{"domainRules":[{"name":"pii","type":"ENCRYPT"}]}}`, `{"schema":"\"long\""}`,
	} {
		req := testkit.Must(http.NewRequestWithContext(t.Context(), http.MethodPost,
			"http://"+o.admin+"/v1/registry/subjects/a/versions", strings.NewReader(body)))
		resp := testkit.Must(http.DefaultClient.Do(req))
		testkit.NoErr(t, resp.Body.Close())
		if resp.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s", body, resp.Status)
		}
	}

	for _, command := range []string{"check", "register"} {
		if out, code := o.run("schema "+command+" a - --format avro --bootstrap "+o.kafka, `"double"`); code != 0 {
			t.Errorf("%s: exit code %d: %s", command, code, out)
		}
	}
	var latest struct{ RuleSet any }
	if o.get("/v1/registry/subjects/a/versions/3", &latest); latest.RuleSet == nil {
		t.Error("the new version has no rules")
	}
}
