package admin

import (
	"net/http"
	"time"

	"chronik/internal/base/api"
)

// restoreExactly brings a topic back as it was.
func restoreExactly(r *http.Request, src Source) (any, error) {
	req, err := cloneRequest(r)
	if err != nil {
		return nil, err
	}
	at := r.URL.Query().Get("at")
	req.Cluster, req.Last, req.Exact = r.URL.Query().Get("cluster"), at == "" || at == api.LastRestorePoint, true
	if req.At, err = time.Parse(time.RFC3339, at); !req.Last && (err != nil || req.At.IsZero()) {
		return nil, wrong("at=%.40q: want a time such as 2026-12-24T18:00:00Z", at)
	}
	return src.Clone(r.Context(), userOf(r.Context()), req)
}
