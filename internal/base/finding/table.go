package finding

import "chronik/internal/base/api"

// A row has the name, the meaning and the levels of a kind, the mildest first. A released name never changes.
//
//   - A kind that can be an error needs its symptom.
//   - A warning is unnoticed if it costs only redundancy or headroom. If it costs more, there is an error beside it.
//   - A note is noticed if some clients may wait.

var note, warning, failure = level(api.LevelNote), level(api.LevelWarning), level(api.LevelError)

// Symptoms and runbooks that several kinds share.
const (
	unavailable  = "partitions are unavailable"
	unreachable  = "some leaders cannot be reached"
	unreadable   = "some records cannot be read"
	noConnection = "new connections fail"

	common, rejoin, corruption = "common-failures", "watch-a-node-rejoin", "records-are-corrupt"
)

// Steps that detectors use on their own.
const (
	ReplaceStep   = "if its disk is lost, see docs/operate/maintenance.md#replace-a-node"
	AddressAdvice = "check its advertised address, and the firewalls and load balancers before it"
	QuotaAdvice   = "'chronik group describe' shows the quota; more consumers do not help if they share it"
)

// ofLag follows if the replicas of a node are behind, and ofAbsence if they do not take part.
var (
	ofLag     = []Kind{UnderMinISR, TooFewReplicas, Receiving, Behind}
	ofAbsence = append([]Kind{NoMajority, NoLeader, NoCompleteCopy, Returning, NotGaining}, ofLag...)
)

