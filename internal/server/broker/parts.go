package broker

import (
	"context"
	"runtime"

	"chronik/internal/base/api"
	"chronik/internal/base/ident"
	"chronik/internal/client/operate"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/gossip"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/deadletter"
	"chronik/internal/coordinator/share/sharerpc"
	"chronik/internal/coordinator/share/shareview"
	"chronik/internal/coordinator/txn/txnrpc"
	"chronik/internal/mirror"
	"chronik/internal/mirror/link"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/tiering"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/schema/registry/router"
	"chronik/internal/server/auth"
	"chronik/internal/server/observe"
	"chronik/internal/server/traffic"
	"chronik/internal/storage/cleaner"
	"chronik/internal/storage/diskguard"
	"chronik/internal/storage/repair"
)

// openGroups makes all parts that need the data directory, and opens the groups. Nothing is sent yet, and no replica
// takes part in its group.
func (s *session) openGroups() error {
	if err := s.makeTransport(); err != nil {
		return err
	}
	s.makeJudge()
	s.makeTransfers()
	s.makeRemote()
	if err := s.makeHost(); err != nil {
		return err
	}
	s.makeTiers()
	s.makeMirrors()
	s.makeShares()
	s.makeSchemas()
	s.makeRooms()
	s.makeMethods()
	return s.host.OpenAll(s.openFunc)
}

func (s *session) makeTransport() (err error) {
	addrs := map[ident.NodeID]string{}
	for _, p := range s.cfg.Cluster.Peers {
		addrs[p.ID] = p.Addr
	}
	s.tr, err = transport.New(transport.Options{
		Node: s.node, Listen: s.ls.raft, Peers: addrs, Handler: s.b.opt.Net.receive(peerHandler{s}),
		Dial: s.b.opt.Net.Dial, TLS: s.b.certs.ForNodes(s.meta), Logger: s.log, Lateness: &s.lateness,
	})
	s.self = peers.Self{
		Cluster: cluster{s}, Node: s.node, Log: s.log, Wall: s.b.opt.Wall, Life: s.life, Metadata: s.meta,
		Leaders: s.leaders, Sender: s.tr, Methods: peers.NewMethods(), TopicSettings: topicSettings(s.cfg),
		Replication: int16(s.cfg.Cluster.ReplicationFactor), Reached: s.clock.Reached, ReplicaLimit: s.replicaLimit,
		Features: s.features, Jobs: s.newJobRunner(), FitnessOf: s.fitnessOf,
	}
	return err
}

// makeTransfers makes both ends of the snapshots that travel between nodes.
func (s *session) makeTransfers() {
	s.server = snapshot.NewServer(snapshot.ServerOptions{
		FS: s.fs, MaxConcurrent: s.cfg.Snapshot.MaxConcurrent,
		MaxBytesPerSecond: int64(s.cfg.Snapshot.MaxBytesPerSecond), Throttle: s.throttle(topicconfig.SendRate),
		Waits: s.b.traffic.RecoveryWaits(), YieldBytesPerSecond: int64(s.cfg.Snapshot.YieldBytesPerSecond),
		Produced: s.b.traffic.BytesIn, Logger: s.log,
	})
	s.receiver = snapshot.NewReceiver(snapshot.ReceiverOptions{
		FS: s.fs, MaxConcurrent: s.cfg.Snapshot.MaxConcurrent, Throttle: s.throttle(topicconfig.ReceiveRate),
		SameRack: s.sameRack, Logger: s.log,
	})
}

func (s *session) sameRack(node ident.NodeID) bool {
	other := s.meta.Image().Broker(node)
	return other != nil && other.Rack != "" && other.Rack == s.cfg.Node.Rack
}

