package cli

import "testing"

func TestMirrorCommandsWithoutEffectSaySo(t *testing.T) {
	source := newOperator(t)
	o := &operator{t: t}
	o.kafka, o.admin = startNode(t)
	o.shows("health --wait 30s")
	o.shows("mirror create m --from " + source.kafka)
	o.awaitText("topic list", "orders")
	o.shows("mirror pause m orders", "paused 1 topic: orders\n")
	o.shows("mirror pause m orders", "paused 0 topics; already in this state: orders")
	o.shows("mirror resume m orders", "resumed 1 topic: orders\n")
	o.shows("mirror resume m orders", "resumed 0 topics; already in this state: orders")
	o.shows("mirror alter m --exclude logs", "changed mirror m")
	o.shows("mirror alter m --exclude logs", "nothing to alter")
	o.shows("mirror promote m orders --dry-run", "the source gets no new records")
	o.shows("mirror failover m orders", "the source gets no new records")
	o.shows("mirror failover m orders", "have failed over before: orders")
}
