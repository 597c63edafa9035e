package broker

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"chronik/internal/cluster/clock"
	"chronik/internal/cluster/groupconfig"
	"chronik/internal/cluster/leaders"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/metadata"
	"chronik/internal/coordinator/group"
	"chronik/internal/coordinator/group/events"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/bucket"
	"chronik/internal/raft/raftlog"
	"chronik/internal/raft/snapshot"
	"chronik/internal/schema/registry"
	"chronik/internal/security/audit"
	"chronik/internal/server/auth"
	"chronik/internal/server/health"
	"chronik/internal/server/kafka"
	"chronik/internal/server/producerids"
	"chronik/internal/server/redrive"
	"chronik/internal/server/validation"
	"chronik/internal/server/wire"
	"chronik/internal/storage/diskguard"
	"chronik/internal/storage/segment"
)

// open opens the data directory and the raftlog. So it finds all errors that concern this machine alone.
func (b *Broker) open(ls *listeners) (_ *session, err error) {
	cfg := b.opt.Config
	budget := cfg.Budget()
	groups := groupconfig.NewNode(cfg)
	s := &session{
		b:           b,
		cfg:         cfg,
		log:         b.log,
		node:        cfg.Node.ID,
		ls:          ls,
		clock:       clock.New(b.opt.Wall),
		meta:        metadata.NewNodeCache(groups),
		storage:     storage{handles: segment.NewHandles(0)},
		clientSide:  clientSide{quota: wire.NewBudget(budget.Requests), responses: wire.NewBudget(budget.Responses)},
		fatal:       make(chan error, 4),
		metaCurrent: make(chan struct{}),
	}
	s.features = metadata.NewFeatures(s.node, s.meta.Image, s.metaCurrent)
	s.served = &served{
		groupOptions: group.Options{
			Events: &events.History{}, BeforeCommit: func(o group.CommittedOffset) { s.lag.BeforeCommit(o) },
			Wall: s.clock.Now, Reached: s.clock.Reached, OffsetsRetention: cfg.Group.OffsetsRetention,
			InitialDelay: cmp.Or(cfg.Group.InitialRebalanceDelay, -1), // 0 would be the default
			Cluster:      cluster{s}, NodeMembers: new(atomic.Int64), Ends: cluster{s}.ends, Classic: groups.Classic,
		},
		txnOptions: s.txnOptions,
	}
	s.limitOldPages()
	s.life, s.cancel = context.WithCancel(context.Background())
	s.guardLimits()
	s.setPhase("opening the data directory")
	s.leaders, s.lagging = leaders.New(s.node), leaders.NewLagging()
	if s.bucket, err = backup.OpenBucket(cfg.ObjectStore.URL, b.fs); err != nil {
		return nil, err
	}
	if s.bucket != nil && b.opt.Bucket != nil {
		s.bucket = b.opt.Bucket
	}
	if s.bucket != nil {
		s.requests = bucket.Counted(s.bucket)
		s.bucket = s.requests
	}
	if s.dataDir, err = s.lockDataDir(); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = s.dataDir.Close() // the first error counts
		}
	}()
	maxLog := s.maxLogBytes()
	s.disk = diskguard.New(s.fs, cfg.Node.DataDir, s.logParent(), s.quota,
		raftlog.FileBytes(maxLog, int64(cfg.Raftlog.FileBytes)), s.log)
	s.disk.WriteFailed = func() bool { return s.noSpace.Swap(false) }
	if s.rlog, err = s.openLog(maxLog); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = s.rlog.Close()
		}
	}()
	if s.memory, err = membership.OpenMemory(s.rlog); err != nil {
		return nil, err
	}
	_ = s.disk.Look() // its job repeats this, and reports an error
	s.makeKafka()
	if err := s.openGroups(); err != nil {
		return nil, err
	}
	return s, nil
}

