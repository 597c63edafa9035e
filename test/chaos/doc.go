// Package chaos breaks real clusters under load and checks that the guarantees
// hold: kill -9 of one node, of all nodes and in quick
// succession, stopped processes, wiped and restored disks, damaged files,
// transfers that lose either end, topics and consumer groups that are created and deleted.
//
// The load knows every record: record i of a partition must be at offset i with
// the bytes that were sent, whichever node died (load_test.go). A reader follows the partitions
// all the time and must never see anything else. A compacted topic (changes_test.go) is read again and again: no
// deleted key comes back, and the last value of each key stays. Clients of many kinds copy
// the records in transactions (txn_test.go): each record must be in the output exactly once. A storm also has a
// tiered topic, a clone of it, and faults of the object store (tiers_test.go). A restored copy of the cluster runs
// beside it (drill_test.go). Health must report long faults, and must be good after the storm (health_test.go).
//
// Networks are disturbed in two ways, because neither does everything. Namespaces need
// root: one direction is cut by a wrong hardware address of the receiver, so that
// packets are lost silently. A proxy needs no rights: each ordered pair of nodes and
// each class of traffic has its own delay, loss, byte rate or one-way hole. Clocks are
// changed only in the simulation, because a process cannot have its own wall clock.
//
// Each test prints its CHRONIK_SEED and runs a few rounds; CHRONIK_ROUNDS sets
// how many, CHRONIK_SEED repeats the choices of a run, but not its timing.
package chaos
