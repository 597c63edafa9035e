package broker

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"chronik/internal/base/codec"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/feature"
	"chronik/internal/cluster/identity"
	"chronik/internal/raft/raftlog"
)

// openDataDir opens the data directory. Its errors have advice.
func openDataDir(fs vfs.FS, cfg *config.Config) (*identity.DataDir, error) {
	s, err := identity.OpenDataDir(fs, cfg.Node.DataDir, cfg.Raftlog.Dir, cfg.Node.ID)
	msg, advice := "cannot open the data directory", ""
	switch {
	case err == nil:
		return s, nil
	case hint.Of(err) != "":
		return nil, err
	case errors.Is(err, identity.ErrInUse):
		advice = "is the node running already? each node needs its own node.data_dir"
	case errors.Is(err, identity.ErrWrongNode):
		advice = "node.id or node.data_dir is wrong"
	case errors.Is(err, identity.ErrRecovering):
		advice = "run the same 'chronik cluster recover' or 'chronik backup restore' again: it finishes what it began"
	case errors.Is(err, codec.ErrNewer):
		advice = "the data directory stays as it is"
	case errors.Is(err, identity.ErrCorrupt):
		advice = hint.Rebuild(cfg.Node.DataDir, cfg.HasPeers())
	default:
		msg += " " + cfg.Node.DataDir
		advice = "node.data_dir must be a writable directory on a disk with space"
	}
	return nil, &hint.Error{Msg: msg, Err: err, Hint: advice}
}

// limitOldPages lets old records take a quarter of the memory in the page cache.
func (s *session) limitOldPages() {
	if s.b.opt.Memory == 0 {
		return
	}
	if err := vfs.CheckIsCached(); err != nil {
		s.log.Warn("reads are slower, because the node cannot see which records are in the page cache", "err", err,
			"hint", "allow the system call mincore, for example in SystemCallFilter of systemd")
		return
	}
	s.handles.LimitOldPages(s.b.opt.Memory / 4)
}

// maxLogBytes returns the limit of the raftlog: raftlog.max_bytes, and at most a quarter of each disk. On a small disk,
// the log and the reserve for it would otherwise leave no room for records.
func (s *session) maxLogBytes() int64 {
	limit := int64(s.cfg.Raftlog.MaxBytes)
	for _, dir := range []string{s.cfg.Node.DataDir, s.logParent()} {
		u, err := s.b.fs.GetDiskUsage(dir)
		if quarter := int64(u.TotalBytes / 4); err == nil && quarter > 0 && quarter < limit {
			s.log.Info("the raftlog may take a quarter of this small disk", "bytes", quarter, "raftlog.max_bytes",
				int64(s.cfg.Raftlog.MaxBytes), "dir", dir)
			limit = quarter
		}
	}
	return limit
}

// openLog opens the raftlog. A data directory without its log, or a log of another data directory, is lost (correctness
// rule 9).
func (s *session) openLog(maxBytes int64) (*raftlog.Log, error) {
	if why := s.dataDir.Mismatch(); why != "" {
		s.log.Error("the node has a new identity, and waits for its cluster", "err", why)
	}
	opts := raftlog.Options{
		FS: s.waitingFS, StopWaiting: s.waits.Done(), Dir: s.dataDir.LogDir(), Root: s.cfg.Node.DataDir,
		DirectoryID: s.dataDir.ID(), Create: s.dataDir.Blank(),
		MaxBytes: maxBytes, FileBytes: int64(s.cfg.Raftlog.FileBytes), UseReserve: s.disk.MoveBallast, Logger: s.log,
		WriteOnce: s.cfg.Raftlog.WriteOnceBytes > 0, LeastRun: int64(s.cfg.Raftlog.WriteOnceBytes), Convert: true,
		Crowded: s.disk.Tight, CacheBytes: s.cfg.Budget().LogCache,
		Upgraded: func() bool { return s.features.Supports(feature.RaftlogV3) },
	}
	l, err := raftlog.Open(opts)
	if errors.Is(err, raftlog.ErrMissing) || errors.Is(err, raftlog.ErrForeign) {
		s.log.Error("raftlog does not belong to the data directory, which is lost and gets a new identity", "err", err)
		if err := s.renewDataDir(); err != nil {
			return nil, err
		}
		opts.Dir, opts.DirectoryID, opts.Create = s.dataDir.LogDir(), s.dataDir.ID(), true
		l, err = raftlog.Open(opts)
	}
	if err != nil {
		return nil, &hint.Error{Msg: "cannot open the raftlog in " + opts.Dir, Err: err, Hint: raftlogAdvice(err, s.cfg)}
	}
	rec := l.Recovery()
	s.log.Info("opened raftlog", "files", rec.Files, "scanned", rec.Scanned, "lsn", rec.LastLSN, "took", rec.Took)
	if rec.Converted {
		s.log.Info("converted the raftlog to version 1, because raftlog.write_once_bytes is 0")
	}
	return l, nil
}

// raftlogAdvice returns the advice for an error of raftlog.Open.
func raftlogAdvice(err error, cfg *config.Config) string {
	switch {
	case errors.Is(err, codec.ErrNewer): // nothing is lost
		return "the data directory stays as it is"
	case errors.Is(err, raftlog.ErrCorrupt):
		return hint.Rebuild(cfg.Node.DataDir, cfg.HasPeers())
	}
	return hint.KeepData(cfg.Node.DataDir)
}

// logParent returns the directory that has the directory of the raftlog.
func (s *session) logParent() string { return cmp.Or(s.cfg.Raftlog.Dir, s.cfg.Node.DataDir) }

// renewDataDir gives the data directory a new identity. Its log is renamed, not removed: if this is the last disk of
// its cluster, 'chronik cluster recover' can still use it. In raftlog.dir, each identity has its own name for the log.
func (s *session) renewDataDir() error {
	aside := fmt.Sprintf("%s.lost-%s", s.dataDir.LogDir(), s.dataDir.ID())
	if err := s.dataDir.Renew(); err != nil || s.cfg.Raftlog.Dir != "" {
		return err
	}
	if err := s.b.fs.Rename(s.dataDir.LogDir(), aside); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return vfs.SyncDir(s.b.fs, s.cfg.Node.DataDir)
}

func (s *session) replicasDir() string { return path.Join(s.cfg.Node.DataDir, "replicas") }
