package metadata

import "chronik/internal/base/ident"

// AllocateProducerIDs hands a block of producer ids to a node. Result: *ProducerIDBlock.
type AllocateProducerIDs struct {
	Node ident.NodeID `json:"node"`
}

// Kind implements Command.
func (*AllocateProducerIDs) Kind() string { return "allocate_producer_ids" }

// ProducerIDBlock answers AllocateProducerIDs: First to First+Count-1.
type ProducerIDBlock struct {
	First int64 `json:"first"`
	Count int32 `json:"count"`
}

// producerIDBlock is how many producer ids a node gets at a time.
const producerIDBlock = 1000

func (w *work) allocateProducerIDs(c *AllocateProducerIDs) (*ProducerIDBlock, *Error) {
	if w.img.Broker(c.Node) == nil {
		return nil, ErrUnknownBroker.with("node %d", c.Node)
	}
	first := w.img.NextProducerID
	if first > 1<<63-1-producerIDBlock {
		return nil, ErrProducerIDs
	}
	w.img.NextProducerID += producerIDBlock
	return &ProducerIDBlock{First: first, Count: producerIDBlock}, nil
}
