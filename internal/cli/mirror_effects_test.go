//go:build integration

package cli

import "testing"

// newMirror starts two clusters, and mirrors the topic orders as m.
func newMirror(t *testing.T) (source, o *operator) {
	t.Helper()
	source = newOperator(t)
	o = &operator{t: t}
	o.kafka, o.admin = startNode(t)
	o.shows("health --wait 30s")
	o.shows("mirror create m --from " + source.kafka)
	o.awaitText("topic list", "orders")
	return source, o
}

func TestSecondCutoverSaysSo(t *testing.T) {
	source, o := newMirror(t)
	source.produces("orders", "late\n")

	o.shows("mirror promote m orders --keep-source 1h", "warning: the step promote is not ready, because",
		"promoted 1 topic: orders\n")
	o.shows("mirror promote m orders", "already promoted: orders")
	o.shows("mirror promote m orders --json", `"unchanged": [`)

	o.shows("mirror revert m orders --dry-run", "takes no more writes", "would revert 1 topic: orders\n")
	o.shows("mirror revert m orders", "takes no more writes", "reverted 1 topic: orders\n")
	o.shows("mirror revert m orders --dry-run", "would revert 0 topics; already in this state: orders")
	o.shows("mirror revert m orders", "reverted 0 topics; already in this state: orders")
}

func TestMirrorCommandsWithoutEffectSaySo(t *testing.T) {
	_, o := newMirror(t)
	o.shows("mirror pause m orders", "paused 1 topic: orders\n")
	o.shows("mirror pause m orders", "paused 0 topics; already in this state: orders")
	o.shows("mirror pause m orders --json", `"unchanged": [`)
	o.shows("mirror resume m orders", "resumed 1 topic: orders\n")
	o.shows("mirror resume m orders", "resumed 0 topics; already in this state: orders")
	o.shows("mirror alter m --exclude logs", "changed mirror m")
	o.shows("mirror alter m --exclude logs", "nothing to alter")
	o.shows("mirror promote m orders --dry-run", "the source gets no new records")
	o.shows("mirror failover m orders", "the source gets no new records")
	o.shows("mirror failover m orders", "have failed over before: orders")
}
