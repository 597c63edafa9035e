package broker

import (
	"chronik/internal/base/ident"
	"chronik/internal/base/jobs"
	"chronik/internal/cluster/feature"
	"chronik/internal/objstore/stores"
)

func (s *session) newJobRunner() *jobs.Runner {
	storeFails := func() bool { return s.backup.Fails() } // s.backup is made later
	return jobs.NewRunner(s.log, map[jobs.Need]jobs.Resource{
		jobs.Majority:    {Lacking: s.cannotCommit},
		jobs.ObjectStore: {Lacking: storeFails, Explain: stores.Explain},
	})
}

// cannotCommit reports whether changes may fail for a reason that 'chronik health' shows already.
func (s *session) cannotCommit() bool {
	meta := s.host.Replica(ident.MetaRaftGroup)
	if meta == nil || !s.controller.Alive(meta.Status().LeaderNode) {
		return true
	}
	// Older nodes refuse new commands, and an upgrade must not wait for a job that waits for the upgrade.
	return s.disk.Full() || len(s.features.OlderNodes(feature.Latest)) > 0
}
