package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"chronik/internal/cluster/metadata"
	"chronik/internal/cluster/topicconfig"
)

// checkRacks refuses a value of leader.racks that names a rack without a node.
func checkRacks(img *metadata.Image, value string) error {
	if err := img.CheckRacks(value); err != nil {
		return failf(kerr.InvalidConfig, "%v", err)
	}
	return nil
}

// checkNewRacks is checkRacks for valid operations. A value may stay or shrink after its rack has lost all nodes.
func (r *resource) checkNewRacks(img *metadata.Image, ops []metadata.ConfigAlterOp) error {
	for _, op := range ops {
		adds := op.Op == metadata.OpSet || op.Op == metadata.OpAppend
		if op.Name == topicconfig.LeaderRacks && adds && *op.Value != r.own[op.Name] {
			return checkRacks(img, *op.Value)
		}
	}
	return nil
}