// makeKafka makes the servers for Kafka's protocol.
func (s *session) makeKafka() {
	budget := s.cfg.Budget()
	s.audit = audit.New(s.log)
	s.logins = auth.NewLogins(s.cfg, s.meta.Image, s.audit, s.b.loginCounts, s.log)
	s.accessLease = auth.NewLease(&s.self)
	s.producerLimit = producerids.New(producerids.Options{
		Self: &s.self, Partitions: &s.served.partitions, Usage: &s.usage, Max: s.cfg.MaxProducerIDs(),
	})
	s.validator = validation.New(validation.Options{
		Node: s.node, Logger: s.log,
		Ask: func(ctx context.Context, r *registry.Request) registry.Answer { return s.schemas.Ask(ctx, r) },
	})
	s.redrives = redrive.New(s.clientOf, s.log)
	s.kafka = kafka.NewHandler(kafka.Options{
		Cluster: cluster{s}, Metrics: s.b.kafka, Wall: s.b.opt.Wall, AppendTime: s.clock.Now,
		Logger: s.log, Audit: s.audit, Producers: s.producerLimit, Validator: s.validator,
		CoordinatorLimits: s.coordinatorLimits(),
		Yield:             snapshot.NewEagerYield(s.b.traffic.Waits(), int64(s.cfg.Kafka.YieldBytesPerSecond)).Wait,
		SessionBytes:      budget.Sessions,
		Decompressions:    budget.Decompressions(),
		LeaseExpired:      s.accessLease.Expired,
		Redrives:          s.redrives,
	})
	s.meter = s.b.traffic.Measure(s.kafka, s.node, s.meta)
	s.wire = wire.NewServer(wire.Options{
		Handler: s.kafka.Guard(s.meter), Observe: s.meter.Observe,
		Memory: s.quota, Responses: s.responses, Backlog: wire.NewBacklog(budget.Requests), AwaitRoom: s.awaitRoom,
		MaxConns: s.maxConns(), Logins: s.logins, Admit: s.kafka.Admit, Logger: s.log,
		MaxConnsPerIP: s.cfg.Kafka.MaxConnectionsPerIP, MaxConnsOf: s.cfg.ConnectionOverrides(),
	})
	s.usage.Include(s.wire.ConnectionUsage)
	s.usage.Include(s.wire.LogUsage)
	s.inside = newInside(s.kafka, budget.Responses/2, s.log)
}

// run starts the session's work in order. It returns the reason why the session ended.
func (s *session) run(parent context.Context) error {
	ctx, cancel := context.WithCancel(parent)
	context.AfterFunc(s.life, cancel)
	s.files.mayWait.Store(true)
	s.tasks.Go(func() { s.self.Jobs.Run(ctx, s.disk.Job()) })
	s.tasks.Go(func() { s.self.Jobs.Run(ctx, s.validator.Job()) })
	s.tasks.Go(func() { s.space.Run(ctx) })
	s.tasks.Go(func() { s.watchFiles(ctx) })
	s.tasks.Go(func() { s.history.Run(ctx) })
	s.tasks.Go(func() { s.lag.Run(ctx) })
	stopWatch := s.meta.Watch(func(_, _ *metadata.Image) {
		s.changed.Notify()
		s.controller.ReconcileSoon()
	})
	defer stopWatch()
	s.tr.Start()
	s.tasks.Go(func() { s.b.certs.WatchNodes(ctx, s.tr, s.meta) })
	s.tasks.Go(func() { s.member.Watch(ctx) })
	s.tasks.Go(func() { s.gossip.Run(s.life) })
	s.tasks.Go(func() { s.clock.Run(ctx, s.self) })
	s.tasks.Go(func() { s.judge.Run(s.life) }) // a stop may wait for a disk that hangs
	s.tasks.Go(func() { s.observe.Run(ctx) })
	errs := make(chan error, 1)
	s.tasks.Go(func() { errs <- s.start(ctx) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case err := <-s.fatal:
			return err
		case err := <-errs:
			if err != nil {
				return err
			}
			errs = nil // started
		}
	}
}

