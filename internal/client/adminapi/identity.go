package adminapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
)

// This file checks that the expected node of the expected cluster answers at an admin address. Over Kafka's protocol,
// the client names both in ApiVersions, and any other node refuses the connection.

// Headers of requests and answers. An answer names the node that sends it. A request may name the node that it wants,
// because an address proves nothing: several nodes can be registered with the same one, for example a loopback address,
// and a node of another cluster can take it over.
const (
	// NodeHeader has the id of the node.
	NodeHeader = "Chronik-Node"
	// ClusterHeader has the id of its cluster. In an answer it is empty while the node belongs to no cluster.
	ClusterHeader = "Chronik-Cluster"
)

// ErrOtherCluster marks the error that a node of another cluster answers at the admin address of a node.
var ErrOtherCluster = errors.New("another cluster")

// OtherCluster reports whether two cluster ids are known and differ.
func OtherCluster(a, b string) bool { return a != "" && b != "" && a != b }

// checkAnswer returns an error if the headers of an answer are not the node's. If they name no node, it asks who
// is at the address.
func (c Client) checkAnswer(ctx context.Context, h http.Header) error {
	n := c.Node
	if n.ID == 0 {
		return nil
	}
	node, err := strconv.ParseInt(h.Get(NodeHeader), 10, 32)
	if err != nil {
		return c.CheckIdentity(ctx)
	}
	return compareIdentity(n, int32(node), h.Get(ClusterHeader))
}

// CheckIdentity returns an error unless the node answers at its admin address. It changes nothing there.
func (c Client) CheckIdentity(ctx context.Context) error {
	n := c.Node
	var got struct {
		ClusterID string `json:"cluster_id"`
		Node      int32  `json:"node"`
	}
	anyNode := Client{Node: api.Node{Admin: n.Admin}, Do: c.Do}
	err := WithStatus(anyNode.call(ctx, GetCluster{MaxPartitions: new(int32(0))}, &got))
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.Status == http.StatusNotFound {
		return fmt.Errorf("at the admin address of node %d, %s, no chronik node answers", n.ID, n.Admin)
	}
	if err != nil {
		return err
	}
	return compareIdentity(n, got.Node, got.ClusterID)
}

// compareIdentity returns an error if the node that has answered is not n.
func compareIdentity(n api.Node, node int32, cluster string) error {
	switch {
	case OtherCluster(n.Cluster, cluster):
		err := fmt.Errorf("at the admin address of node %d, %s, a node of another cluster answers (%s, not %s)",
			n.ID, n.Admin, cluster, n.Cluster)
		return hint.With(api.Mark(err, ErrOtherCluster),
			"start the node of this cluster at an address that no other cluster uses")
	case node != n.ID:
		return hint.With(fmt.Errorf("at the admin address of node %d, %s, node %d answers", n.ID, n.Admin, node),
			"give each node an admin.listen or admin.advertised of its own, an address that is reachable from here")
	}
	return nil
}
