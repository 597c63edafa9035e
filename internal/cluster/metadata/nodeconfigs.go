package metadata

import (
	"strconv"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/topicconfig"
)

// AlterNodeConfigs changes settings of single nodes. They are few (topicconfig.FindNode); all others are in the node's
// configuration. Result: *AlterConfigsResult.
type AlterNodeConfigs struct {
	// Resources have the type ResourceBroker and the number of a node as their name.
	Resources []AlterResource `json:"resources"`
}

// Kind implements Command.
func (*AlterNodeConfigs) Kind() string { return "alter_node_configs" }

// NodeConfigs returns the settings that clients have given a node, by Kafka's names; nil if there are none.
func (i *Image) NodeConfigs(node ident.NodeID) map[string]string {
	if node == allNodes {
		return nil
	}
	return i.tree.configs.Value(node)
}

func (w *work) alterNodeConfigs(c *AlterNodeConfigs) *AlterConfigsResult {
	res := &AlterConfigsResult{}
	for i := range c.Resources {
		r := &c.Resources[i]
		res.Resources = append(res.Resources, AlteredResource{Type: r.Type, Name: r.Name, Err: w.alterNode(r)})
	}
	return res
}

func (w *work) alterNode(r *AlterResource) *Error {
	n, err := strconv.ParseInt(r.Name, 10, 32)
	node := ident.NodeID(n)
	if err != nil || r.Type != ResourceBroker || w.img.Broker(node) == nil {
		return ErrUnknownBroker.with("there is no node %q", r.Name)
	}
	configs, refused := r.result(w.img.NodeConfigs(node), topicconfig.FindNode)
	if refused != nil {
		return refused
	}
	if err := topicconfig.CheckStoredNode(configs); err != nil {
		return ErrInvalidConfig.with("%v", err)
	}
	w.setConfigs(node, configs)
	return nil
}

// setConfigs stores the settings of a node, or those for the whole cluster under allNodes.
func (w *work) setConfigs(node ident.NodeID, configs map[string]string) {
	if len(configs) == 0 {
		w.img.tree.configs.Delete(node)
	} else {
		w.img.tree.configs.Set(node, configs)
	}
}
