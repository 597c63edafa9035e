package connect

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"chronik/internal/base/api"
	"chronik/internal/base/hint"
	"chronik/internal/server/admin"
)

// This file checks that the expected node of the expected cluster answers at an admin address. Over Kafka's protocol,
// the client names both in ApiVersions, and any other node refuses the connection.

// notSentError is the error of a request that was not sent. So another node may get the request.
type notSentError struct{ error }

func (e *notSentError) Unwrap() error { return e.error }

// checkAnswer returns an error if the headers of an answer are not those of n. Nodes up to release 0.6.0 do not name
// their cluster there, and those up to 0.4.0 not their id. Then it asks for both.
func checkAnswer(ctx context.Context, n api.Node, method string, h http.Header) error {
	if n.ID == 0 {
		return nil
	}
	node, err := strconv.ParseInt(h.Get(admin.NodeHeader), 10, 32)
	if err != nil {
		return askIdentity(ctx, n)
	}
	if err := checkIdentity(n, int32(node), h.Get(admin.ClusterHeader)); err != nil {
		return err
	}
	if method == http.MethodGet && n.Cluster != "" && len(h.Values(admin.ClusterHeader)) == 0 {
		return askIdentity(ctx, n) // a change was checked before it was sent
	}
	return nil
}

// askIdentity returns an error unless n answers at its admin address. It changes nothing there.
func askIdentity(ctx context.Context, n api.Node) error {
	var got struct {
		ClusterID string `json:"cluster_id"`
		Node      int32  `json:"node"`
	}
	err := GetJSON(ctx, api.Node{Admin: n.Admin}, "/v1/cluster?max_partitions=0", &got)
	if refusal, ok := errors.AsType[*StatusError](err); ok && refusal.Code == http.StatusNotFound {
		return fmt.Errorf("at the admin address of node %d, %s, no chronik node answers", n.ID, n.Admin)
	}
	if err != nil {
		return err
	}
	return checkIdentity(n, got.Node, got.ClusterID)
}

// checkIdentity returns an error if the node that has answered is not n.
func checkIdentity(n api.Node, node int32, cluster string) error {
	switch {
	case admin.OtherCluster(n.Cluster, cluster):
		err := fmt.Errorf("at the admin address of node %d, %s, a node of another cluster answers (%s, not %s)",
			n.ID, n.Admin, cluster, n.Cluster)
		return hint.With(err, "start the node of this cluster at an address that no other cluster uses")
	case node != n.ID:
		return hint.With(fmt.Errorf("at the admin address of node %d, %s, node %d answers", n.ID, n.Admin, node),
			"give each node an admin.listen or admin.advertised of its own, an address that is reachable from here")
	}
	return nil
}
