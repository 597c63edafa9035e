package admin

import (
	"cmp"
	"context"
	"net/http"
	"net/http/pprof"
	"slices"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/acl"
	"chronik/internal/server/console"
)

// route is an operation with its handler.
type route struct {
	request adminapi.AnyRequest // an empty one
	serve   func(*Server, http.ResponseWriter, *http.Request)
}

func allRoutes() []route {
	return slices.Concat(healthRoutes, clusterRoutes, topicRoutes, recordRoutes, groupRoutes, transactionRoutes,
		backupRoutes, mirrorRoutes, securityRoutes, clientRoutes, debugRoutes, consoleRoutes)
}

// Operations returns the operations that have a handler.
func Operations() []*adminapi.Operation {
	var all []*adminapi.Operation
	for _, r := range allRoutes() {
		all = append(all, adminapi.OperationOf(r.request))
	}
	return all
}

// router returns the handler that checks the permission and the parameters of each route, and serves it.
func (s *Server) router() http.Handler {
	mux := http.NewServeMux()
	for _, row := range allRoutes() {
		op := adminapi.OperationOf(row.request)
		serve := func(w http.ResponseWriter, r *http.Request) { row.serve(s, w, r) }
		for _, pattern := range op.Patterns() {
			mux.HandleFunc(pattern, s.guard.protect(op.Needs, refuseUnknown(op, serve)))
		}
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, pattern := mux.Handler(r); pattern == "" {
			w.Header().Set(adminapi.CodeHeader, string(adminapi.UnknownRoute))
		}
		mux.ServeHTTP(w, r)
	})
}

// work is a handler with its request. B is the backend that it uses.
type work[B any] func(context.Context, B) (answer any, err error)

// handle returns the route of the operation R. with gives the handler its backend and writes the answer: it is
// withNode, withKafka or withMirrors.
func handle[R adminapi.Request[A], A, B any](
	with func(*Server, http.ResponseWriter, *http.Request, work[B]), handler func(context.Context, B, R) (A, error),
) route {
	var empty R
	return route{empty, func(s *Server, w http.ResponseWriter, r *http.Request) {
		with(s, w, r, func(ctx context.Context, backend B) (any, error) {
			var req R
			if err := adminapi.Parse(r, &req); err != nil {
				return nil, err
			}
			answer, err := handler(ctx, backend, req)
			if err == nil {
				s.audit(r, req, answer)
			}
			return answer, err
		})
	}}
}

// audit records a request that has changed something, if its operation asks for that.
func (s *Server) audit(r *http.Request, req adminapi.AnyRequest, answer any) {
	if plan, isPlan := answer.(api.MirrorPlan); isPlan && !plan.Done { // this refusal is no error
		return
	}
	if adminapi.OperationOf(req).Audit && !adminapi.IsDryRun(req) {
		// Without logins, some permissions need no user.
		by := cmp.Or(userOf(r.Context()), &acl.Client{Listener: acl.MainListener, Addr: addrOf(r)})
		s.opt.Source.Audit(by, r.Method+" "+r.URL.RequestURI())
	}
}

// withNode lets a handler use the node.
func withNode(s *Server, w http.ResponseWriter, r *http.Request, do work[Source]) {
	answer, err := do(r.Context(), s.opt.Source)
	if err != nil {
		writeError(w, err)
		return
	}
	writeJSON(w, answer)
}

// static returns a route whose handler needs nothing of the node.
func static(req adminapi.AnyRequest, h http.HandlerFunc) route {
	return route{req, func(_ *Server, w http.ResponseWriter, r *http.Request) { h(w, r) }}
}

var consoleRoutes = []route{
	static(adminapi.OpenConsole{}, http.RedirectHandler(console.Path, http.StatusFound).ServeHTTP),
	static(adminapi.GetConsoleFile{}, console.Handler().ServeHTTP),
	static(adminapi.GetProfile{}, pprof.Index),
	static(adminapi.RecordProfile{}, pprof.Profile),
	static(adminapi.RecordTrace{}, pprof.Trace),
}
