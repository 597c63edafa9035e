package admin

import (
	"context"
	"net/http"
	"net/http/pprof"
	"slices"

	"chronik/internal/client/adminapi"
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
		protected := s.protect(op.Needs, refuseUnknown(op, serve))
		if op.Changes {
			protected = s.protectChange(row.request, refuseUnknown(op, serve))
		}
		for _, pattern := range op.Patterns() {
			mux.HandleFunc(pattern, protected)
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
			noteResult(w, answer, err)
			return answer, err
		})
	}}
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
