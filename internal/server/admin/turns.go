package admin

import (
	"net/http"

	"chronik/internal/client/adminapi"
)

// largeAtOnce is the number of requests that a node works on at the same time, for each route with large answers.
const largeAtOnce = 4

// isLarge reports whether an answer, or the work for it, grows with the cluster or its data. The routes of the Gateway
// have a limit of their own, and those of health share one computation.
func isLarge(req adminapi.AnyRequest) bool {
	switch req.(type) {
	case adminapi.GetCluster, adminapi.ListReplicas, adminapi.GetState, adminapi.GetMetrics, adminapi.GetDigest,
		adminapi.ListCheckpoints, adminapi.ListRestorePoints, adminapi.ListBackupTopics, adminapi.GetDebugFile,
		adminapi.VerifyMirror:
		return true
	}
	return false
}

// inTurns makes further requests wait until an earlier one is answered and written.
func inTurns(serve http.HandlerFunc) http.HandlerFunc {
	turns := make(chan struct{}, largeAtOnce)
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case turns <- struct{}{}:
			defer func() { <-turns }()
			serve(w, r)
		case <-r.Context().Done():
			refuse(w, "too many requests at the same time", http.StatusServiceUnavailable)
		}
	}
}
