// Package producerids bounds the producer ids that the replicas of a node remember. An id counts once for each replica
// that has it. Decision 54 has the reasons.
//
//	limit.go    the leader's decision about a producer that a partition does not know
//	nodes.go    how full the nodes are
//	removal.go  the job that frees memory
//
// # Rules
//
//  1. Only entries change which producers a partition knows. This package stores nothing, so a new leader or a restart
//     loses only the counts of clients.
//  2. A producer that a partition knows is never asked about, slowed or refused.
//  3. The new producers of a client that floods, or holds much of a node that is half full, are short-lived. The entry
//     of the first batch says so. This needs cluster version 14. Without it, rules 4 and 5 keep the bound.
//  4. All floods on a node share one rate, at which short-lived producers fill half of the limit.
//  5. A flood is refused from three quarters of the limit on. At the limit, so is each client that has made many ids.
//     A client with few ids is never refused. The fullest node with a replica of the partition counts.
//  6. No batch overtakes a refused one of its producer.
//  7. From nine tenths of the limit on, the largest tables lose their longest silent producers. This is for ids without
//     a client to blame: those of mirrors, of markers, and from before an upgrade.
//  8. No rule removes a producer with an open transaction, or one that has written within partition.ShortExpiration.
package producerids
