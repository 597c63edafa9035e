package connect

import (
	"context"
	"net/http"
	"strings"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/server/health"
)

// GetRaw is Ask for any path with its query, such as that of a profile. It returns the answer as the node has sent it,
// with the fields that this release does not know.
func GetRaw(ctx context.Context, n api.Node, target string) ([]byte, error) {
	if n.Admin == "" {
		return nil, health.ErrNotJoined
	}
	var placeholder adminapi.CheckAlive
	client := adminapi.Client{Node: n, Do: func(r *http.Request) (*http.Response, error) {
		if r.URL.Path == adminapi.OperationOf(placeholder).Path { // other requests check the node's identity
			r.URL.Path, r.URL.RawQuery, _ = strings.Cut(target, "?")
		}
		return adminHTTP(r)
	}}
	return adminapi.Call(ctx, client, placeholder)
}
