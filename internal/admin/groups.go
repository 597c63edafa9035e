package admin

import (
	"errors"
	"maps"
	"net/http"
	"time"

	"chronik/internal/operate"
)

// LagHistory is the answer of GET /v1/groups/history.
type LagHistory struct {
	StepSeconds int `json:"step_seconds"`
	// Times are Unix seconds, the oldest first. Each Series has as many values.
	Times  []int64           `json:"times"`
	Groups map[string]Series `json:"groups"`
	// Silent are the nodes that did not answer. The values of the groups that they coordinate are missing.
	Silent []int32 `json:"silent_nodes,omitempty"`
}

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
	maps.DeleteFunc(all.Groups, func(name string, _ Series) bool { return !seen[name] })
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
