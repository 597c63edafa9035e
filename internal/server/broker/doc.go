// Package broker assembles a node from the other packages, starts it and stops it. They do the work itself.
//
// # Components
//
// A node is the list in components.go. Each line calls the constructor of a component, which has a file of its own. The
// constructor takes the components that it needs as parameters, so the compiler checks the order. It registers all that
// the component offers with the node (node.go):
//
//	n.addRoutes                  operations of the admin API
//	n.methods                    answers to the questions of other nodes
//	n.addMetrics                 metrics
//	n.health                     health checks
//	n.Go, n.GoEarly              background work
//	n.OnStart, OnStop, OnClose   steps of the start and the stop; package lifecycle has the details
//
// Some components have events for which later ones register: network has frames and connections, raftGroups has leaders
// and members, and replicaSet has the kinds of replicas. Where an earlier component must call a later one, it has a
// late reference, which the later one binds. A search for newLate finds these cycles.
//
// These files have no component:
//
//	broker, supervise, ports, metrics   what lives as long as the process
//	exports, leadership                 the node as drills, simulations and 'chronik dev' see it
//
// # Start
//
// Start opens the ports first, so that a taken one fails before any file is touched. Then the constructors run. They
// lock the data directory and recover the raftlog, but send nothing. The replicas are opened after the last of them.
// Then the start steps run from top to bottom:
//
//	before the join   The guards of the disk and of open files run, because the join writes. Gossip, demotion and the
//	                  status run, because a node that waits for its peers must say why.
//	join              The transport starts. A new node founds its cluster or registers. Each replica takes part when
//	                  nodes of a majority of its voters have sent a Hello. The node waits until its Image is current,
//	                  registers its addresses, and compares its clock.
//	services          Their work deletes, expires and uploads by what the Image says, so it begins after the join.
//	clients           The first user is created, and then the Kafka ports are served.
//
// # Stop
//
// A stop cancels the start and the background work, and waits for the start. Then it walks the list backwards:
//
//	clients          They leave first, so that their last requests are answered while this node still leads.
//	remote, shares   The reads from the object store and the queues end while their partitions still exist.
//	groups           They hand over leaderships and take last checkpoints. Gossip and demotion run until this is done.
//	coordinators     They close when no state machine calls them any more.
//	transport        It closes after the hand-over, and fails the calls that still wait for answers.
//
// When all goroutines have ended, the close steps follow, backwards too: the snapshot server, the raftlog, the lock of
// the data directory, and the audit log. A start or an open that has failed half way ends in the same way.
//
// # A new identity
//
// A node has one directory id. It ends when the process is stopped, when the shared log has failed, or when peers prove
// that its data directory is a restored copy. In the last case the data directory gets a new identity, and the Broker
// assembles another node, with the old files as sources of bytes (correctness rules 9 and 18). The HTTP ports stay
// open, and get the routes of the new node at once.
//
// # The data directory
//
//	store.id                      the identity of this data directory; boot counter
//	object-store.json             the directory that the node uses as object store
//	drills.json                   the last results of drills
//	losses                        the notes of acknowledged writes that may be lost
//	LOCK                          held by the running process
//	ballast                       space for the raftlog's next file
//	ballast.checkpoints           space for checkpoints
//	raftlog/NNNNNNNN.log          the shared write-ahead log
//	replicas/<group>.<replica>/   a replica
//	  g<generation>/checkpoint    its state at an index, and the list of files
//	  g<generation>/*.seg         record batches
//	  prepared/                   compacted files that the log does not name yet
//	replay/<group>.<replica>/     the records of a former replica, while peers read them; a start removes it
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
