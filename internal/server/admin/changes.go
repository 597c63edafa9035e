package admin

import (
	"errors"
	"net/http"
	"strconv"

	"chronik/internal/base/api"
)

// nodeInPath returns the node in the path of a request.
func nodeInPath(r *http.Request) (int32, error) {
	n, err := strconv.ParseInt(r.PathValue("node"), 10, 32)
	if err != nil || n < 1 {
		return 0, wrong("node %q: want a number from 1 to %d", r.PathValue("node"), maxInt32)
	}
	return int32(n), nil
}

func drain(r *http.Request, src Source) (any, error) {
	node, err1 := nodeInPath(r)
	cancel, err2 := boolParam(r, "cancel")
	dry, err3 := boolParam(r, "dry_run")
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	return src.Drain(r.Context(), node, cancel, dry)
}

func removeNode(r *http.Request, src Source) (any, error) {
	node, err := nodeInPath(r)
	if err != nil {
		return nil, err
	}
	if err := src.RemoveNode(r.Context(), node); err != nil {
		return nil, err
	}
	return api.RemovedNode{Node: node, Removed: true}, nil
}

func setReplication(r *http.Request, src Source) (any, error) {
	factor, err1 := intParam(r, "factor", 0, 1, maxReplicas)
	dry, err2 := boolParam(r, "dry_run")
	if factor == 0 && err1 == nil {
		err1 = wrong("factor is missing: want the number of replicas of each partition")
	}
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	return src.SetReplication(r.Context(), r.PathValue("topic"), int(factor), dry)
}

// maxReplicas bounds a replication factor. It is Kafka's limit.
const maxReplicas = 1<<15 - 1

func release(r *http.Request, src Source) (any, error) {
	dry, err := boolParam(r, "dry_run")
	if err != nil {
		return nil, err
	}
	all, err := boolParam(r, "all")
	if err != nil {
		return nil, err
	}
	topics := r.URL.Query()["topic"]
	if all == (len(topics) > 0) {
		return nil, wrong("want either topic=NAME, once or more, or all=true")
	}
	return src.Release(r.Context(), topics, dry)
}