// Nodes and the network.
var (
	CertificateRefused = row("certificate_refused", "A node refuses the certificate of another.", failure,
		explains(1, ofAbsence, NodeDown, NodeIsolated, BrokenLink, NodeStarting), symptom(noConnection),
		runbook("a-certificate-has-expired"))
	OtherCluster = row("other_cluster", "Another cluster answers at the address of a node.", failure,
		explains(2, ofAbsence, NodeDown, NodeUnknown), symptom("writes may go to another cluster"),
		advice("if the address is right, stop that process and keep its data directory: see "+
			"docs/operate/runbooks.md#a-node-refuses-its-peers"))
	NotJoined = row("not_joined", "Nodes have not joined a restored or recovered cluster.", warning,
		explains(3, ofAbsence), unnoticed)
	NodeDown = row("node_down", "A node is down or unreachable.", warning,
		explains(4, ofAbsence), unnoticed, state("down"), runbook(common), advice("start node {NODE}",
			"if it has stopped by itself, the end of its log has the reason", ReplaceStep))
	NodeIsolated = row("node_isolated", "A node runs, but reaches no other.", warning,
		explains(5, ofAbsence, NodeStarting), state("isolated"), runbook(common),
		advice("check its firewall and routes, its raft.listen, and the addresses in cluster.peers",
			"stop no other node meanwhile"))
	BrokenLink = row("broken_link", "Running nodes are not connected. It is an error if one leads.", warning, failure,
		explains(6, ofAbsence, NodeStarting), symptom(unreachable), runbook(common),
		advice("check the firewall and the routes between them, raft.listen, and the addresses in cluster.peers",
			"ask 'chronik cluster may-stop' before you stop a node"))
	NodeDegraded = row("node_sick", "A node's disk, network or process is slow or stalls.", note, warning, failure,
		explains(7, ofAbsence, NodeUnknown), unnoticed, symptom("a node has stalled"), state("degraded"),
		runbook(common))
	DiskFull = row("disk_full", "A node refuses records, because its disk is full.", failure,
		explains(8, nil, UnderMinISR, Receiving, Behind, Returning, NotGaining),
		symptom("a node with a full disk refuses writes"), state("out of disk space"), runbook("a-disk-is-full"))
	NodeStarting = row("node_starting", "A node does not serve clients yet, or is stopping.", warning,
		explains(9, ofAbsence), unnoticed, state("not serving clients"), runbook(rejoin),
		advice("if this takes longer than a minute, see its log"))
	NotGaining = row("not_gaining", "The replicas of a node come no closer to their leaders.", warning,
		explains(10, ofLag, Returning), unnoticed, progress, runbook("a-node-does-not-gain-on-its-leaders"))
	Returning = row("returning", "A node catches up after an absence.", note,
		explains(11, ofLag), progress, runbook(rejoin))
	Backfilling = row("backfilling", "A node has incomplete replicas, and fetches their old records.", warning,
		explains(12, nil, NoCompleteCopy, ConsumersWait, OneCompleteCopy), onAnyNode, unnoticed, progress,
		runbook(rejoin),
		advice("wait; ask 'chronik cluster may-stop' before a restart, and add --destroy before you replace a disk"))
	NodeUnknown = row("node_unknown", "A node runs, but does not report its state.", warning, runbook(common),
		advice("check that this machine reaches the node's admin.advertised, or its admin.listen if that is not set"))
	NodeFlapping = row("node_flapping", "A node has had repeated outages, so it gets its leaderships back late.", note,
		advice("check its network, and its log for crashes; to end the delay early, restart the node cleanly"))
	DiskNearlyFull = row("disk_nearly_full", "A node will soon refuse records.", warning, unnoticed,
		state("short of disk space"), runbook("a-disk-is-full"),
		advice("enlarge the disk, or free space on it; see docs/operate/runbooks.md#a-disk-is-full"))
	DiskCorruption = row("disk_damage", "A node has found corrupt data recently.", note,
		advice("check the disk; 'chronik verify' compares the replicas"))
	Throttled = row("throttled", "A node gains on its leaders only as fast as a limit allows.", note, progress,
		advice("raise or remove the named setting if it is not needed any more"))
	SpeedUp = row("speed_up", "Replicas catch up at full speed, so producers may wait longer.", note,
		advice("'chronik cluster speed-up --cancel' ends that"))
	Saturated  = row("saturated", "The requests of clients are queued.", note, noticed, runbook("a-node-is-saturated"))
	Overloaded = row("overloaded", "A node is short of CPU, and does its work late.", note,
		advice("do not restart the node; if this lasts, see docs/operate/runbooks.md#the-cluster-is-overloaded"))
	WorkWaits = row("work_waits", "A node queues its leader elections and the checks of idle partitions.", note)
	OpenFiles = row("open_files", "A node has run out of file descriptors.", warning,
		advice("reads, writes and new connections may wait; raise the limit (ulimit -n, or LimitNOFILE of systemd), "+
			"or lower kafka.max_connections"))
	TooManyReplicas = row("too_many_replicas", "A node is near or above its limit of replicas.", note,
		advice("delete topics, add nodes or memory, or set node.max_replicas"))
	Clock    = row("clock", "A node's clock differs from the other nodes or the object store.", warning)
	JobFails = row(api.JobFails, "A background job keeps failing. A minor one is a note.", note, warning,
		runbook("a-background-job-fails"),
		advice("the node keeps trying; its log has the whole error"))
	EraseOverdue = row(api.EraseOverdue, "Removed records may have stayed on a disk for longer than node.erase_within.",
		warning, runbook("removed-records-stay-on-a-disk"),
		advice("leave the node's files alone; see docs/operate/runbooks.md#removed-records-stay-on-a-disk"))
	HandlerPanic = row("handler_panic", "The handler of a request has panicked.", warning,
		advice("this is a bug in Chronik: report it with the file of 'chronik debug bundle', which has the stack"))
)

