package broker

import (
	"context"

	"chronik/internal/client/adminapi"
	"chronik/internal/server/diagnostics"
)

func (s *session) diagnostics() *diagnostics.Service {
	return &diagnostics.Service{Self: s.self, Config: s.cfg, Version: s.b.opt.Version, Logs: s.b.opt.Logs}
}

func (v view) DebugFile(ctx context.Context, node int32, name string) ([]byte, error) {
	return v.b.session().diagnostics().File(ctx, node, name)
}

func (v view) LogLevel(ctx context.Context, node int32, level string, seconds int32) (adminapi.LogLevel, error) {
	return v.b.session().diagnostics().LogLevel(ctx, node, level, seconds)
}
