package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
)

// dropUnchanged removes the operations that give a setting the value which the client has read, if it cannot be altered
// with the others of the resource: read-only settings, the ACL mode and the superusers. AlterConfigs replaces all
// settings, so the tools of Kafka 3 send back all settings that DescribeConfigs has returned.
func (h *configRequests) dropUnchanged(c *acl.Client, all []alteration) {
	img := h.cluster.Image()
	for i := range all {
		a := &all[i]
		if a.typ == kmsg.ConfigResourceTypeGroupConfig {
			continue // all its settings can be altered
		}
		r, err := h.findResource(img, a)
		if err != nil || !slices.ContainsFunc(a.ops,
			func(op metadata.ConfigAlterOp) bool { return r.find(op.Name) == nil }) {
			continue // alter answers the errors
		}
		shown, err := h.shownConfigs(c, img, a.typ, a.name)
		if err != nil {
			continue
		}
		a.ops = slices.DeleteFunc(a.ops, func(op metadata.ConfigAlterOp) bool {
			return r.find(op.Name) == nil && op.Op == metadata.OpSet && op.Value != nil &&
				slices.ContainsFunc(shown, func(s shownConfig) bool {
					return s.name == op.Name && s.value == *op.Value
				})
		})
	}
}
