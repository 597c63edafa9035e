package api

import (
	"strconv"
	"time"
)

// HistoryStep is the time between two values of a History, and HistoryLength the time that it covers.
const (
	HistoryStep   = 10 * time.Second
	HistoryLength = time.Hour
)

// History has the throughput, the latency and the disk use of each node in the last hour.
type History struct {
	StepSeconds int `json:"step_seconds"`
	// Times are Unix seconds, the oldest first. Each series has as many values.
	Times []int64       `json:"times"`
	Nodes []NodeHistory `json:"nodes"`
}

// NodeHistory has the series of one node.
type NodeHistory struct {
	Node int32 `json:"node"`
	// Error is the reason why the node has no series.
	Error  string            `json:"error,omitempty"`
	Series map[string]Series `json:"series,omitempty"`
}

// Series is a list of values that are not negative. A negative one stands for a missing value, which is null in JSON.
type Series []float64

// MarshalJSON implements json.Marshaler.
func (s Series) MarshalJSON() ([]byte, error) {
	b := append(make([]byte, 0, 2+8*len(s)), '[')
	for i, v := range s {
		if i > 0 {
			b = append(b, ',')
		}
		if v < 0 {
			b = append(b, "null"...)
		} else {
			b = strconv.AppendFloat(b, v, 'f', -1, 64)
		}
	}
	return append(b, ']'), nil
}

// LagHistory has the recent lag of consumer groups and share groups.
type LagHistory struct {
	StepSeconds int `json:"step_seconds"`
	// Times are Unix seconds, the oldest first. Each series has as many values.
	Times  []int64           `json:"times"`
	Groups map[string]Series `json:"groups"`
	// Silent are the nodes that did not answer. The values of the groups that they coordinate are missing.
	Silent []int32 `json:"silent_nodes,omitempty"`
}
