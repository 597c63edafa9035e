package main

import "testing"

func TestPartitionsAndNodesAskAtATerminal(t *testing.T) {
	o := newOperator(t)
	o.answering("no", "cluster remove-node 1", 1, "remove node 1 for good? yes/no")
	o.answering("no", "topic alter orders --partitions 3", 1, "give orders 3 partitions? yes/no")
	o.answering("no", "topic alter orders --partitions 3 --yes", 0, "altered orders")
}
