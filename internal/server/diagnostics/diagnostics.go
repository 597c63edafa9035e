// Package diagnostics has a node's own files for a debug bundle, and changes the level of its log.
//
// Nothing here waits for a majority or a Raft group, or writes to a disk, because they may be the problem. Each
// file is made from a list of what it may have. Any node passes a request on to another one, whose admin address the
// operator may not reach.
package diagnostics

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/config"
	"chronik/internal/base/ident"
	"chronik/internal/base/nodelog"
	"chronik/internal/client/adminapi"
	"chronik/internal/cluster/peers"
)

// Service answers for one node.
type Service struct {
	peers.Self
	Config  *config.Config
	Version string
	// Logs is nil if the node does not own the log of its process.
	Logs *nodelog.Log
}

// levelRequest changes the level. Without one, it only asks.
type levelRequest struct {
	Level   string `json:"level,omitempty"`
	Seconds int32  `json:"seconds,omitempty"`
}

var (
	methodFile  = peers.Method[string, []byte]{Name: "debug.file", Timeout: 10 * time.Second}
	methodLevel = peers.Method[levelRequest, adminapi.LogLevel]{Name: "debug.log_level", Timeout: 2 * time.Second}
)

var errNoLog = api.Errorf(api.ErrRefused, "this node runs inside another command, and has no log of its own")

// AddMethods adds the methods that the Service answers.
func (s *Service) AddMethods(m peers.Methods) {
	methodFile.Handle(m, s.ownFile)
	methodLevel.Handle(m, s.ownLevel)
}

// File returns a file of a node. Node 0 is this one.
func (s *Service) File(ctx context.Context, node int32, name string) ([]byte, error) {
	return ask(ctx, s, methodFile, node, name)
}

// LogLevel returns the level of a node's log. Unless level is empty, it first changes it for so many seconds.
func (s *Service) LogLevel(ctx context.Context, node int32, level string, seconds int32) (adminapi.LogLevel, error) {
	if _, err := levelNamed(cmp.Or(level, "reset"), 0); err != nil { // the error of another node would lose its type
		return adminapi.LogLevel{}, err
	}
	return ask(ctx, s, methodLevel, node, levelRequest{level, seconds})
}

func ask[R, A any](ctx context.Context, s *Service, m peers.Method[R, A], node int32, req R) (A, error) {
	id := cmp.Or(ident.NodeID(node), s.Node)
	answer, err := m.Ask(ctx, s.Self, id, req)
	if err != nil && id != s.Node {
		err = api.Mark(fmt.Errorf("node %d: %w", id, err), api.ErrUnavailable)
	}
	return answer, err
}

func (s *Service) ownFile(_ context.Context, name string) (text []byte, err error) {
	switch name {
	case "node.json":
		text, err = s.nodeFile()
	case "settings.json":
		text, err = s.settingsFile()
	case "host.txt":
		text = s.hostFile()
	case "log.txt":
		if s.Logs == nil {
			return nil, errNoLog
		}
		text = s.Logs.Recent()
	default:
		err = api.Errorf(api.ErrNotFound, "there is no file %.100q", name)
	}
	return nodelog.RedactURLs(text), err
}

func (s *Service) ownLevel(_ context.Context, req levelRequest) (adminapi.LogLevel, error) {
	if s.Logs == nil {
		return adminapi.LogLevel{}, errNoLog
	}
	if req.Level != "" {
		level, err := levelNamed(req.Level, s.Logs.Configured())
		if err != nil {
			return adminapi.LogLevel{}, err
		}
		d := time.Duration(req.Seconds) * time.Second
		s.Logs.SetLevel(level, d)
		log := s.Log.With("audit", true, "to", levelName(level))
		if level != s.Logs.Configured() {
			log = log.With("for", d)
		}
		log.Info("log level changed")
	}
	level, left := s.Logs.Level()
	return adminapi.LogLevel{
		Node: int32(s.Node), Level: levelName(level), Configured: levelName(s.Logs.Configured()),
		SecondsLeft: int32(math.Ceil(left.Seconds())),
	}, nil
}

func levelName(level slog.Level) string { return strings.ToLower(level.String()) }

func levelNamed(name string, configured slog.Level) (slog.Level, error) {
	if name == "reset" {
		return configured, nil
	}
	for _, level := range []slog.Level{slog.LevelDebug, slog.LevelInfo, slog.LevelWarn, slog.LevelError} {
		if levelName(level) == name {
			return level, nil
		}
	}
	return 0, api.Errorf(api.ErrInput, "level=%.100q: want debug, info, warn, error or reset", name)
}
