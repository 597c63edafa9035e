package broker

import (
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/demotion"
	"chronik/internal/server/complaints"
)

// makeJudge makes the part that decides which nodes should lead.
func (s *session) makeJudge() {
	s.complaints = complaints.New(s.self, s.wire.Heard)
	s.judge = demotion.New(demotion.Options{
		Self: s.self, Demote: s.cfg.Cluster.DemoteSickNodes, FS: s.b.fs, DataDir: s.cfg.Node.DataDir,
		LogDir: s.cfg.Raftlog.Dir, LogWriting: s.rlog.Writing, Work: s.work, Unreachable: s.complaints.Unreachable,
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
