package demotion

import (
	"encoding/json"
	"fmt"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/base/codec"
	"chronik/internal/base/ident"
	"chronik/internal/raft/raftgroup"
)

// The first byte of this package's frames.
const (
	frameReport  = 'H' // a report as JSON, in the class Control
	framePadding = 'P' // largeBytes without a meaning, in the class Append
)

// largeBytes does not fit into one packet, not even with jumbo frames.
const largeBytes = 9216

var padding = append([]byte{framePadding}, make([]byte, largeBytes-1)...)

// IsFrame reports whether a frame is from this package.
func IsFrame(frame []byte) bool {
	return len(frame) > 0 && (frame[0] == frameReport || frame[0] == framePadding)
}

// report is what a node says about itself. It does not change after it was sent.
type report struct {
	// Started differs after each start of the node.
	Started int64 `json:"started"`
	// Data and Log are the disks of node.data_dir and of the raftlog.
	Data    device `json:"data,omitzero"`
	Log     device `json:"log,omitzero"`
	Process delay  `json:"process,omitzero"`
	// Links has the connections to other nodes that have any delay.
	Links map[ident.NodeID]device `json:"links,omitempty"`
	// Load is the node's work in one second.
	Load Work `json:"load,omitzero"`
	// Rejoining: the node catches up after an absence, or the measurements still have that time.
	Rejoining bool `json:"rejoining,omitempty"`
	// Stopping: the node stops on request.
	Stopping bool `json:"stopping,omitempty"`
	// Flapping has the peers that have to wait after repeated outages, as this node has seen them.
	Flapping map[ident.NodeID]flapping `json:"flapping,omitempty"`
	// Claim is the node's judgement of itself, before rule U4.
	Claim       raftgroup.Fitness `json:"claim,omitempty"`
	Degradation *api.Degradation  `json:"sickness,omitempty"`
}

// device is the state of a disk or a connection.
type device struct {
	// Stall is the time without progress, and Slow is the time for one operation.
	Stall delay `json:"stall,omitzero"`
	Slow  delay `json:"slow,omitzero"`
}

// delay has two estimates of one delay. A node compares its low estimate with the high ones of the others. So trouble
// that all nodes have, a moment apart, makes none of them degraded.
type delay struct {
	Low  time.Duration `json:"low,omitempty"`
	High time.Duration `json:"high,omitempty"`
}

// Work is an amount of work of a node.
type Work struct {
	CPU          time.Duration `json:"processor,omitempty"`
	DiskBytes    int64         `json:"disk,omitempty"`
	NetworkBytes int64         `json:"network,omitempty"`
}

func (r *report) encode() []byte {
	b, _ := json.Marshal(r) // all its types can be encoded
	return append([]byte{frameReport}, b...)
}

func decodeReport(body []byte) (*report, error) {
	r := &report{}
	err := codec.CheckJSON(body)
	if err == nil {
		err = json.Unmarshal(body, r)
	}
	if err != nil {
		return nil, fmt.Errorf("malformed report of a node's delays: %w", err)
	}
	r.Claim = min(r.Claim, raftgroup.Stalled)
	return r, nil
}
