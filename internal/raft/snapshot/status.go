package snapshot

import (
	"cmp"
	"slices"
	"time"

	"chronik/internal/base/ident"
	"chronik/internal/raft/fetch"
)

// Direction of a transfer, seen from this node.
type Direction string

// Directions.
const (
	Incoming Direction = "in"
	Outgoing Direction = "out"
)

// States of a transfer, in their order.
const (
	StateQueued       = "queued"       // waits for a slot, here or at the source
	StateManifest     = "manifest"     // fetches the list of files
	StateTransferring = "transferring" // hashes local bytes and fetches missing ones
	StateFinishing    = "finishing"    // syncs and renames
)

// Status is the status of a running transfer, for status pages.
type Status struct {
	Group     ident.RaftGroupID
	Direction Direction
	State     string
	Peer      ident.NodeID
	Pin       uint64
	Index     ident.Index
	Term      ident.Term
	// BytesDone of BytesTotal are in place. BytesReused of them were on this node already.
	BytesDone, BytesTotal, BytesReused int64
	// BytesReceived came over the network, and From lists their sources. Incoming only.
	BytesReceived int64
	From          []fetch.SourceBytes
	// Rate is the recent number of bytes a second over the network.
	Rate    float64
	Started time.Time
	// Attempts counts this one and the failed ones before it.
	Attempts int
}

// settled is the age from which the rate of a transfer is steady enough for an estimate. Before, a tenth of the bytes
// must be there.
const settled = 5 * time.Second

// Left returns an estimate of the time to completion, 0 if unknown.
func (t Status) Left() time.Duration {
	if t.Rate <= 0 || t.BytesDone >= t.BytesTotal || (t.BytesDone < t.BytesTotal/10 && time.Since(t.Started) < settled) {
		return 0
	}
	s := float64(t.BytesTotal-t.BytesDone) / t.Rate
	if s > float64(24*365*time.Hour/time.Second) {
		return 0
	}
	return time.Duration(s * float64(time.Second))
}

func sortTransfers(ts []Status) {
	slices.SortFunc(ts, func(a, b Status) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Pin, b.Pin))
	})
}
