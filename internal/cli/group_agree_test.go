//go:build integration

package cli

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/internal/cli/connect"
	"chronik/internal/client/operate"
)

func (o *operator) metrics() string {
	o.t.Helper()
	req := testkit.Must(http.NewRequestWithContext(o.t.Context(), http.MethodGet, "http://"+o.admin+"/metrics", nil))
	resp, err := http.DefaultClient.Do(req)
	testkit.NoErr(o.t, err)
	defer func() { _ = resp.Body.Close() }()
	return string(testkit.Must(io.ReadAll(resp.Body)))
}

// TestGroupHasOneLag: a partition that the group does not read is left out of the description, the list and the metric.
func TestGroupHasOneLag(t *testing.T) {
	o := newOperator(t)
	o.shows("group reset billing --topic orders --partition 1 --create --to earliest")
	o.shows("group describe billing", "orders 0 - 5 - - -", "not assigned: orders:0")
	const series = `chronik_group_consumer_lag_records{group="billing",partition="0",topic="orders"}`
	if lag := o.lags()["billing classic"]; lag != 0 || strings.Contains(o.metrics(), series) {
		t.Errorf("the list has the lag %d, and the metrics should lack %s", lag, series)
	}

	o.shows("group reset billing --topic orders --partition 0 --to earliest")
	o.shows("group describe billing", "orders 0 0 5 5")
	if lag := o.lags()["billing classic"]; lag != 5 || !strings.Contains(o.metrics(), series+" 5") {
		t.Errorf("the list has the lag %d, and the metrics should have %s 5", lag, series)
	}
}

// TestDryResetHasTheVerdictOfTheReset: it needs the same permissions. Without one of them, no topic is reset.
func TestDryResetHasTheVerdictOfTheReset(t *testing.T) {
	o := newOperator(t)
	o.shows("topic create stock")
	groups := []string{"billing", "jobs --share"}
	for _, group := range groups {
		o.shows("group reset " + group + " --create --topic orders --to 0")
		o.shows("group reset " + group + " --topic stock --to earliest")
	}
	allow := o.withACLs()
	allow("describe --topic * --group *")
	refused := func(data ...string) {
		t.Helper()
		for _, group := range groups {
			o.refuses("group reset "+group+" --all-topics --to latest --dry-run", data...)
			o.refuses("group reset "+group+" --all-topics --to latest", data...)
		}
	}
	refused("Read")
	allow("read --topic orders --group *")
	refused("Read", `"stock"`)
	for _, group := range groups {
		o.shows("group reset "+group+" --topic orders --to latest --dry-run", "orders 0 0 5 5")
		o.shows("group reset "+group+" --topic orders --to latest", "orders 0 0 5 5")
	}
	o.shows("group reset new --create --share --topic orders --to earliest --dry-run")
	o.refuses("group describe new")
}

// withACLs switches the ACL mode on. The function that it returns gives the operator a permission.
func (o *operator) withACLs() (allow func(right string)) {
	o.t.Helper()
	dir := testkit.Must(operate.New(o.client(), nil).Settings(o.t.Context(), 1))["log.dirs"]
	o.shows("user create admin --superuser --local " + dir)
	c := &cobra.Command{}
	c.SetContext(o.t.Context())
	local := &connect.Bootstrap{Local: dir}
	testkit.NoErr(o.t, local.Operate(c, func(ctx context.Context, cl *operate.Cluster) error {
		return cl.AlterSetting(ctx, kadm.SetConfig, operate.ACLMode, "on")
	}))
	return func(right string) { o.shows("acl create --user ANONYMOUS --local " + dir + " --operation " + right) }
}