func (s *session) makeHost() error {
	codec, err := checkpoint.ParseCompression(s.cfg.Snapshot.Compression)
	if err != nil {
		return err
	}
	keep := s.cfg.Snapshot.KeepEntries
	if keep == 0 {
		keep = -1 // raftgroup uses its default for 0
	}
	opt := raftgroup.Options{
		Node: s.node, DirectoryID: s.dataDir.ID(), FS: s.waitingFS, Dir: s.replicasDir(), Log: s.rlog,
		Sender: s.b.opt.Net.send(s.tr), Server: s.server, Receiver: s.receiver, Events: s, OnDamage: s.b.damage.Add,
		Logger: s.log, ElectionTimeout: s.cfg.Raft.ElectionTimeout, HeartbeatInterval: s.cfg.Raft.HeartbeatInterval,
		Workers: runtime.GOMAXPROCS(0), MaxInflightBytes: int64(s.cfg.Raft.MaxInflightBytes),
		Lateness:     &s.lateness,
		NeverQuiesce: !s.cfg.Raft.Quiesce, Compression: codec, Checksum: checksum, Verify: verifyStaged,
		DiskReserve: s.disk.Reserve(), DiskFull: s.disk.Refuse(s.rlog), RefusesRecords: s.disk.StaysFull,
		ShortOfSpace: s.disk.Short,
		Memory:       s.entryMemory(),
		MinReplicas:  s.minReplicas,
		OpenBackup: func(ctx context.Context, g ident.RaftGroupID, size int64) (snapshot.ChunkSource, error) {
			return s.backup.Chunks(ctx, g, size)
		},
		Repair: func(ctx context.Context, r *raftgroup.Replica, onlyKnown bool) (int, error) {
			return s.repairs.Repair(ctx, r, onlyKnown)
		},
		Succession: s.succession, Fitness: s.judge.Fitness,
		Policy: raftgroup.Policy{
			ThresholdEntries: s.cfg.Snapshot.ThresholdEntries, ThresholdBytes: int64(s.cfg.Snapshot.ThresholdBytes),
			Interval: s.cfg.Snapshot.Interval, KeepEntries: keep, HoldBytes: int64(s.cfg.Snapshot.HoldBytes),
			MaxConcurrent: s.cfg.Snapshot.MaxConcurrent,
		},
	}
	if s.b.opt.Raft != nil {
		s.b.opt.Raft(&opt)
	}
	s.host, err = raftgroup.NewHost(opt)
	if err != nil {
		return err
	}
	s.disk.OnSpace = s.host.SpaceAvailable
	return nil
}

// makeTiers makes the part that moves old segments to the object store.
func (s *session) makeTiers() {
	s.tiers = tiering.New(tiering.Options{
		Self: s.self, Bucket: s.bucket, Host: s.host, Partitions: &s.served.partitions,
	})
}

// selfWithClusterDate is for the parts that store dates by which data expires (rule E3).
func (s *session) selfWithClusterDate() peers.Self {
	self := s.self
	self.Wall = s.clock.Now
	return self
}

func (s *session) makeMirrors() {
	self := s.selfWithClusterDate()
	self.Cluster = savingCluster{cluster{s}}
	s.mirrors = mirror.New(link.Options{
		Self: self, Clients: s.cfg.Mirror.Clients, Dial: s.b.opt.Net.Dial, Host: s.host,
		Partitions: &s.served.partitions, Coordinators: &s.served.coordinators,
		OffsetsRetention: s.cfg.Group.OffsetsRetention, DiskFull: s.disk.Full,
		HeldBytes: s.cfg.Budget().Requests / 8, FetchedBytes: s.cfg.Budget().Mirrors,
		ListACLs: operate.ListACLs, ListQuotas: operate.ListQuotas,
		Health: func(ctx context.Context) api.Health { return s.observe.Health(ctx) },
		Yield: func() *snapshot.Yield {
			return snapshot.NewYield(s.b.traffic.Waits(), int64(s.cfg.Snapshot.YieldBytesPerSecond))
		},
	})
}

// makeRepairs makes the part that finds sound copies of damaged batches.
func (s *session) makeRepairs() {
	s.repairs = repair.New(repair.Options{
		Self: s.self, Host: s.host, Backups: s.backup.Copies,
		Yield: snapshot.NewEagerYield(s.b.traffic.Waits(), int64(s.cfg.Snapshot.YieldBytesPerSecond)),
	})
}

// makeShares makes the parts that deliver the records of share groups.
func (s *session) makeShares() {
	s.shareLink = sharerpc.New(sharerpc.Options{
		Self: s.self, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators,
		Remind: func(of share.Source) { s.shares.Remind(of) },
		Wake:   func(members []share.MemberHash) bool { return s.shares.Wake(members) },
	})
	s.letters = deadletter.New(deadletter.Options{Self: s.selfWithClusterDate(), Topics: s.kafka})
	s.shares = share.New(share.Options{
		Send: s.shareLink.Send, SendWakeup: s.shareLink.SendWakeup, Letters: s.letters,
		Wall: s.clock.Now, Reached: s.clock.Reached,
		Image: s.self.Metadata.Image, TopicSettings: s.self.TopicSettings, Log: s.log,
	})
	s.shareView = shareview.New(shareview.Options{
		Self: s.self, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators, Queues: s.shares,
		Wall: s.b.opt.Wall,
	})
}

// makeSchemas connects the schema registry with the node.
func (s *session) makeSchemas() {
	s.schemas = router.New(router.Options{
		Self: s.self, Schemas: &s.served.schemas, Rights: s.kafka, Audit: s.audit, Ready: s.serving.Load,
		Claims: s.mirrors.Claims, Version: s.b.opt.Version,
	})
	s.served.schemaOptions = s.schemas.RegistryOptions()
}

