package admin

import (
	"fmt"
	"net/http"
	"strconv"

	"chronik/internal/client/adminapi"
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
		w.Header().Set(adminapi.NodeHeader, id)
		w.Header().Set(adminapi.ClusterHeader, own)
		if wanted := r.Header.Get(adminapi.ClusterHeader); adminapi.OtherCluster(wanted, own) {
			refuse(w, fmt.Sprintf("this is cluster %s, not cluster %q", own, wanted), http.StatusMisdirectedRequest)
			return
		}
		if wanted := r.Header.Get(adminapi.NodeHeader); wanted != "" && wanted != id {
			refuse(w, fmt.Sprintf("this is node %s, not node %q", id, wanted), http.StatusMisdirectedRequest)
			return
		}
		h.ServeHTTP(w, r)
	})
}
