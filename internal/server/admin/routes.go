package admin

import (
	"context"
	"fmt"
	"net/http"
	"net/http/pprof"
	"path"
	"slices"

	"chronik/internal/client/adminapi"
	"chronik/internal/server/console"
)

// Route is an operation with its handler.
type Route struct {
	request adminapi.AnyRequest // an empty one
	serve   func(*nodeAPI, http.ResponseWriter, *http.Request)
}

// Handle returns the route of the operation R. The handler gets only valid values from users with the permission. It
// must obey DryRun itself.
func Handle[R adminapi.Request[A], A any](handler func(context.Context, R) (A, error)) Route {
	return handle(using(struct{}{}), func(ctx context.Context, _ struct{}, r R) (A, error) { return handler(ctx, r) })
}

// Operations returns the operations that the admin port answers for the node.
func (n Node) Operations() []*adminapi.Operation {
	var all []*adminapi.Operation
	for _, r := range n.allRoutes() {
		all = append(all, adminapi.OperationOf(r.request))
	}
	return all
}

func (n Node) allRoutes() []Route { return slices.Concat(ownRoutes(), n.Routes) }

// ownRoutes returns the routes that need no component of the node.
func ownRoutes() []Route {
	return []Route{
		static(adminapi.CheckAlive{}, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") }),
		Handle(explainTopicSettings),

		{adminapi.GetLogin{}, (*nodeAPI).showLogin},
		{adminapi.GetPermissions{}, (*nodeAPI).showPermissions},
		{adminapi.LogIn{}, (*nodeAPI).logIn},
		{adminapi.GetSingleSignOn{}, (*nodeAPI).showSignOn},
		{adminapi.BeginSingleSignOn{}, (*nodeAPI).beginSignOn},
		{adminapi.FinishSingleSignOn{}, (*nodeAPI).finishSignOn},
		{adminapi.LogOut{}, (*nodeAPI).logOut},

		static(adminapi.OpenConsole{}, openConsole),
		static(adminapi.GetConsoleFile{}, console.Handler().ServeHTTP),
		static(adminapi.GetProfile{}, pprof.Index),
		static(adminapi.RecordProfile{}, pprof.Profile),
		static(adminapi.RecordTrace{}, pprof.Trace),
	}
}

// router returns the handler that checks the permission and the parameters of each route, and serves it.
func (a *nodeAPI) router() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+path.Clean(console.Path), openConsole) // the redirection of mux would be absolute
	for _, row := range a.node.allRoutes() {
		op := adminapi.OperationOf(row.request)
		serve := func(w http.ResponseWriter, r *http.Request) { row.serve(a, w, r) }
		if isLarge(row.request) {
			serve = inTurns(serve)
		}
		protected := a.protect(op.Needs, refuseUnknown(op, serve))
		if op.Changes {
			protected = a.protectChange(row.request, refuseUnknown(op, serve))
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

// work is a handler with its request. S is the service that it uses.
type work[S any] func(context.Context, S) (answer any, err error)

// backend gives a handler its service, and writes the answer.
type backend[S any] func(*nodeAPI, http.ResponseWriter, *http.Request, work[S])

// handle returns the route of the operation R.
func handle[R adminapi.Request[A], A, S any](with backend[S], handler func(context.Context, S, R) (A, error)) Route {
	var empty R
	return Route{empty, func(a *nodeAPI, w http.ResponseWriter, r *http.Request) {
		with(a, w, r, func(ctx context.Context, service S) (any, error) {
			var req R
			if err := adminapi.Parse(r, &req); err != nil {
				return nil, err
			}
			answer, err := actAsPreviewed(ctx, w, r, req, func(ctx context.Context, req R) (A, error) {
				return handler(ctx, service, req)
			})
			noteResult(w, answer, err)
			return answer, err
		})
	}}
}

// using returns the backend for a service that is the same for all requests.
func using[S any](service S) backend[S] {
	return func(_ *nodeAPI, w http.ResponseWriter, r *http.Request, do work[S]) {
		answer, err := do(r.Context(), service)
		if err != nil {
			writeError(w, err)
			return
		}
		writeJSON(w, answer)
	}
}

// static returns a route whose handler writes its own response, and needs nothing of the Server.
func static(req adminapi.AnyRequest, h http.HandlerFunc) Route {
	return Route{req, func(_ *nodeAPI, w http.ResponseWriter, r *http.Request) { h(w, r) }}
}
