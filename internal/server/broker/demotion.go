package broker

import (
	"chronik/internal/base/api"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/demotion"
	"chronik/internal/server/complaints"
)

// makeJudge makes the part that decides which nodes should lead.
func (s *session) makeJudge() {
	s.complaints = complaints.New(s.self, s.wire.Heard)
	s.judge = demotion.New(demotion.Options{
		Self: s.self, Demote: s.cfg.Cluster.DemoteSickNodes, FS: s.fs, DataDir: s.cfg.Node.DataDir,
		LogDir: s.cfg.Raftlog.Dir, LogWriting: s.rlog.Writing, Work: s.work, Unreachable: s.complaints.Unreachable,
		Rejoining: func() bool { return s.observe.Rejoining() },
	})
}

// work returns what the node has done since its start.
func (s *session) work() (w demotion.Work) {
	if s.b.fs == vfs.Default { // a simulation must not depend on its real process
		w.Processor, w.DiskBytes = processUsage()
	}
	w.NetworkBytes = s.b.traffic.Bytes()
	for _, p := range s.tr.Peers() {
		w.NetworkBytes += int64(p.BytesSent + p.BytesReceived)
	}
	return w
}

// warnOfHangingStop says why a stop will not end.
func (s *session) warnOfHangingStop() {
	if sick := s.judge.Sickness(s.node); sick != nil && sick.Cause == api.DiskStalled && sick.RecoverySeconds == 0 {
		s.log.Warn("this node cannot stop before its disk answers", "evidence", sick.Text,
			"hint", "it is safe to kill the process, or to switch the machine off")
	}
}
