// Package broker assembles a node from the other packages, connects them, and starts and stops them in the right order.
//
// # Where to look
//
// The work itself is in the packages of the parts.
//
//	broker, session             the parts that live as long as the process, and those of a session
//	storage, ports              the data directory and the raftlog; the open addresses
//	source, moves, inside       the node as its admin port sees it
//	cluster                     the node as the handlers of Kafka requests see it
//	groups, controlled, peers   the node as its groups, its controller and the other nodes see it
//	tiers                       connects the parts for remote segments and copies of topics
//	leadership                  the node as the faults of 'chronik dev' see it
//	metrics                     all metrics
//	parts                       makes and connects the parts
//	run                         starts a session and stops it
//	supervise                   runs one session after another
//
// # Sessions
//
// A Broker supervises one session after another. A session is a node with one directory id. It ends when the
// process is stopped, when the node must stop because the shared log failed, or when peers prove that its data
// directory is a restored copy. In the last case the data directory gets a new identity and a new session begins, with
// the old files as sources of bytes (correctness rules 9 and 18).
//
// Order of a session's start, where each step needs the one before:
//
//	listen      Kafka, Raft and admin ports: a taken port fails before any file is touched
//	store       data directory, LOCK, store.id with a raised boot counter
//	raftlog     recovery of the node's shared log
//	transport   Hellos to and from the peers
//	first start genesis with all peers, or registration at the metadata leader
//	groups      opened from the log; each takes part when nodes of a majority of its voters have sent a Hello
//	register    this node's addresses are in the metadata
//	archive     snapshots of led groups are copied to the object store, if there is one
//	kafka       clients are served
//
// It stops in reverse: clients, leaderships handed over, groups, transport, log.
//
// The data directory:
//
//	store.id                      the identity of this data directory; boot counter
//	object-store.json             the directory that the node uses as object store
//	drills.json                   the last results of drills
//	LOCK                          held by the running process
//	ballast                       space for the raftlog's next file
//	ballast.checkpoints           space for checkpoints
//	raftlog/NNNNNNNN.log          the shared write-ahead log
//	replicas/<group>.<replica>/   a replica
//	  g<generation>/checkpoint    its state at an index, and the list of files
//	  g<generation>/*.seg         record batches
//	  prepared/                   compacted files that the log does not name yet
//	*.recovered                   an unfinished recovery
//	*.before-recovery-<id>        the files before a recovery
//	raftlog.lost-<id>             a raftlog that a start put aside when it gave the data directory a new identity
//
// With raftlog.dir, the log and its ballast are in that directory instead (ADR 43):
//
//	LOCK, ballast                 as above
//	raftlog-<id>/NNNNNNNN.log     the log of the data directory with this id
//	raftlog-<id>/owner            a copy of store.id
package broker