// Maintenance, settings and security.
var (
	Maintenance = row("maintenance", "A node is in maintenance. After a day it is a warning.", note, warning, unnoticed,
		advice("'chronik cluster maintenance {NODE} --cancel' lets it lead again"))
	Draining = row("draining", "A node is being drained, or is empty.", note,
		advice("'chronik cluster drain {NODE}' shows the progress, and with --cancel the node takes replicas again"))
	StopWaits = row("stop_waits", "The stop hook of a node waits until the stop is safe.", warning, unnoticed,
		advice("repair soon what the hook waits for: when its time is up (stopWaitSeconds in the Helm chart), the node "+
			"is stopped anyway"))
	WouldNotReturn = row(api.WouldNotReturn, "A node would not return after a restart.", warning, unnoticed,
		advice("do not stop the node before you have corrected that: see "+
			"docs/operate/runbooks.md#a-node-would-not-return"))
	WouldFound = row(api.WouldFound, "A node would found a second cluster on an empty disk.", note,
		advice("remove node.require_format=false or name all nodes in its cluster.peers, and restart it"))
	Intruder = row("intruder", "A copy of a node has tried to connect, and was refused.", note,
		page("copies.md#a-copy-has-started"),
		advice("stop the copy; see docs/operate/copies.md#a-copy-has-started"))
	Unconfirmed = row("unconfirmed", "The cluster may run from copies or old snapshots of its disks, so it deletes "+
		"nothing and makes no backups. After 15 minutes it is a warning.", note, warning, ofBackup,
		page("copies.md#a-cluster-waits-for-a-confirmation"))
	ReleaseTooOld = row("release_too_old", "The newer nodes refuse a node of an old release.", warning,
		page("upgrades.md"))
	DifferentVersions = row("different_version", "The nodes have different versions.", note,
		advice("upgrade the nodes that have the older release: see docs/operate/upgrades.md"))
	UpgradeHeld = row("upgrade_held", "The upgrade is held at older formats.", note,
		advice("'chronik cluster upgrade status' says whether the nodes can be downgraded"))
	DifferentSettings = row("different_settings", "The file of a node differs from a cluster setting in force.", note,
		advice("decide which value is right, put it into the configuration of each node, and restart the nodes one at a "+
			"time; to return to the default, write its value, because a missing line keeps the value in force"))
	UnknownVariable = row("unknown_variable", "A node ignores a variable that looks like a setting.", note,
		advice("correct or remove the variable before the node's next start"))
	AdminAddress = row("admin_address", "Nodes share an admin address, or other machines do not reach it.", note,
		advice("set admin.listen or admin.advertised on each node to an address that the others reach, in a private "+
			"network"))
	KafkaAddress = row(api.KafkaAddress,
		"A node is not reached at its address for Kafka clients. It is a note if no node is, as behind a tunnel.",
		note, failure, symptom(unreachable), advice(AddressAdvice))
	SharedAddress = row("shared_address", "Several nodes advertise one address.", failure, symptom(unreachable),
		advice("give each node an address of its own, in kafka.advertised and for each further listener; a load "+
			"balancer can serve only as the bootstrap address"))
	ProbeComplains = row("probe_complains", "A running 'chronik probe' does not reach a node.", note, noticed,
		advice(AddressAdvice))
	CertificateFile = row("certificate_file", "A node cannot use a new certificate file.", warning, unnoticed,
		advice("correct the file before you restart the node: it may not start with it"))
	CertificateExpires = row("certificate_expires",
		"A certificate ends within 30 days, ends very soon, or has expired.", note, warning, failure, unnoticed,
		symptom(noConnection), runbook("a-certificate-has-expired"),
		advice("replace the files: 'chronik cert node' creates the next ones, and the node uses them without a "+
			"restart"))
	NoOAuthKeys = row(api.NoOAuthKeys, "Nodes lack the keys of an OAuth issuer.", failure, symptom(noConnection),
		advice("check the issuer, oauth.keys and oauth.ca; restart no other node, because it would lose its keys"))
)

