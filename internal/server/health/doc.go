// Package health decides whether a cluster is healthy, and has advice if it is not. Its functions are pure: they take
// the metadata and the answers of the nodes. 'chronik status', 'chronik health' and GET /v1/health use them.
package health
