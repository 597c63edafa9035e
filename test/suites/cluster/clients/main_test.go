//go:build long

// Package clients tests what clients get from real nodes.
//
//	txn       transactions, while nodes and clients die
//	shares    share groups, while nodes and members die
//	racks     consumers that read from the replica in their rack
//	badinput  wrong bytes, requests and directories: the node gives the right error, and keeps running
//	host      full disks on ext4, XFS and btrfs, and a low limit of open files
//	limits    ten times the sustained rate, thousands of silent connections, hundreds of clients that do not read
//
// Beyond the limits, memory must stay bounded, other clients must be served, leaderships must not move, and latency
// must be normal again soon after. Those tests run in 'make full', and for longer in 'make stress WHAT=limits'.
package clients

import (
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// sarama never stops its metrics.
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("github.com/rcrowley/go-metrics.(*meterArbiter).tick"))
}