// Partitions and their replicas.
var (
	NoMajority = row("no_majority", "Partitions have stopped, because a majority of their replicas is missing.",
		failure, symptom(unavailable), runbook("a-majority-of-the-nodes-is-down"))
	NoLeader = row("no_leader", "Partitions have a majority, but no leader.", failure, symptom(unavailable),
		runbook("the-cluster-is-overloaded"),
		advice("an election takes about a second; if it takes longer, see the logs of the nodes"))
	UnderMinISR = row("under_min_isr", "Partitions have a majority, but are below min.insync.replicas.", failure,
		symptom("writes with acks=all fail"),
		advice("bring {NODES} back in sync, or lower min.insync.replicas if it exceeds a majority"))
	LostWrites = row(api.LostWrites, "Acknowledged writes may be lost, and no operator has accepted that.", failure,
		symptom("acknowledged writes may be lost"), advice("wipe no node",
			"follow docs/operate/runbooks.md#acknowledged-writes-may-be-lost, which says when to run "+
				"'chronik cluster accept-loss'"))
	TooFewReplicas = row("too_few_replicas", "Replicas are on nodes that are down, or are being replaced.", warning,
		unnoticed,
		advice("stop no other node until they are complete"))
	Receiving = row("receiving", "Replicas still receive their data.", warning, unnoticed, runbook(rejoin),
		advice("wait; stop no other node until these replicas are complete"))
	Behind = row("behind", "Replicas lag.", warning, unnoticed, runbook(rejoin),
		advice("wait; if the lag grows, the node's disk or network is too slow: see 'chronik status -o wide'"))
	OneCompleteCopy = row("one_complete_copy", "The old records of partitions are online on one node only.", warning,
		unnoticed,
		advice("keep {NODES} running: old records have no other copy online"))
	NoCompleteCopy = row("no_complete_copy", "No complete replica of some partitions is online.", failure,
		symptom(unreadable), runbook("no-replica-is-complete"),
		advice("keep the disk of {NODES}, which may have the last copy, and start the nodes that are down"))
	ConsumersWait = row("consumers_wait", "An incomplete leader gets old records from no other copy.", failure,
		symptom(unreadable),
		advice("start the nodes that are down, keep all disks, and see "+
			"docs/operate/runbooks.md#no-replica-is-complete"))
	Corrupt = row("damaged",
		"Replicas have stopped after an error. A halted one still votes, and a quarantined one does not.",
		warning, unnoticed, runbook(corruption))
	CorruptRecords = row("damaged_records",
		"Running replicas have corrupt records or a corrupt Raft log. It is an error if consumers are blocked.",
		warning, failure, unnoticed, symptom(unreadable), runbook(corruption))
	CorruptMajority = row("damaged_majority", "Corruption has stopped partitions.", failure, symptom(unavailable),
		runbook(corruption))
	WritesRefused = row("writes_refused", "A majority needs a halted replica whose Raft log is full.", failure,
		symptom("writes are refused"), runbook(corruption),
		advice("start the node that is down, or repair the disk of the halted replica and restart its node",
			"empty no disk"))
	SingleReplica = row("single_replica", "Partitions have one replica, in a cluster of several nodes.", note)
	FewReplicas   = row("few_replicas", "Partitions have fewer replicas than the cluster can give them.", note)
	NoWitness     = row("no_witness",
		"Partitions have an even number of replicas, and no witness, which votes without keeping old records.", note)
	Moving  = row("moving", "Replicas move to other nodes.", note)
	Stalled = row("stalled", "Replicas should move, and cannot.", warning, unnoticed,
		advice("the web console's page Transfers has the reason for each; the moves continue by themselves when it is "+
			"gone"))
	RackSpread  = row("rack_spread", "Partitions are not spread evenly over the zones.", note)
	LeaderRacks = row("leader_racks", "Partitions have no replica in the racks of leader.racks.", note,
		advice("nodes in other racks lead these partitions; add racks to leader.racks, or give the topics a replica in "+
			"each rack"))
	CompactionFails = row("compaction_fails", "The compaction of partitions fails repeatedly.", warning, unnoticed,
		advice("these partitions grow until a pass succeeds; 'chronik topic describe' shows the next attempt"))
	FutureRecord = row("future_record", "Retention waits for records with future times.", note,
		advice("correct the producer's clock; retention.bytes and 'chronik topic delete-records' still remove records"))
	Held = row("held", "Retention is paused after a restore or recovery.", note,
		advice("records and committed offsets do not expire, so the disks fill; 'chronik cluster resume-retention "+
			"--dry-run' counts the records that would go; raise the retention of the topics whose records you need, and "+
			"then run it without that flag"))
)

