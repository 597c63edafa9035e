//go:build long

package upgrade

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"chronik/internal/base/testkit"
	"chronik/test/lib/harness"
)

const turnSchedulingOff = "apply --yes -f testdata/scheduling-off.yaml"

// TestDowngradeTo08 checks that release 0.8 refuses the metadata until the cluster version is lowered. With the setting
// of the scheduler in it, that release would refuse each change of the cluster's settings.
func TestDowngradeTo08(t *testing.T) {
	t.Parallel()
	older, dir := programOf(t, "0.8.0"), filepath.Join(t.TempDir(), "data")
	p := start(t, dir, roomyLog...)
	p.operator(t).await("", turnSchedulingOff)
	testkit.NoErr(t, p.Stop())

	p = &process{harness.Exec(t, nodeOf(t, older, dir, roomyLog...))}
	p.awaitLine(t, "a newer release wrote it")
	p.Kill()

	p = start(t, dir, roomyLog...)
	o := p.operator(t)
	o.await("client.scheduling.enable", "export --only settings")
	o.await("", "cluster upgrade hold --release 0.8")
	o.await("", "snapshot create")
	p.Kill()

	p = startBuild(t, older, dir, roomyLog...)
	change := []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("-1")}}
	testkit.NoErr(t, testkit.Must(kadm.NewClient(p.client(t)).AlterBrokerConfigs(t.Context(), change))[0].Err)
	if out := p.operator(t).do("export --only settings"); strings.Contains(out, "scheduling") {
		t.Errorf("after the downgrade, the cluster has:\n%s", out)
	}
}
