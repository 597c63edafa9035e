package metadata

import (
	"testing"

	"chronik/internal/cluster/topicconfig"
)

func TestProducerExpirationNeedsNewNodes(t *testing.T) {
	ops := []ConfigAlterOp{{Name: topicconfig.ProducerExpiration, Value: new("60000")}}
	if got := FeatureOf(&AlterConfigs{Resources: []AlterResource{{Type: ResourceBroker, Ops: ops}}}); got.Since() != 14 {
		t.Errorf("it needs %s", got)
	}
	var img Image
	img.tree.configs.Set(allNodes, map[string]string{topicconfig.ProducerExpiration: "60000"})
	if got := img.version(); got != 11 {
		t.Errorf("version %d", got)
	}
}
