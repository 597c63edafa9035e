package broker

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"math"
	"path"

	"chronik/internal/base/codec"
	"chronik/internal/base/config"
	"chronik/internal/base/hint"
	"chronik/internal/base/vfs"
	"chronik/internal/cluster/identity"
	"chronik/internal/cluster/losses"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
	"chronik/internal/raft/raftlog"
	"chronik/internal/storage/cleaner"
	"chronik/internal/storage/diskguard"
	"chronik/internal/storage/partition"
)

// storage is the data directory with the raftlog.
type storage struct {
	cfg *config.Config
	log *slog.Logger
	// fs is the file system without the guards of hostLimits.
	fs vfs.FS

	dataDir *identity.DataDir
	disk    *diskguard.Disk
	raftlog *raftlog.Log
	memory  *membership.Memory
	losses  *losses.Notes
	// renewOnClose gives the data directory a new identity after the log has closed, while it is still locked.
	renewOnClose bool
}

// addStorage locks the data directory and recovers the raftlog.
func addStorage(n *node, meta *metadataState, limits *hostLimits) (_ *storage, err error) {
	s := &storage{cfg: n.cfg, log: n.log, fs: n.process.opt.FS}
	if s.dataDir, err = lockDataDir(n.cfg, limits); err != nil {
		return nil, err
	}
	n.OnClose(s.closeDataDir)
	if err := s.dataDir.Corruption(); err != nil {
		n.log.Error("restored store.id from its copy", "err", err)
		n.process.metrics.corruption.AddIdentity(err)
	}
	n.admin.ClusterID = s.dataDir.ClusterID

	maxLog := s.maxLogBytes()
	s.disk = diskguard.New(limits.fs, n.cfg.Node.DataDir, s.logParent(), limits.requests,
		raftlog.FileBytes(maxLog, int64(n.cfg.Raftlog.FileBytes)), n.log)
	s.disk.WriteFailed = func() bool { return limits.noSpace.Swap(false) }

	if s.raftlog, err = s.openLog(limits, maxLog, n.process.metrics.corruption.AddLog); err != nil {
		return nil, err
	}
	n.OnClose(func() error {
		// A node that has failed to open has learned nothing.
		if !n.openedAt.IsZero() && s.raftlog.Err() == nil {
			s.memory.Save(nil)
		}
		s.checkLogNames()
		if err := s.raftlog.Close(); err != nil {
			n.log.Error("raftlog closed", "err", err)
		}
		return nil
	})
	if s.memory, err = membership.OpenMemory(s.raftlog); err != nil {
		return nil, err
	}

	// A node that its peers refuse does not rewrite the log of an earlier release.
	n.GoEarly(func(ctx context.Context) {
		select {
		case <-meta.current:
			s.raftlog.UseParity()
		case <-ctx.Done():
		}
	})

	_ = s.disk.Look() // its job repeats this, and reports an error
	n.Go(n.runJob(s.disk.Job()))
	n.addMetrics(s.disk.Collect)
	return s, nil
}

// checkLogNames has the log write its removed files again before it closes, unless the data directory was emptied.
func (s *storage) checkLogNames() {
	if _, err := s.fs.Stat(s.replicasDir()); err != nil || s.raftlog.Err() != nil {
		return
	}
	if err := s.raftlog.CheckNames(); err != nil {
		s.log.Error("cannot check whether the files of the raftlog still exist", "err", err)
	}
}

// lockDataDir opens the data directory. Each start writes its identity file, for which a ballast may have to make room.
func lockDataDir(cfg *config.Config, limits *hostLimits) (*identity.DataDir, error) {
	dir, err := openDataDir(limits.waitingFS, cfg)
	if vfs.IsNoSpace(err) && diskguard.MakeRoomForStart(limits.fs, cfg.Node.DataDir) {
		return openDataDir(limits.waitingFS, cfg)
	}
	return dir, err
}

func (s *storage) closeDataDir() error {
	var err error
	if s.renewOnClose {
		err = s.renewDataDir()
	}
	return errors.Join(err, s.dataDir.Close())
}

func (s *storage) scrubIdentity(corruption *cleaner.Corruption) error {
	found, err := s.dataDir.Scrub()
	if found != nil {
		s.log.Error("store.id or its copy is corrupt: the node writes both again", "err", found)
		corruption.AddIdentity(found)
	}
	return err
}

