package admin

import (
	"context"
	"net/http"

	"chronik/internal/client/adminapi"
)

// HandleLocal adds the operation R to the routes of a socket in the data directory. It checks no permission, because
// the client could also change the files there.
func HandleLocal[R adminapi.Request[A], A any](mux *http.ServeMux, handler func(context.Context, R) (A, error)) {
	route := Handle(handler)
	for _, pattern := range adminapi.OperationOf(route.request).Patterns() {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { route.serve(nil, w, r) })
	}
}