// Backups and tiered storage.
var (
	ObjectStore = row("object_store", "Nodes do not upload to the object store of the cluster.", warning, unnoticed,
		ofBackup, page("object-stores.md"),
		advice("set the same object_store.url on every node, and check that each reaches or mounts it"))
	Backup = row("backup", "The backup is not up to date, cannot be written or read, or may be corrupt.", warning,
		unnoticed, ofBackup, page("backups.md"))
	BackupHistory = row("backup_history",
		"The object store also has backups that a copy of this cluster has made, or the cluster before its disks were "+
			"put back. It is a warning if a restore would choose those.",
		note, warning, unnoticed, ofBackup, runbook("the-backup-has-several-histories"))
	BackupDrill = row("backup_drill", "The last drill has failed, and the backup was checked since.", note,
		advice("the backup needs no repair any more; run 'chronik backup drill' again"))
	BackupRepaired = row("backup_repaired", "Parts of the backup had to be uploaded again.", note, ofBackup,
		advice("no lifecycle rule of the bucket may archive or expire objects; 'chronik backup verify --all' checks "+
			"the earlier recovery points"))
	BackupUncleaned = row(api.BackupUncleaned, "Old backups are not removed.", note, ofBackup,
		advice("the nodes need the permission DeleteObject; their logs have the whole response of the object store"))
	WrongStore = row("wrong_store", "Nodes lack the object store with the remote segments. It is an error if all do.",
		warning, failure, symptom(unreadable), page("object-stores.md"))
	RemoteLost = row("cold_lost", "Remote segments are missing or corrupt.", failure, symptom(unreadable), ofBackup,
		advice("'chronik backup verify' finds all such segments; put back an earlier version or a copy of their "+
			"objects; without one, see docs/operate/object-stores.md#if-the-object-store-fails"))
	RemoteStalled = row("cold_stalled", "Readers wait for an object store that fails.", failure, symptom(unreadable))
	Overdue       = row("overdue", "Old segments do not become remote.", warning, unnoticed,
		advice("the nodes keep trying; meanwhile these records stay on their disks"))
	Cloning = row("copying",
		"A clone or a restore copies segments from a backup. It is a warning if that is stuck.",
		note, warning,
		advice("the copying continues by itself, and readers of old records may have to wait"))
)

// Mirrors.
var (
	MirrorStopped = row("mirror_stopped", "The mirroring of topics has stopped.", warning,
		advice("'chronik mirror status {MIRROR}' shows the reasons and the next commands"))
	MirrorWaits = row("mirror_waits", "Partitions get nothing from their source.", warning,
		advice("the mirror continues by itself when the source answers; if the source is lost, 'chronik mirror "+
			"failover' lets clients write here"))
	MirrorForwards = row(api.MirrorForwards, "Forwarded writes fail in the source.", warning,
		advice("check the source, and the permission Write of the mirror's user there"))
	MirrorGroups = row(api.MirrorGroups, "Consumer groups of a mirror may skip records, or get none.", warning,
		advice("stop a group that began without its offsets, and set them to those in the source with 'chronik group "+
			"reset'; move a group that still reads in the source to this cluster; give the mirror's user the "+
			"permission Describe in the source for a group that waits, or whose offsets are not copied; if offsets wait "+
			"for a paused topic, resume it, and if they wait for a transaction, let its producer end it in the source. "+
			"'chronik mirror status' shows all groups, and 'chronik mirror alter --groups' leaves groups out"))
	MirrorLate = row(api.MirrorLate, "The source has got records after the cutover.", warning,
		advice("move the producers that still write there; 'chronik mirror status' counts these records. This warning "+
			"ends ten minutes after the last one"))
	MirrorRollbackCopy = row(api.MirrorRollbackCopy, "Records or offsets do not arrive in the source.", warning,
		advice("a rollback to the source cluster may fail until this is solved; 'chronik mirror status' shows the "+
			"next commands. Only if you need no rollback, stop copying records to the source with 'chronik mirror "+
			"promote --keep-source 0'. If the clients have moved back to the source, follow "+
			"docs/migrate/from-kafka.md#if-chronik-comes-back"))
	MirrorSource = row(api.MirrorSource, "Permissions or settings in the source do not fit.", warning,
		advice("docs/reference/permissions.md#mirrors lists the permissions in the source; 'chronik mirror alter' "+
			"leaves topics and groups out"))
)

