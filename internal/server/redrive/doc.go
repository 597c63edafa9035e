// Package redrive sends dead-letter records to their queues again, or dismisses them. It runs on the node that
// coordinates the group's redrive state. The commands and the console only ask, with kafkaext.RedriveRequest.
//
//	command ──Redrive──▶ kafka.Handler ──▶ Service ──▶ run ──▶ sender
//	                                                             │ notes and tickets: group.Coordinator, on this node
//	                                                             │ records: Kafka requests in memory, as the user
//
// The first request creates a run, which scans the dead-letter topic and selects the records. Each further request
// gives the run one turn, and returns the new results. In a turn, the sender writes one batch to one partition:
//
//  1. It stores a ticket with a new producer id.
//  2. It produces the batch with that id and the sequence 0.
//  3. It reads the batch that the partition has taken. One entry notes its records and closes the ticket.
//
// Package redrivenotes has the rules N1 to N5, by which these steps send each record exactly once.
//
// # Invariants
//
//   - A run has no permission of its own. Its Kafka client and its redrivenotes.Store act as the user who has started
//     it, and check the present ACLs at each step. Only that user can continue it.
//   - Anybody who may write to a dead-letter topic can make up a record in it. So a run writes only to partitions that
//     the share group reads, and that the user may read and write.
//   - A run begins a change only in a turn. So it stops after one batch if its client is gone.
//   - A run is only in memory, and may be lost at any moment. The notes and the tickets have all that the next run
//     needs. Runs may overlap, even on two nodes, because they meet only in these.
//   - A request takes at most turnTimeout, and returns at most maxResults. A node has at most maxRuns, each with at
//     most operate.MaxDeadLetters records and one batch. It drops a run after idleTimeout without a request.
//
// # Not here
//
// The list of dead-letter records. A client reads the topic itself, because it searches with its own schema registry.
package redrive