// openDataDir opens the data directory. Its errors have advice.
func openDataDir(fs vfs.FS, cfg *config.Config) (*identity.DataDir, error) {
	if refusal := identity.CheckFormatted(fs, cfg); refusal != nil {
		return nil, refusal
	}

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
		advice = identity.WrongNodeHint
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

// maxLogBytes returns the limit of the raftlog: raftlog.max_bytes, and at most a quarter of each disk. On a small disk,
// the log and the reserve for it would otherwise leave no room for records.
func (s *storage) maxLogBytes() int64 {
	limit := int64(s.cfg.Raftlog.MaxBytes)
	for _, dir := range []string{s.cfg.Node.DataDir, s.logParent()} {
		u, err := s.fs.GetDiskUsage(dir)
		if quarter := int64(u.TotalBytes / 4); err == nil && quarter > 0 && quarter < limit {
			s.log.Info("the raftlog may take a quarter of this small disk", "bytes", quarter, "raftlog.max_bytes",
				int64(s.cfg.Raftlog.MaxBytes), "dir", dir)
			limit = quarter
		}
	}
	return limit
}

// openLog opens the raftlog. A data directory without its log, or a log of another data directory, is lost (correctness
// rule 9). So is one whose log cannot bound the terms that it has lost, if other nodes can rebuild it.
func (s *storage) openLog(limits *hostLimits, maxBytes int64, onCorruption func(error)) (*raftlog.Log, error) {
	if why := s.dataDir.Mismatch(); why != "" {
		s.log.Error("the node has a new identity, and waits for its cluster", "err", why)
	}

	opts := raftlog.Options{
		FS: limits.waitingFS, StopWaiting: limits.waits.Done(), Dir: s.dataDir.LogDir(), Root: s.cfg.Node.DataDir,
		DirectoryID: s.dataDir.ID(), Create: s.dataDir.Blank(), HasPeers: s.cfg.HasPeers(),
		MaxBytes: maxBytes, FileBytes: int64(s.cfg.Raftlog.FileBytes), UseReserve: s.disk.MoveBallast, Logger: s.log,
		WriteOnce: s.cfg.Raftlog.WriteOnceBytes > 0, LeastRun: int64(s.cfg.Raftlog.WriteOnceBytes),
		Crowded: s.disk.Tight, CacheBytes: s.cfg.Budget().LogCache, OnCorruption: onCorruption,
	}

	l, err := raftlog.Open(opts)
	isLost := errors.Is(err, raftlog.ErrMissing) || errors.Is(err, raftlog.ErrForeign)
	if isLost {
		s.log.Error("raftlog does not belong to the data directory, which is lost and gets a new identity", "err", err)
	} else if isLost = errors.Is(err, raftlog.ErrCorrupt) && s.cfg.HasPeers(); isLost {
		s.log.Error("raftlog is corrupt beyond repair: the node keeps it, and rejoins with a new identity", "err", err)
		onCorruption(err)
	}
	if isLost {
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
	if rec.Loss != nil {
		s.log.Error("raftlog has lost writes: the node is unsure, and its votes count only with those of all other voters",
			"err", rec.Loss)
		onCorruption(rec.Loss)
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
func (s *storage) logParent() string { return cmp.Or(s.cfg.Raftlog.Dir, s.cfg.Node.DataDir) }

// renewDataDir gives the data directory a new identity. Its log is renamed, not removed: if this is the last disk of
// its cluster, 'chronik cluster recover' can still use it. In raftlog.dir, each identity has its own name for the log.
func (s *storage) renewDataDir() error {
	aside := identity.LostLogDir(s.cfg.Node.DataDir, s.dataDir.ID())
	if err := s.dataDir.Renew(); err != nil || s.cfg.Raftlog.Dir != "" {
		return err
	}
	if err := s.fs.Rename(s.dataDir.LogDir(), aside); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return vfs.SyncDir(s.fs, s.cfg.Node.DataDir)
}

func (s *storage) replicasDir() string { return path.Join(s.cfg.Node.DataDir, "replicas") }

func (s *storage) replayDir() string { return path.Join(s.cfg.Node.DataDir, "replay") }

// freeDiskBytes returns how many more bytes the data directory can take before the node is short of space.
func (s *storage) freeDiskBytes() int64 {
	_, free := s.disk.Size()
	if free < 0 {
		return math.MaxInt64
	}
	return max(0, free-2*s.disk.Reserve())
}

// ownProducers returns the producer ids of this cluster.
func (s *storage) ownProducers() (ids partition.IDRange) {
	ids.From, ids.To = metadata.ProducerRange(s.dataDir.ClusterID())
	return ids
}
