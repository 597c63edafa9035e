//go:build integration

package cli

import (
	"net/http/httptest"
	"path/filepath"
	"testing"

	"chronik/internal/base/testkit"
	"chronik/internal/client/operate"
)

func TestRegistryOfAnotherCluster(t *testing.T) {
	o := withDeadLetters(t)
	own := testkit.Must(operate.New(o.client(), nil).Nodes(t.Context())).Cluster
	registry := func(clusterID string, isChronik bool) string {
		const schema = `{"id":1,"schema":"\"int\""}`
		answers := map[string]string{"GET /subjects/orders-value/versions/latest": schema, "GET /schemas/ids/1": schema}
		if clusterID != "" {
			answers["GET /v1/metadata/id"] = `{"scope":{"clusters":{"kafka-cluster":"` + clusterID + `"}}}`
		}
		if isChronik {
			answers["GET /chronik/state"] = `{"writer":"chronik"}`
		}
		server := httptest.NewServer(&cannedRegistry{answers: answers})
		t.Cleanup(server.Close)
		return server.URL
	}
	inFile := func(url string) string {
		return " --client " + writeText(t, filepath.Join(t.TempDir(), "client.properties"),
			"bootstrap.servers="+o.kafka+"\nschema.registry.url="+url+"\n")
	}
	other, noFlag := registry("other", true), &operator{t: t}

	for name, c := range map[string]struct {
		o     *operator
		flags string
		warns bool
		code  int
	}{
		"the cluster's own":  {o, inFile(registry(own, true)), false, 0},
		"another cluster's":  {o, inFile(other), true, 1},
		"another product":    {o, inFile(registry("other", false)), true, 1},
		"one without an id":  {o, inFile(registry("", false)), false, 0},
		"named by the flag":  {o, " --registry " + other, false, 0},
		"paired in one file": {noFlag, inFile(other), false, 0},
	} {
		for _, line := range []string{
			"produce orders --partition 1 --encode value --quiet",
			"consume orders --partition 1 --from-beginning --exit-at-end --decode", "group dead-letters jobs --decode",
		} {
			out, code := c.o.run(line+c.flags, "7\n")
			said := linesWith(out, "registry")
			if code != c.code || (said != "") != c.warns {
				t.Errorf("%s: %s: exit code %d: %s", name, line, code, out)
			}
			if c.warns {
				o.golden(name+": "+line, said, testkit.MaskValue(own, "<cluster>"))
			}
		}
	}

	// Bytes need no registry.
	if out, code := o.run("produce orders --quiet"+inFile(other), "x\n"); code != 0 || out != "" {
		t.Errorf("exit code %d: %s", code, out)
	}
}
