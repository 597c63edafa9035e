package admin

import (
	"errors"
	"net/http"

	"chronik/internal/client/operate"
)

func letterQueryOf(r *http.Request) (operate.LetterQuery, error) {
	v := r.URL.Query()
	handled, err := boolParam(r, "handled")
	if !v.Has("group") {
		err = wrong("group is needed")
	}
	return operate.LetterQuery{Group: v.Get("group"), Topic: v.Get("topic"), Handled: handled}, err
}

func deadLetters(c *operate.Cluster, r *http.Request) (any, error) {
	q, err1 := letterQueryOf(r)
	limit, err2 := intParam(r, "limit", 1000, 1, operate.MaxLetters)
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	q.Limit = int(limit)
	return c.DeadLetters(r.Context(), q)
}

func retryLetters(c *operate.Cluster, r *http.Request) (any, error) {
	q, err1 := letterQueryOf(r)
	all, err2 := boolParam(r, "all")
	dismiss, err3 := boolParam(r, "dismiss")
	dry, err4 := boolParam(r, "dry_run")
	uncommitted, err5 := boolParam(r, "uncommitted")
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return nil, err
	}
	ids := r.URL.Query()["id"]
	if all == (len(ids) > 0) {
		return nil, wrong("either id or all is needed")
	}
	retry := &operate.Retry{LetterQuery: q, IDs: ids, Dismiss: dismiss, DryRun: dry, Uncommitted: uncommitted}
	return c.Retry(r.Context(), retry)
}
