package broker

import (
	"context"
	"runtime"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/controller"
	"chronik/internal/cluster/gossip"
	"chronik/internal/cluster/membership"
	"chronik/internal/cluster/peers"
	"chronik/internal/cluster/topicconfig"
	"chronik/internal/coordinator/group/consumerlag"
	"chronik/internal/coordinator/share"
	"chronik/internal/coordinator/share/sharerpc"
	"chronik/internal/coordinator/txn/txnrpc"
	"chronik/internal/mirror"
	"chronik/internal/objstore/backup"
	"chronik/internal/objstore/tiering"
	"chronik/internal/raft/checkpoint"
	"chronik/internal/raft/raftgroup"
	"chronik/internal/raft/snapshot"
	"chronik/internal/raft/transport"
	"chronik/internal/schema/registry/router"
	"chronik/internal/server/auth"
	"chronik/internal/server/observe"
	"chronik/internal/server/operate"
	"chronik/internal/server/traffic"
	"chronik/internal/storage/cleaner"
	"chronik/internal/storage/diskguard"
)

// openGroups makes all parts that need the data directory, and opens the groups. Nothing is sent yet, and no replica
// takes part in its group.
func (s *session) openGroups() error {
	if err := s.makeTransport(); err != nil {
		return err
	}
	s.makeTransfers()
	s.makeRemote()
	if err := s.makeHost(); err != nil {
		return err
	}
	s.makeTiers()
	s.makeMirrors()
	s.makeShares()
	s.makeRooms()
	s.makeSchemas()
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
		Dial: s.b.opt.Net.Dial, TLS: s.b.certs.ForNodes(s.meta), Logger: s.log,
	})
	s.peers = peers.Peers{Self: s.node, Transport: s.tr}
	return err
}

// makeTransfers makes both ends of the snapshots that travel between nodes.
func (s *session) makeTransfers() {
	s.server = snapshot.NewServer(snapshot.ServerOptions{
		FS: s.b.fs, MaxConcurrent: s.cfg.Snapshot.MaxConcurrent,
		MaxBytesPerSecond: int64(s.cfg.Snapshot.MaxBytesPerSecond), Throttle: s.throttle(topicconfig.SendRate),
		Waits: s.b.traffic.Waits(), YieldBytesPerSecond: int64(s.cfg.Snapshot.YieldBytesPerSecond), Logger: s.log,
	})
	s.receiver = snapshot.NewReceiver(snapshot.ReceiverOptions{
		FS: s.b.fs, MaxConcurrent: s.cfg.Snapshot.MaxConcurrent, Throttle: s.throttle(topicconfig.ReceiveRate),
		Logger: s.log,
	})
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
	s.host, err = raftgroup.NewHost(raftgroup.Options{
		Node: s.node, DirectoryID: s.dataDir.ID(), FS: s.b.fs, Dir: s.replicasDir(), Log: s.rlog,
		Sender: s.b.opt.Net.send(s.tr), Server: s.server, Receiver: s.receiver, Events: s, OnDamage: s.b.damage.Add,
		Logger: s.log, ElectionTimeout: s.cfg.Raft.ElectionTimeout, HeartbeatInterval: s.cfg.Raft.HeartbeatInterval,
		Workers: runtime.GOMAXPROCS(0), MaxInflightBytes: int64(s.cfg.Raft.MaxInflightBytes),
		NeverQuiesce: !s.cfg.Raft.Quiesce, Compression: codec, Checksum: checksum, Verify: verifyStaged,
		DiskReserve: s.disk.Reserve(), DiskFull: s.disk.Refuse(s.rlog), RefusesRecords: s.disk.StaysFull,
		ShortOfSpace: s.disk.Short,
		MinReplicas:  s.minReplicas,
		Archive: func(ctx context.Context, g ident.RaftGroupID, size int64) (snapshot.ChunkSource, error) {
			return s.backup.Chunks(ctx, g, size)
		},
		Succession: s.succession,
		Policy: raftgroup.Policy{
			ThresholdEntries: s.cfg.Snapshot.ThresholdEntries, ThresholdBytes: int64(s.cfg.Snapshot.ThresholdBytes),
			Interval: s.cfg.Snapshot.Interval, KeepEntries: keep, HoldBytes: int64(s.cfg.Snapshot.HoldBytes),
			MaxConcurrent: s.cfg.Snapshot.MaxConcurrent,
		},
	})
	if err != nil {
		return err
	}
	s.disk.OnSpace = s.host.SpaceAvailable
	return nil
}