// start does all steps from the opened data directory to serving clients.
func (s *session) start(ctx context.Context) error {
	began := time.Now()
	if err := s.member.Join(ctx); err != nil {
		return err
	}
	if err := s.adoptAll(); err != nil {
		return err
	}
	s.member.ReleaseAll()
	s.tasks.Go(func() { s.controller.Run(ctx) })
	s.controller.ReconcileSoon()
	s.setPhase(phaseMetadata)
	if err := s.member.AwaitMetadata(ctx); err != nil {
		return err
	}
	s.setPhase("registering")
	if err := s.member.Register(ctx); err != nil {
		return err
	}
	s.member.PublishListeners(ctx, furtherListeners(s.cfg))
	s.clock.Compare(ctx, s.self)
	s.tasks.Go(func() { s.upgrades().Run(ctx) })
	s.tasks.Go(func() { s.upkeep.Run(ctx) })
	s.tasks.Go(func() { s.producerLimit.Run(ctx) })
	s.tasks.Go(func() { s.txns.Run(ctx) })
	s.tasks.Go(func() { s.shareLink.Run(ctx) })
	s.tasks.Go(func() { s.shareView.Run(ctx) })
	if !s.b.opt.Drill {
		s.tasks.Go(func() { s.mirrors.Run(ctx) })
	}
	s.tasks.Go(func() { s.member.WatchSuccessor(ctx) })
	if err := s.backup.Open(); err != nil {
		return err
	}
	s.tasks.Go(func() { s.backup.Run(ctx) })
	s.tasks.Go(func() { s.tiers.Run(ctx) })
	s.tasks.Go(func() { s.clones.Run(ctx) })
	s.startProducers()
	s.tasks.Go(func() { s.clients.Run(ctx) })
	<-s.clients.FirstUserTried()
	s.tasks.Go(func() { s.self.Jobs.Run(ctx, s.accessLease.Job()) })
	s.tasks.Go(func() { s.sendClientsAway(ctx) })
	s.serveKafka()
	s.serveLocal()
	s.tasks.Go(func() { _ = s.inside.server.Serve(s.inside) }) // until stop
	s.serving.Store(true)
	s.setPhase("serving")
	s.log.Info("serving Kafka clients", "addr", s.cfg.Kafka.Listen, "advertised", s.cfg.AdvertisedAddr(), "version",
		s.b.opt.Version, "took", time.Since(began))
	if has, limit := s.meta.Image().LimitedReplicas()[s.node], s.cfg.MaxReplicas(); has > limit {
		s.log.Warn("this node has more replicas than its limit", "replicas", has, "limit", limit,
			"memory", s.cfg.Budget().Total)
	}
	return nil
}

// adoptAll makes the serving side of every replica available.
func (s *session) adoptAll() error {
	for _, r := range s.host.Replicas() {
		if err := s.served.add(r, s.log); err != nil {
			return err
		}
	}
	return nil
}

// stop stops everything in order: clients, groups, peers, log.
func (s *session) stop(ctx context.Context) {
	s.setPhase(health.Stopping)
	s.serving.Store(false)
	s.warnOfHangingStop()
	defer context.AfterFunc(ctx, s.endWaits)()
	s.shares.Stopping()
	short, cancel := context.WithTimeout(ctx, 2*time.Second)
	s.redrives.Close()
	_ = s.inside.Close()
	_ = s.inside.server.Close(short)
	_ = s.wire.Close(short) // connections that do not end in time are cut
	cancel()
	closeAll(s.ls.kafka)
	s.remote.Close()
	s.shares.Close()
	if err := s.host.Stop(ctx); err != nil {
		s.log.Warn("groups stopped", "err", err)
	}
	s.cancel()
	s.served.close()
	s.tr.Close()
	s.txns.Lost(0)
	s.tasks.Wait()
	s.member.Wait()
	s.clients.Wait()
	s.controller.Wait()
	if err := s.server.Close(); err != nil {
		s.log.Warn("snapshot server closed", "err", err)
	}
	if s.rlog.Err() == nil {
		s.memory.Save(nil)
	}
	if err := s.rlog.Close(); err != nil {
		s.log.Error("raftlog closed", "err", err)
	}
	s.audit.Close()
	s.log.Info("stopped")
}
