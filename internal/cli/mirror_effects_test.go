//go:build integration

package cli

import (
	"strings"
	"testing"

	"chronik/internal/base/testkit"
)

// newMirror starts two clusters, and mirrors the topic orders as m.
func newMirror(t *testing.T) (source, o *operator) {
	t.Helper()
	source = newOperator(t)
	o = &operator{t: t}
	o.kafka, o.admin = startNode(t)
	o.transcript.Mask(source.kafka, "<source>")
	o.shows("health --wait 30s")
	o.shows("mirror create m --from " + source.kafka)
	o.awaitText("topic list", "orders")
	return source, o
}

// cutsOver is says for a step of a cutover. It leaves out the lines that depend on how far the mirror has come: those
// of the wait, and the warnings with a reason. It returns these warnings.
func (o *operator) cutsOver(line string) (unready string) {
	o.t.Helper()
	out := o.shows(line)
	o.golden(line, out, testkit.MaskPattern(`(?m)^(waiting: |.* because ).*\n`, ""))
	return linesWith(out, " because ")
}

func TestSecondCutoverSaysSo(t *testing.T) {
	source, o := newMirror(t)
	source.produces("orders", "late\n")

	warnings := o.cutsOver("mirror promote m orders --keep-source 1h")
	unready, _, _ := strings.Cut(linesWith(warnings, "promote"), " because ")
	testkit.Golden(t, "a step that is not ready", unready)
	o.cutsOver("mirror promote m orders")
	o.shows("mirror promote m orders --json", `"unchanged": [`)

	o.cutsOver("mirror revert m orders --dry-run")
	o.cutsOver("mirror revert m orders")
	o.cutsOver("mirror revert m orders --dry-run")
	o.cutsOver("mirror revert m orders")
}

func TestMirrorCommandsWithoutEffectSaySo(t *testing.T) {
	_, o := newMirror(t)
	o.says("mirror pause m orders")
	o.says("mirror pause m orders")
	o.shows("mirror pause m orders --json", `"unchanged": [`)
	o.says("mirror resume m orders")
	o.says("mirror resume m orders")
	o.says("mirror alter m --exclude logs")
	o.says("mirror alter m --exclude logs")

	// The other lines depend on how far the mirror has come.
	const ofTheSource = "^chronik: warning: .*cutover$"
	o.saysOf("mirror promote m orders --dry-run", ofTheSource)
	o.saysOf("mirror failover m orders --accept-loss", ofTheSource)
	o.saysOf("mirror failover m orders", "^chronik: warning: .*: orders$")
}
