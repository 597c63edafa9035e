package admin

import (
	"context"
	"net/http"

	"chronik/internal/client/adminapi"
)

// Diagnostics has the files of debug bundles, and the levels of the logs. Node 0 is this one.
type Diagnostics interface {
	File(ctx context.Context, node int32, name string) ([]byte, error)
	// LogLevel first changes the level, unless that is empty.
	LogLevel(ctx context.Context, node int32, level string, seconds int32) (adminapi.LogLevel, error)
}

// DebugRoutes returns the routes for debug bundles and the log.
func DebugRoutes(d Diagnostics) []Route {
	return []Route{
		{adminapi.GetDebugFile{}, func(a *nodeAPI, w http.ResponseWriter, r *http.Request) { a.debugFile(w, r, d) }},
		handle(using(d), getLogLevel),
		handle(using(d), setLogLevel),
	}
}

func (a *nodeAPI) debugFile(w http.ResponseWriter, r *http.Request, d Diagnostics) {
	var req adminapi.GetDebugFile
	if err := adminapi.Parse(r, &req); err != nil {
		writeError(w, err)
		return
	}
	text, err := d.File(r.Context(), *req.Node, req.File)
	if err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff") // the log has texts of clients
	_, _ = w.Write(text)                                // an error means that the client is gone
}

func getLogLevel(ctx context.Context, d Diagnostics, r adminapi.GetLogLevel) (adminapi.LogLevel, error) {
	return d.LogLevel(ctx, *r.Node, "", 0)
}

func setLogLevel(ctx context.Context, d Diagnostics, r adminapi.SetLogLevel) (adminapi.LogLevel, error) {
	return d.LogLevel(ctx, *r.Node, r.Level, *r.Seconds)
}
