package admin

import (
	"errors"
	"maps"
	"net/http"
	"slices"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/client/operate"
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

func describeGroup(c *operate.Cluster, r *http.Request) (any, error) {
	partition, err := intParam(r, "partition", -1, 0, maxInt32)
	if err != nil {
		return nil, err
	}
	g, err := c.Group(r.Context(), r.URL.Query().Get("group"))
	if g == nil {
		return nil, err
	}
	topic := r.URL.Query().Get("topic")
	g.Partitions = slices.DeleteFunc(g.Partitions, func(p operate.Committed) bool {
		return topic != "" && p.Topic != topic || partition >= 0 && int64(p.Partition) != partition
	})
	c.AddWaiting(r.Context(), g)
	return g, nil
}

func (s *Server) resetGroup(c *operate.Cluster, r *http.Request) (any, error) {
	reset, err := resetOf(r, time.Now())
	if err != nil {
		return nil, err
	}
	if err := partitionsOf(r, reset); err != nil {
		return nil, err
	}
	done, err := c.Reset(r.Context(), reset)
	s.auditCommit(r, err == nil && !reset.DryRun)
	return done, err
}

// resetAll sets the offsets of a group on all topics on which it has some.
func (s *Server) resetAll(c *operate.Cluster, r *http.Request) (any, error) {
	reset, err := resetOf(r, time.Now())
	if err != nil {
		return nil, err
	}
	reset.AllTopics = true
	done, err := c.Reset(r.Context(), reset)
	s.auditCommit(r, err == nil && !reset.DryRun)
	return done, err
}

// auditCommit records a request that has changed offsets. The coordinator cannot tell its commit from a consumer's.
func (s *Server) auditCommit(r *http.Request, changed bool) {
	if changed {
		s.opt.Source.Audit(userOf(r.Context()), "POST "+r.URL.RequestURI())
	}
}

func (s *Server) skipRecord(c *operate.Cluster, r *http.Request) (any, error) {
	v := r.URL.Query()
	partition, err1 := intParam(r, "partition", -1, 0, maxInt32)
	offset, err2 := intParam(r, "offset", -1, 0, maxInt64)
	dry, err3 := boolParam(r, "dry_run")
	if err := errors.Join(err1, err2, err3); err != nil {
		return nil, err
	}
	if !v.Has("group") || v.Get("topic") == "" || partition < 0 || offset < 0 {
		return nil, wrong("group, topic, partition and offset are needed")
	}
	done, err := c.Skip(r.Context(), &operate.Skip{
		Group: v.Get("group"), Topic: v.Get("topic"), Partition: int32(partition), Offset: offset,
		CopyTo: v.Get("copy_to"), DryRun: dry,
	})
	s.auditCommit(r, err == nil && !dry)
	return done, err
}

func deleteGroup(c *operate.Cluster, r *http.Request) (any, error) {
	dry, err := boolParam(r, "dry_run")
	if err != nil {
		return nil, err
	}
	if !r.URL.Query().Has("group") {
		return nil, wrong("group is needed")
	}
	return c.DeleteGroup(r.Context(), r.URL.Query().Get("group"), dry)
}

func history(r *http.Request, src Source) (any, error) {
	since, err := intParam(r, "since", 0, 0, maxInt64)
	if err != nil {
		return nil, err
	}
	return src.History(r.Context(), since), nil
}
