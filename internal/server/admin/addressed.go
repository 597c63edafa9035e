package admin

import (
	"fmt"
	"net/http"
	"strconv"
)

// Headers of requests and answers. An answer names the node that sends it. A request may name the node that it wants,
// because an address proves nothing: several nodes can be registered with the same one, for example a loopback address,
// and a node of another cluster can take it over.
const (
	// NodeHeader has the id of the node.
	NodeHeader = "Chronik-Node"
	// ClusterHeader has the id of its cluster. In an answer it is empty while the node belongs to no cluster. Nodes up
	// to release 0.6.0 neither send nor check it.
	ClusterHeader = "Chronik-Cluster"
)

// addressed refuses requests for another node or another cluster, before they have an effect. A node that belongs to no
// cluster yet answers, so that operators can see the step of its start.
func addressed(node int32, cluster func() string, h http.Handler) http.Handler {
	id := strconv.Itoa(int(node))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		own := ""
		if cluster != nil {
			own = cluster()
		}
		w.Header().Set(NodeHeader, id)
		w.Header().Set(ClusterHeader, own)
		if wanted := r.Header.Get(ClusterHeader); OtherCluster(wanted, own) {
			http.Error(w, fmt.Sprintf("this is cluster %s, not cluster %q", own, wanted), http.StatusMisdirectedRequest)
			return
		}
		if wanted := r.Header.Get(NodeHeader); wanted != "" && wanted != id {
			http.Error(w, fmt.Sprintf("this is node %s, not node %q", id, wanted), http.StatusMisdirectedRequest)
			return
		}
		h.ServeHTTP(w, r)
	})
}

// OtherCluster reports whether two cluster ids are known and differ.
func OtherCluster(a, b string) bool { return a != "" && b != "" && a != b }
