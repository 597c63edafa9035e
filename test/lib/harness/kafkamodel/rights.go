package kafkamodel

import "github.com/twmb/franz-go/pkg/kmsg"

// Right is an operation on a topic, a group or the cluster. The name "*" stands for all.
type Right struct {
	Kind kmsg.ACLResourceType
	Name string
	Op   kmsg.ACLOperation
}

// OnTopic returns a permission on a topic. The model enforces Write and AlterConfigs.
func OnTopic(op kmsg.ACLOperation, name string) Right {
	return Right{kmsg.ACLResourceTypeTopic, name, op}
}

// OnGroup returns a permission on a group. The model enforces Describe and Read.
func OnGroup(op kmsg.ACLOperation, name string) Right {
	return Right{kmsg.ACLResourceTypeGroup, name, op}
}

// DescribeCluster is the permission to see the sizes of topics and the names of all groups.
var DescribeCluster = Right{kmsg.ACLResourceTypeCluster, "*", kmsg.ACLOperationDescribe}

// Forbid takes permissions from all users, or gives them back.
func (c *Cluster) Forbid(on bool, rights ...Right) {
	defer c.change()()
	for _, r := range rights {
		c.forbidden[r] = on
	}
}

func (c *Cluster) allows(r Right) bool {
	return !c.forbidden[r] && !c.forbidden[Right{r.Kind, "*", r.Op}]
}

// operations returns the authorized operations on a topic or a group (KIP-430).
func (c *Cluster) operations(kind kmsg.ACLResourceType, name string) (bits int32) {
	for op := kmsg.ACLOperationRead; op <= kmsg.ACLOperationAlterConfigs; op++ {
		if c.allows(Right{kind, name, op}) {
			bits |= 1 << op
		}
	}
	return bits
}
