package admin

import (
	"context"
	"net/http"

	"chronik/internal/client/adminapi"
)

// Diagnostics has the files of debug bundles, and the levels of the logs. Node 0 is this one.
type Diagnostics interface {
	DebugFile(ctx context.Context, node int32, name string) ([]byte, error)
	// LogLevel first changes the level, unless that is empty.
	LogLevel(ctx context.Context, node int32, level string, seconds int32) (adminapi.LogLevel, error)
}

var debugRoutes = []route{
	{adminapi.GetDebugFile{}, (*Server).debugFile},
	handle(withNode, getLogLevel),
	handle(withNode, setLogLevel),
}

func (s *Server) debugFile(w http.ResponseWriter, r *http.Request) {
	// Without logins, a web page that gives its own host name this address could read the log (see sameOrigin).
	if s.opt.Access == nil && fromBrowser(r) && !ownHost(s.opt.Names, r.Host) {
		refuse(w, notOurName(r.Host), http.StatusForbidden)
		return
	}
	var req adminapi.GetDebugFile
	if err := adminapi.Parse(r, &req); err != nil {
		writeError(w, err)
		return
	}
	text, err := s.opt.Source.DebugFile(r.Context(), *req.Node, req.File)
	if err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff") // the log has texts of clients
	_, _ = w.Write(text)                                // an error means that the client is gone
}

func getLogLevel(ctx context.Context, src Source, r adminapi.GetLogLevel) (adminapi.LogLevel, error) {
	return src.LogLevel(ctx, *r.Node, "", 0)
}

func setLogLevel(ctx context.Context, src Source, r adminapi.SetLogLevel) (adminapi.LogLevel, error) {
	return src.LogLevel(ctx, *r.Node, r.Level, *r.Seconds)
}
