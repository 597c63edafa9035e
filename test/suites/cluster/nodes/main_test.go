//go:build long

// Package nodes tests the life of real nodes.
//
//	start    the time from the exec to the first acknowledged record
//	input    real files go through a cluster while a node dies and returns
//	rejoin   rejoins that take long, or that meet a second fault
//	recover  a majority of the disks is lost: the survivor waits, reports the reason, and can become a new cluster
//	leaders  what Kafka's clients see of leaderships and of replicas in sync, and how they change them
//	balance  operators grow, shrink, drain and restart a cluster while clients write
//	storm    thousands of partitions, too little processor time, a wiped node, and a second fault in its repair
//	manual   the commands of the manual for operators, word for word
//
// 'make verify' balances few partitions and only reports the times. 'make stress WHAT=balance' has the full sizes, and
// fails if a time is longer than promised.
//
// The load of these tests is one idempotent producer, which sends numbered records to all partitions at a steady rate.
// Record n of a partition must be at offset n. So an offset shows at once whether a record was lost, doubled or
// reordered. The time until a record is acknowledged also counts the time in which its partition had no leader,
// because the client tries again until then.
package nodes

import (
	"flag"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "4") // the clusters mostly wait, for elections and timeouts
	goleak.VerifyTestMain(m)
}