// Clients, their groups and their records.
var (
	ClientFlood = row("client_flood",
		"A client creates too many groups, ids, connections or log lines. It is a note if that does no harm.",
		note, warning)
	ClientGrowth = row("client_growth", "A client keeps creating groups, ids or connections, but more slowly.", note)
	ClientLimit  = row("client_limit",
		"Half of a limit for what clients create is used. Near the limit it is a warning.", note, warning, unnoticed,
		runbook(common))
	HangingTransaction = row("hanging_transaction", "Transactions should have ended.", failure,
		symptom("consumers with read_committed are blocked"), runbook("a-transaction-hangs"))
	SchemasLost = row("schemas_lost", "Records were removed from the topic of the schemas.", failure,
		symptom("the schema registry gives no new ids"))
	InvalidRecords = row("invalid_records", "A client sends records that fail the validation of a topic.", note,
		advice("the client gets INVALID_RECORD; correct it, or register its schema"))
	ExpiredOnArrival = row("expired_on_arrival", "A topic gets records that are older than its retention.", note,
		advice("correct the producer's timestamps, raise retention.ms, or set message.timestamp.type=LogAppendTime"))
	RecordsUnread = row("removed_unread", "Records were removed before a group read them.", note,
		advice("raise the topic's retention, or let the group read faster; 'chronik group delete' removes a group "+
			"that is not used any more"))
	OffsetBeyondEnd = row("offset_beyond_end", "A group has committed an offset beyond the end of a partition.", note,
		runbook("a-group-has-committed-beyond-the-end"),
		advice("'chronik group describe' shows the partitions, and 'chronik group reset' sets their offsets"))
	UnsubscribedTopic = row("unsubscribed_topic", "A group has offsets in a topic to which no member subscribes.", note,
		advice("start the missing consumer, or remove the offsets with 'chronik group delete-offsets'"))
	GroupStuck     = row("group_stuck", "A consumer group does not advance.", note, runbook("a-group-falls-behind"))
	GroupThrottled = row("group_throttled", "A quota slows the consumers of a group that has lag.", note,
		runbook("a-group-falls-behind"), advice(QuotaAdvice))
	OutOfBounds = row("out_of_bounds", "A group's setting is beyond the nodes' limit, so the limit applies.", note,
		advice("change the limit in the configuration of all nodes, or correct the group's value with 'chronik group "+
			"alter'"))
	SeriesDropped = row("dropped_series", "The metrics of a node leave out some groups.", note,
		advice("'chronik group list' shows the groups; delete those that are not used any more"))
	JobsHeldBack = row("jobs_held_back",
		"A share group gets records late. It is a warning if the partition's leader cannot read them.", note, warning)
	JobsRemoved = row("jobs_removed", "Retention or compaction removes unfinished records of a share group, or can.",
		note)
	DeadLettersWait = row("dead_letters_wait",
		"A share group cannot write to its dead-letter topic. It is a warning once records wait.", note, warning)
	DeadLettersNoCopy = row("dead_letters_no_copy", "Dead-letter records lack the key and value of their originals.",
		note)
	DeadLettersCompacted = row("dead_letters_compacted", "A dead-letter topic is compacted.", note,
		advice("'chronik topic alter {TOPIC} --config cleanup.policy=delete' keeps each record until the topic's "+
			"retention ends, so check its retention.ms first"))
	StreamsShutdown = row("streams_shutdown", "A member has asked its Streams application to shut down.", note,
		advice("repair the error in that client's log, stop all instances and their automatic restarts, and start "+
			"them when the group is Empty"))
	StreamsNotReady        = row("streams_not_ready", "Topics of a Streams group are missing, or do not fit.", note)
	StreamsTopologyDiffers = row("streams_topology_differs", "A Streams group has refused another topology.", note,
		advice("stop all instances of the application, and wait until the group is Empty, before you start one with a "+
			"new topology; or give the new one another application.id"))
	StreamsTopicIsNew = row("streams_topic_is_new", "A Streams group with offsets has got a new internal topic.", note,
		advice("this is expected after a reset of the application, or for a new state store; otherwise state is lost, "+
			"so stop the application, reset it with kafka-streams-application-reset, and delete each state.dir"))
)