// makeRooms makes the parts that work with the groups.
func (s *session) makeRooms() {
	s.controller = controller.New(controller.Options{
		Node: s.node, Broker: controlled{s}, DataDir: s.dataDir, Log: s.rlog, Host: s.host, Transport: s.tr,
		Metadata: s.meta, Leaders: s.leaders, Current: s.metaCurrent, Coordinators: int32(s.cfg.Group.Partitions),
		BalanceLeaders: s.cfg.Cluster.BalanceLeaders, ReplaceAfter: s.cfg.Cluster.ReplaceAfter,
		Waits: s.b.traffic.RecoveryWaits(), YieldPartitionsPerSecond: s.cfg.Snapshot.YieldPartitionsPerSecond,
		Replication: s.cfg.Cluster.ReplicationFactor, Renewing: s.shares.Renewing, Logger: s.log,
		ReplicaLimit: s.replicaLimit, Jobs: s.self.Jobs, Flapping: s.judge.Flapping,
		BalanceRacks: s.cfg.Cluster.BalanceRacks, Features: s.features,
	})
	s.member = membership.New(membership.Options{
		Node: s.node, Config: s.cfg, Log: s.log, DataDir: s.dataDir, Memory: s.memory, Metadata: s.meta, Host: s.host,
		Transport: s.tr, Controller: s.controller, Current: s.metaCurrent, Phase: s.setPhase, End: s.endWith,
		Life: s.life, Jobs: s.self.Jobs, Features: s.features,
	})
	s.gossip = gossip.New(gossip.Options{
		Node: s.node, Leaders: s.leaders, Lagging: s.lagging, Raftlog: s.rlog, Transport: s.tr,
		Controller: s.controller, Features: s.features, Saw: s.memory.Witness.Saw,
	})
	s.txns = txnrpc.New(txnrpc.Options{
		Self: s.self, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators,
		TxnCoordinators: &s.served.txnCoordinators, Stats: s.b.txns,
		Send: func(node ident.NodeID, frame ...[]byte) bool {
			return s.tr.Send(node, transport.Control, frame...)
		},
	})
	backups := s.bucket
	if s.b.opt.Drill {
		backups = nil
	}
	s.backup = backup.New(backup.Options{
		Self: s.self, Config: s.cfg, FS: s.fs, Bucket: backups, DataDir: s.dataDir, Host: s.host,
		Partitions: &s.served.partitions, Server: s.server, Transport: s.tr, DiskShort: s.disk.Short,
		Phase: func() string { return s.phase.Load().(string) },
	})
	s.clients = auth.NewClients(auth.Options{
		Self: s.self, Config: s.cfg, Certificates: s.b.certs, Logins: s.logins, Audit: s.audit, Wire: s.wire,
		May: s.kafka.May,
	})
	s.lag = consumerlag.New(consumerlag.Options{
		Self: s.self, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators,
	})
	s.history = &traffic.History{Self: s.self, Traffic: &s.b.traffic, DiskSize: s.disk.Size}
	s.space = &diskguard.Space{
		Log: s.log, Disk: s.disk, Raftlog: s.rlog, Host: s.host, Partitions: &s.served.partitions, Transport: s.tr,
	}
	s.upkeep = cleaner.New(cleaner.Options{
		Self: s.self, Config: s.cfg, FS: s.fs, ReplicasDir: s.replicasDir(), Raftlog: s.rlog,
		Partitions: &s.served.partitions, Damage: s.b.damage, DiskTight: s.disk.Tight,
		SourceStart: s.mirrors.SourceStart, DropOffsets: s.served.dropOffsets, HeldOffsets: s.served.heldOffsets,
		Yield: func() *snapshot.Yield {
			return snapshot.NewCalmYield(s.b.traffic.Waits(), int64(s.cfg.Snapshot.YieldBytesPerSecond))
		},
	})
	s.makeRepairs()
	s.makeClones()
	s.observe = observe.New(observe.Options{
		Self: s.self, Version: s.b.opt.Version, DataDir: s.dataDir, Raftlog: s.rlog, Lagging: s.lagging,
		Host: s.host, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators, Transport: s.tr,
		Server: s.server, Receiver: s.receiver, Cloning: s.clones.Progress, ClusterName: s.cfg.Cluster.Name, Usage: &s.usage,
		Controller: s.controller, Audit: s.audit, Certificates: s.b.certs, Member: s.member, Disk: s.disk,
		Damage: s.b.damage, Cleaner: s.upkeep.Cleaner, Backup: s.backup, Txns: s.txns, Lag: s.lag, Starting: s.starting,
		Mirrors: s.mirrors, Tiers: s.tiers, Requests: s.requests, Remote: s.remote, Unreached: s.complaints.Addresses,
		GroupProblems: []func() []api.GroupProblem{
			s.shares.Problems, s.letters.Problems, s.kafka.StreamsProblems, s.schemas.Problems, s.validator.Problems,
			s.lag.Problems, s.shareView.Problems, s.kafka.ExpiredOnArrival, s.kafka.Panics,
		},
		UnknownVariables: s.cfg.Ignored(), ClockAhead: s.clock.Ahead, Sickness: s.judge.Sickness,
		SpeedUpLeft: s.b.traffic.SpeedUpLeft, OpenFiles: s.files.problem,
	})
}
