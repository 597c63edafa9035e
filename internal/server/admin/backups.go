package admin

import (
	"errors"
	"net/http"
	"strconv"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
)

func restorePoints(r *http.Request, src Source) (any, error) { return src.RestorePoints(r.Context()) }

func forget(r *http.Request, src Source) (any, error) {
	dry, err := boolParam(r, "dry_run")
	if err != nil {
		return nil, err
	}
	topic := r.URL.Query().Get("topic")
	if topic == "" {
		return nil, wrong("topic is missing: want the name or the id of a topic")
	}
	return src.Forget(r.Context(), topic, dry)
}

func noteDrill(r *http.Request, src Source) (any, error) {
	ms, err := intParam(r, "restore_ms", -1, 0, maxInt32)
	if err != nil {
		return nil, err
	}
	problem := r.URL.Query().Get("problem")
	if (ms < 0) == (problem == "") {
		return nil, wrong("want either restore_ms of a good drill, or the problem of a failed one")
	}
	return src.NoteDrill(time.Duration(ms)*time.Millisecond, problem)
}

func noteDamage(r *http.Request, src Source) (any, error) {
	var groups []ident.RaftGroupID
	for _, text := range r.URL.Query()["group_id"] {
		id, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return nil, wrong("group_id=%.40q: want the id of a Raft group", text)
		}
		groups = append(groups, ident.RaftGroupID(id))
	}
	problem := r.URL.Query().Get("problem")
	if problem == "" {
		return nil, wrong("problem is missing: want the fault that was found")
	}
	return src.NoteDamage(groups, problem)
}

// cloneRequest reads the parameters that both routes have.
func cloneRequest(r *http.Request) (api.CloneRequest, error) {
	dry, err1 := boolParam(r, "dry_run")
	wait, err2 := boolParam(r, "wait")
	req := api.CloneRequest{Source: r.PathValue("topic"), As: r.URL.Query().Get("as"), DryRun: dry, Wait: wait}
	return req, errors.Join(err1, err2)
}

func cloneTopic(r *http.Request, src Source) (any, error) {
	req, err := cloneRequest(r)
	if err != nil {
		return nil, err
	}
	if req.As == "" {
		return nil, wrong("as is missing: want the name of the new topic")
	}
	return src.Clone(r.Context(), userOf(r.Context()), req)
}

func restoreTopic(r *http.Request, src Source) (any, error) {
	req, err := cloneRequest(r)
	if err != nil {
		return nil, err
	}
	at := r.URL.Query().Get("at")
	req.Cluster, req.Last = r.URL.Query().Get("cluster"), at == api.LastRestorePoint
	if req.At, err = time.Parse(time.RFC3339, at); !req.Last && (err != nil || req.At.IsZero()) {
		return nil, wrong("at=%.40q: want a time such as 2026-12-24T18:00:00Z, or %s", at, api.LastRestorePoint)
	}
	return src.Clone(r.Context(), userOf(r.Context()), req)
}
