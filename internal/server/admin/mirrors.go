package admin

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/security/acl"
)

// Mirrors are the mirrors of a cluster. Package mirror documents the methods.
type Mirrors interface {
	// Allows returns an error unless the client may create and change mirrors.
	Allows(c *acl.Client) error
	List(ctx context.Context) []api.Mirror
	Status(ctx context.Context, name string, topics []string, details bool) (api.Mirror, error)
	Check(ctx context.Context, name string, req api.MirrorCheckRequest) (api.MirrorCheck, error)
	Create(ctx context.Context, name string, req api.NewMirror) (api.MirrorPlan, error)
	Alter(ctx context.Context, name string, set api.MirrorSettings) (api.MirrorPlan, error)
	Delete(ctx context.Context, name string, dry bool) (api.MirrorChanged, error)
	Pause(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Resume(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Promote(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Failover(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Recopy(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Revert(ctx context.Context, name string, a api.MirrorAction) (api.MirrorChanged, error)
	Verify(ctx context.Context, name, topic string) ([]api.Verified, error)
}

// withMirrors returns a handler for a route below /v1/mirrors. It records changes in the audit log.
func (s *Server) withMirrors(answer func(*http.Request, Mirrors) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		m, err := s.opt.Source.Mirrors()
		if err != nil {
			writeError(w, err)
			return
		}
		if r.Method == http.MethodPost {
			if err := m.Allows(userOf(r.Context())); err != nil {
				http.Error(w, err.Error(), http.StatusForbidden)
				return
			}
		}
		got, err := answer(r, m)
		if err != nil {
			writeError(w, err)
			return
		}
		changed, isChange := got.(api.MirrorChanged)
		if plan, _ := got.(api.MirrorPlan); isChange && !changed.DryRun || plan.Done {
			s.opt.Source.Audit(userOf(r.Context()), "POST "+r.URL.RequestURI())
		}
		writeJSON(w, got)
	}
}

// mirrorRoutes are the routes below /v1/mirrors.
func (s *Server) mirrorRoutes() []route {
	const (
		post      = "POST /v1/mirrors/{mirror}"
		settings  = "?from[]&topics[]&exclude[]&groups[]&resolve[]&max_rate&group_wait_seconds&forward"
		topics    = "?topic[]&all&dry_run"
		timed     = topics + "&timeout_seconds"
		promotion = timed + "&abort_open&close_source"
		keeping   = promotion + "&keep_seconds"
	)
	with := s.withMirrors
	return []route{
		{"GET /v1/mirrors", describe, with(func(r *http.Request, m Mirrors) (any, error) {
			return api.MirrorList{Mirrors: m.List(r.Context())}, nil
		})},
		{"GET /v1/mirrors/{mirror}", describe, with(mirrorStatus)},
		{post + settings + "&open&replace&dry_run", administrator, with(createMirror)},
		{post + "/check?topic[]&step[]&abort_open", administrator, with(checkMirror)},
		{post + "/alter" + settings, administrator, with(alterMirror)},
		{post + "/delete?dry_run", administrator, with(deleteMirror)},
		{post + "/pause" + topics, administrator, with(onTopics(Mirrors.Pause))},
		{post + "/resume" + topics, administrator, with(onTopics(Mirrors.Resume))},
		{post + "/promote" + promotion, administrator, with(onTopics(Mirrors.Promote))},
		{post + "/failover" + topics, administrator, with(onTopics(Mirrors.Failover))},
		{post + "/recopy" + topics, administrator, with(onTopics(Mirrors.Recopy))},
		{post + "/revert" + timed, administrator, with(onTopics(Mirrors.Revert))},
		{post + "/promote/keep-source" + keeping, administrator, with(onTopics(Mirrors.Promote))},
		{post + "/revert" + DryRunPath + timed, administrator, with(onTopics(Mirrors.Revert))},
		{post + "/promote/keep-source" + DryRunPath + keeping, administrator, with(onTopics(Mirrors.Promote))},
		{post + "/delete" + DryRunPath + "?dry_run", administrator, with(deleteMirror)},
		{post + "/promote" + DryRunPath + promotion, administrator, with(onTopics(Mirrors.Promote))},
		{post + "/failover" + DryRunPath + topics, administrator, with(onTopics(Mirrors.Failover))},
		{post + "/recopy" + DryRunPath + topics, administrator, with(onTopics(Mirrors.Recopy))},
		{post + "/verify?topic", administrator, with(func(r *http.Request, m Mirrors) (any, error) {
			all, err := m.Verify(r.Context(), r.PathValue("mirror"), r.URL.Query().Get("topic"))
			return api.Verification{Partitions: all}, err
		})},
	}
}

// DryRunPath follows the path of an action to ask for its dry run. A node of release 0.6.0 refuses this path, while it
// would ignore the parameter dry_run and carry the action out.
const DryRunPath = "/dry-run"

// KeepSource is the action that promotes topics with a rollback. A node of release 0.6.0 refuses it, while it would
// ignore a parameter of "promote".
const KeepSource = "promote/keep-source"

func isDryRun(r *http.Request) (bool, error) {
	dry, err := boolParam(r, "dry_run")
	return dry || strings.HasSuffix(r.URL.Path, DryRunPath), err
}

func deleteMirror(r *http.Request, m Mirrors) (any, error) {
	dry, err := isDryRun(r)
	if err != nil {
		return nil, err
	}
	return m.Delete(r.Context(), r.PathValue("mirror"), dry)
}

func mirrorStatus(r *http.Request, m Mirrors) (any, error) {
	details, err := boolParam(r, "details")
	if err != nil {
		return nil, err
	}
	return m.Status(r.Context(), r.PathValue("mirror"), r.URL.Query()["topic"], details)
}

func checkMirror(r *http.Request, m Mirrors) (any, error) {
	abort, err := boolParam(r, "abort_open")
	if err != nil {
		return nil, err
	}
	req := api.MirrorCheckRequest{Topics: r.URL.Query()["topic"], Steps: r.URL.Query()["step"], AbortOpen: abort}
	return m.Check(r.Context(), r.PathValue("mirror"), req)
}

func createMirror(r *http.Request, m Mirrors) (any, error) {
	var req api.NewMirror
	var errs [4]error
	req.MirrorSettings, errs[0] = mirrorSettings(r)
	req.Open, errs[1] = boolParam(r, "open")
	req.Replace, errs[2] = boolParam(r, "replace")
	req.DryRun, errs[3] = boolParam(r, "dry_run")
	if err := errors.Join(errs[:]...); err != nil {
		return nil, err
	}
	return m.Create(r.Context(), r.PathValue("mirror"), req)
}

func alterMirror(r *http.Request, m Mirrors) (any, error) {
	set, err := mirrorSettings(r)
	if err != nil {
		return nil, err
	}
	return m.Alter(r.Context(), r.PathValue("mirror"), set)
}

// maxSeconds bounds the times of mirrors: a year.
const maxSeconds = 365 * 24 * 60 * 60

func mirrorSettings(r *http.Request) (api.MirrorSettings, error) {
	q := r.URL.Query()
	set := api.MirrorSettings{
		From: listParam(q, "from"), Topics: listParam(q, "topics"), Exclude: listParam(q, "exclude"),
		Groups: listParam(q, "groups"), Resolve: listParam(q, "resolve"),
	}
	rate, err1 := intParam(r, "max_rate", -1, 0, maxInt64)
	wait, err2 := intParam(r, "group_wait_seconds", -1, 0, maxSeconds)
	forward, err3 := boolParam(r, "forward")
	if rate >= 0 {
		set.MaxRate = &rate
	}
	if wait >= 0 {
		set.GroupWait = new(time.Duration(wait) * time.Second)
	}
	if q.Get("forward") != "" {
		set.Forward = &forward
	}
	return set, errors.Join(err1, err2, err3)
}

// listParam returns the values of a repeated parameter; nil if it is absent. An empty value stands for an empty list.
func listParam(q url.Values, name string) []string {
	if !q.Has(name) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(q[name]), func(v string) bool { return v == "" })
}

// onTopics returns the handler of an action on topics of a mirror.
func onTopics(
	act func(Mirrors, context.Context, string, api.MirrorAction) (api.MirrorChanged, error),
) func(*http.Request, Mirrors) (any, error) {
	return func(r *http.Request, m Mirrors) (any, error) {
		a := api.MirrorAction{Topics: r.URL.Query()["topic"]}
		var errs [6]error
		var seconds, keep int64
		a.All, errs[0] = boolParam(r, "all")
		a.AbortOpen, errs[1] = boolParam(r, "abort_open")
		a.CloseSource, errs[2] = boolParam(r, "close_source")
		seconds, errs[3] = intParam(r, "timeout_seconds", 300, 1, maxSeconds)
		a.DryRun, errs[4] = isDryRun(r)
		keep, errs[5] = intParam(r, "keep_seconds", -1, 0, maxSeconds)
		a.Timeout = time.Duration(seconds) * time.Second
		if keep >= 0 {
			a.KeepSource = new(time.Duration(keep) * time.Second)
		}
		if err := errors.Join(errs[:]...); err != nil {
			return nil, err
		}
		if strings.Contains(r.Pattern, KeepSource) && keep < 0 {
			return nil, wrong("want keep_seconds for the action " + KeepSource)
		}
		if a.All == (len(a.Topics) > 0) {
			return nil, wrong("want either topic=NAME or all=true")
		}
		return act(m, r.Context(), r.PathValue("mirror"), a)
	}
}
