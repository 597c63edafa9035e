// Package availability answers which Raft groups can commit, and which would stop after the loss of some nodes or of a
// zone. It is a pure function of the voters, the zones, the links between nodes, and each node's condition.
//
// Health, may-stop, the metrics, placement and the planners of moves all ask it, so that they agree. Each caller
// describes the cluster as far as it knows it. A zone is a value of the setting node.rack.
//
// # Links
//
// It does not suffice to count the voters that run. A leader needs working links to a majority, and a voter grants its
// vote only to a log that is at least as long as its own. So a voter that reaches a majority can still lose every
// election:
//
//	A ── B ── C      (D and E are down)
//
// B reaches three of five voters. If A has the longest log, A does not vote for B, and cannot win itself.
//
// The model does not know the logs, so it assumes the worst order. It removes each voter that has links to less than a
// majority, and repeats that among the rest. If some remain, the one with the longest log wins their votes. If none
// remains, the order of removal is an order of logs with which nobody wins. TestQuorumAgainstElections checks both.
package availability