// makeTiers makes the part that moves old segments to the object store.
func (s *session) makeTiers() {
	s.tiers = tiering.New(tiering.Options{
		Node: s.node, Log: s.log, Wall: s.b.opt.Wall, Bucket: s.bucket, Metadata: s.meta, Host: s.host,
		Partitions: &s.served.partitions, Peers: s.peers, Submit: cluster{s}.Submit, Settings: s.settingsOf,
		Alive: cluster{s}.Alive,
		Older: func(entries int) []ident.NodeID { return s.member.Older(entries) },
	})
}

func (s *session) makeMirrors() {
	s.mirrors = mirror.New(mirror.Options{
		Node: s.node, Log: s.log, Wall: s.b.opt.Wall, Clients: s.cfg.Mirror.Clients, Dial: s.b.opt.Net.Dial,
		Metadata: s.meta, Leaders: s.leaders, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators,
		Host: s.host, Peers: s.peers,
		Submit: cluster{s}.submitSaving, ReadMetadata: cluster{s}.ReadMetadata, Alive: cluster{s}.Alive,
		Replication: int16(s.cfg.Cluster.ReplicationFactor), OffsetsRetention: s.cfg.Group.OffsetsRetention,
		HeldBytes: requestMemory / 8, DiskFull: s.disk.Full, Settle: s.settle, Life: s.life,
		ListACLs: operate.ListACLs, ListQuotas: operate.ListQuotas,
		Settings: func(own map[string]string) topicconfig.Values {
			return topicconfig.Effective(s.topicSettings, s.meta.Image().TopicDefaults(), own)
		},
		Yield: func() *snapshot.Yield {
			return snapshot.NewYield(s.b.traffic.Waits(), int64(s.cfg.Snapshot.YieldBytesPerSecond))
		},
	})
}

// makeShares makes the parts that deliver the records of share groups.
func (s *session) makeShares() {
	s.shareLink = sharerpc.New(sharerpc.Options{
		Metadata: s.meta, Leaders: s.leaders, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators,
		Peers: s.peers,
	})
	s.shares = share.New(share.Options{Send: s.shareLink.Send, Wall: s.b.opt.Wall, Log: s.log})
}

// makeSchemas connects the schema registry with the node.
func (s *session) makeSchemas() {
	s.schemas = router.New(router.Options{
		Metadata: s.meta, Leaders: s.leaders, Schemas: &s.served.schemas, Peers: s.peers, Rights: s.kafka,
		Audit:  s.audit,
		Submit: cluster{s}.Submit, ReadMetadata: cluster{s}.ReadMetadata, Alive: cluster{s}.Alive,
		Upgraded: cluster{s}.Upgraded, Settings: s.settingsOf, Ready: s.serving.Load, Claims: s.mirrors.Claims,
		Replication: int16(s.cfg.Cluster.ReplicationFactor), Version: s.b.opt.Version, Wall: s.b.opt.Wall, Log: s.log,
	})
	s.served.schemaOptions = s.schemas.RegistryOptions()
}

