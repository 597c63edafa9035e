// Package crash tests power losses. kill -9 cannot show them, because it leaves the page cache. The tests show that
// each fsync is made, in time, and is sufficient. Three nodes run in one process, each on
// a memory disk that knows which bytes were synced. At many moments all three lose their power
// at once. The tests read the disks without nodes, and start nodes on them again.
//
//	run ──▶ acknowledgement ──▶ cut ──▶ read the disks: the record is on two of three
//	    ──▶ durable step    ──▶ cut ──▶ start them: everything acknowledged is there
//
// A walk does both at every change of a disk, named point and acknowledgement of a scenario: a node's life,
// the founding of a cluster, a rejoin with a backfill, compaction, an erasure, large batches whose blocks go straight
// to their segments, a tiered topic with a clone, and a replica that becomes a witness and a replica again.
// Tests that cut the power at chosen points would miss the steps that their author did not think of.
// 0, 50 or 100 % of the unsynced data survives a cut. The product reads every different
// result, and one of each kind is started again as a node. A rename is one change; of other new names any subset may
// survive, which is harsher than journalling file systems are. A new durable step is tested without further work, and
// a test fails if a named point in the sources is never passed.
//
// Other tests leave out each kind of sync once, and in the long form the syncs of each line of the sources,
// to show that the tests notice.
package crash
