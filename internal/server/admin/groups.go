package admin

import (
	"errors"
	"maps"
	"net/http"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/server/operate"
)

// lagHistory answers with the groups that the user may describe.
func (s *Server) lagHistory(c *operate.Cluster, r *http.Request) (any, error) {
	if r.URL.Query().Has("group") {
		group := r.URL.Query().Get("group")
		if _, err := c.GroupKind(r.Context(), group); err != nil {
			return nil, err
		}
		return s.opt.Source.LagHistory(r.Context(), &group), nil
	}
	list, err := c.Groups(r.Context(), false)
	if list == nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, g := range list {
		seen[g.Group] = true
	}
	all := s.opt.Source.LagHistory(r.Context(), nil)
	maps.DeleteFunc(all.Groups, func(name string, _ api.Series) bool { return !seen[name] })
	return all, nil
}

// resetAll sets the offsets of a group on all topics on which it has some.
func resetAll(c *operate.Cluster, r *http.Request) (any, error) {
	v := r.URL.Query()
	if !v.Has("group") || v.Get("to") == "" {
		return nil, wrong("group and to are needed")
	}
	dry, err1 := boolParam(r, "dry_run")
	to, err2 := positionOf(v.Get("to"), time.Now())
	if err := errors.Join(err1, err2); err != nil {
		return nil, err
	}
	return c.Reset(r.Context(), &operate.Reset{Group: v.Get("group"), AllTopics: true, To: to, DryRun: dry})
}

func history(r *http.Request, src Source) (any, error) {
	since, err := intParam(r, "since", 0, 0, maxInt64)
	if err != nil {
		return nil, err
	}
	return src.History(r.Context(), since), nil
}