// makeRooms makes the parts that work with the groups.
func (s *session) makeRooms() {
	s.controller = controller.New(controller.Options{
		Node: s.node, Broker: controlled{s}, DataDir: s.dataDir, Log: s.rlog, Host: s.host, Transport: s.tr,
		Metadata: s.meta, Leaders: s.leaders, Current: s.metaCurrent, Coordinators: int32(s.cfg.Group.Partitions),
		BalanceLeaders: s.cfg.Cluster.BalanceLeaders, ReplaceAfter: s.cfg.Cluster.ReplaceAfter,
		Replication: s.cfg.Cluster.ReplicationFactor, Logger: s.log,
	})
	s.member = membership.New(membership.Options{
		Node: s.node, Config: s.cfg, Log: s.log, DataDir: s.dataDir, Memory: s.memory, Metadata: s.meta, Host: s.host,
		Transport: s.tr, Controller: s.controller, Current: s.metaCurrent, Phase: s.setPhase, End: s.endWith,
		Life: s.life,
	})
	s.gossip = gossip.New(gossip.Options{
		Node: s.node, Leaders: s.leaders, Lagging: s.lagging, Raftlog: s.rlog, Transport: s.tr,
		Controller: s.controller, Applies: s.member.Applies, Saw: s.memory.Witness.Saw,
	})
	s.txns = txnrpc.New(txnrpc.Options{
		Node: s.node, Log: s.log, Metadata: s.meta, Leaders: s.leaders, Partitions: &s.served.partitions,
		Coordinators: &s.served.coordinators, TxnCoordinators: &s.served.txnCoordinators, Stats: s.b.txns,
		Send: func(node ident.NodeID, frame ...[]byte) bool {
			return s.tr.Send(node, transport.Control, frame...)
		},
		ReadMetadata: s.controller.ReadMetadata, Settle: s.settle, Life: s.life,
	})
	s.backup = backup.New(backup.Options{
		Node: s.node, Config: s.cfg, Log: s.log, FS: s.b.fs, Bucket: s.bucket, DataDir: s.dataDir, Metadata: s.meta,
		Host: s.host, Partitions: &s.served.partitions, Server: s.server, Transport: s.tr, Peers: s.peers, Life: s.life,
		Phase: func() string { return s.phase.Load().(string) }, Wall: s.b.opt.Wall, DiskShort: s.disk.Short,
		ReadMetadata: s.controller.ReadMetadata,
	})
	s.clients = auth.NewClients(auth.Options{
		Node: s.node, Config: s.cfg, Log: s.log, Wall: s.b.opt.Wall, Certificates: s.b.certs, Logins: s.logins,
		Audit: s.audit, Metadata: s.meta, Wire: s.wire, Peers: s.peers, May: s.kafka.May, Submit: s.controller.Submit,
		ReadMetadata: s.controller.ReadMetadata,
	})
	s.lag = consumerlag.New(consumerlag.Options{
		Node: s.node, Log: s.log, Metadata: s.meta, Leaders: s.leaders, Partitions: &s.served.partitions,
		Coordinators: &s.served.coordinators, Peers: s.peers,
	})
	s.history = &traffic.History{
		Traffic: &s.b.traffic, Node: s.node, Metadata: s.meta, Wall: s.b.opt.Wall, Peers: s.peers,
		DiskSize: s.disk.Size,
	}
	s.space = &diskguard.Space{
		Log: s.log, Disk: s.disk, Raftlog: s.rlog, Host: s.host, Partitions: &s.served.partitions, Transport: s.tr,
	}
	s.upkeep = cleaner.New(cleaner.Options{
		Config: s.cfg, Log: s.log, Wall: s.b.opt.Wall, FS: s.b.fs, ReplicasDir: s.replicasDir(), Raftlog: s.rlog,
		Metadata: s.meta, Leaders: s.leaders, Partitions: &s.served.partitions, Damage: s.b.damage,
		Settings: s.settingsOf,
		Older:    s.member.Older, DiskTight: s.disk.Tight, Settle: s.settle, Peers: s.peers, Submit: cluster{s}.Submit,
		ReadMetadata: s.controller.ReadMetadata, SourceStart: s.mirrors.SourceStart,
		DropOffsets: s.served.dropOffsets, HeldOffsets: s.served.heldOffsets,
		Yield: func() *snapshot.Yield {
			return snapshot.NewCalmYield(s.b.traffic.Waits(), int64(s.cfg.Snapshot.YieldBytesPerSecond))
		},
	})
	s.makeClones()
	s.observe = observe.New(observe.Options{
		Node: s.node, Version: s.b.opt.Version, Replication: s.cfg.Cluster.ReplicationFactor, Log: s.log,
		Wall: s.b.opt.Wall, DataDir: s.dataDir, Raftlog: s.rlog, Metadata: s.meta,
		Leaders: s.leaders, Lagging: s.lagging,
		Host: s.host, Partitions: &s.served.partitions, Coordinators: &s.served.coordinators, Transport: s.tr,
		Peers: s.peers, Server: s.server, Receiver: s.receiver,
		Controller: s.controller, Audit: s.audit, Certificates: s.b.certs, Member: s.member, Disk: s.disk,
		Damage: s.b.damage, Cleaner: s.upkeep.Cleaner, Backup: s.backup, Txns: s.txns, Lag: s.lag, Starting: s.starting,
		Mirrors: s.mirrors, Tiers: s.tiers, Requests: s.requests, Remote: s.remote,
		Cloning: s.clones.Progress,
	})
}
