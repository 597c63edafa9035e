package etcdraft

import (
	"context"
	"fmt"
	"log/slog"

	"go.etcd.io/raft/v3"

	"chronik/internal/base/ident"
)

// Limits of one group's RawNode. All but maxInflightMsgs are bytes of entries.
const (
	// MaxSizePerMsg bounds an append with more than one entry.
	MaxSizePerMsg = 1 << 20
	// MaxCommittedReady bounds the entries that raft has handed out to apply and not heard of again.
	MaxCommittedReady = 8 << 20
	// MaxUnreported bounds the applied entries of which raft is not informed yet. Inequality: far less than
	// MaxCommittedReady, at which raft hands out no more entries to apply.
	MaxUnreported = MaxCommittedReady / 8

	maxInflightMsgs = 256
	maxUncommitted  = 64 << 20
)

// Config is what differs between the RawNodes of replicas.
type Config struct {
	Replica ident.ReplicaID
	// Applied is the index of the last entry that the state machine has.
	Applied ident.Index
	// ElectionTicks is the election timeout. Each tick is a heartbeat.
	ElectionTicks int
	// MaxInflightBytes is at least MaxSizePerMsg.
	MaxInflightBytes int64
	Logger           *slog.Logger
}

// NewRawNode starts raft on a storage. Its writes are asynchronous: they come as messages to the local append and apply
// threads. Where the library would end the process, the node panics with an error.
func NewRawNode(c Config, storage raft.Storage) (*raft.RawNode, error) {
	return raft.NewRawNode(&raft.Config{
		ID:            uint64(c.Replica),
		ElectionTick:  c.ElectionTicks,
		HeartbeatTick: 1,
		Storage:       storage,
		Applied:       uint64(c.Applied),

		AsyncStorageWrites:        true,
		MaxSizePerMsg:             MaxSizePerMsg,
		MaxCommittedSizePerReady:  MaxCommittedReady,
		MaxUncommittedEntriesSize: maxUncommitted,
		MaxInflightMsgs:           maxInflightMsgs,
		MaxInflightBytes:          uint64(c.MaxInflightBytes),
		CheckQuorum:               true,
		PreVote:                   true,
		DisableProposalForwarding: true,
		StepDownOnRemoval:         true,
		Logger:                    &raftLogger{log: c.Logger},
	})
}

// State is a replica's place in its group, as of the last Ready that was handled. Only the replica changes it, and its
// parts get a copy.
type State struct {
	Role raft.StateType
	// Lead is the leader, or raft.None.
	Lead uint64
	Term ident.Term
	// Last is the last index of the log.
	Last ident.Index
}

// IsLeader reports whether the replica leads. It may not serve yet.
func (s State) IsLeader() bool { return s.Role == raft.StateLeader }

// IsFollower reports whether the replica follows, with or without a known leader.
func (s State) IsFollower() bool { return s.Role == raft.StateFollower }

// raftPanic replaces raft's Panicf: the worker recovers it and quarantines only this replica.
type raftPanic struct{ text string }

// Error implements error.
func (p raftPanic) Error() string { return "raft: " + p.text }

// raftLogger passes on raft's log lines. Raft's Info becomes Debug, because this package logs the same events once
// and with keys. Lines are formatted only if their level is enabled.
type raftLogger struct{ log *slog.Logger }

func (l *raftLogger) logLazily(level slog.Level, text func() string) {
	if l.log.Enabled(context.Background(), level) {
		l.log.Log(context.Background(), level, text())
	}
}

func (l *raftLogger) print(level slog.Level, v []any) {
	l.logLazily(level, func() string { return fmt.Sprint(v...) })
}

func (l *raftLogger) printf(level slog.Level, format string, v []any) {
	l.logLazily(level, func() string { return fmt.Sprintf(format, v...) })
}

// The methods of raft.Logger.

func (l *raftLogger) Debug(v ...any)                   { l.print(slog.LevelDebug, v) }
func (l *raftLogger) Debugf(format string, v ...any)   { l.printf(slog.LevelDebug, format, v) }
func (l *raftLogger) Info(v ...any)                    { l.print(slog.LevelDebug, v) }
func (l *raftLogger) Infof(format string, v ...any)    { l.printf(slog.LevelDebug, format, v) }
func (l *raftLogger) Warning(v ...any)                 { l.print(slog.LevelDebug, v) }
func (l *raftLogger) Warningf(format string, v ...any) { l.printf(slog.LevelDebug, format, v) }
func (l *raftLogger) Error(v ...any)                   { l.print(slog.LevelWarn, v) }
func (l *raftLogger) Errorf(format string, v ...any)   { l.printf(slog.LevelWarn, format, v) }
func (l *raftLogger) Fatal(v ...any)                   { panic(raftPanic{fmt.Sprint(v...)}) }
func (l *raftLogger) Fatalf(format string, v ...any)   { panic(raftPanic{fmt.Sprintf(format, v...)}) }
func (l *raftLogger) Panic(v ...any)                   { panic(raftPanic{fmt.Sprint(v...)}) }
func (l *raftLogger) Panicf(format string, v ...any)   { panic(raftPanic{fmt.Sprintf(format, v...)}) }
