// Package sched decides when the work of a node's replicas runs. It knows nothing about Raft.
//
//	Pool        sharded workers, each with a queue for prompt work and one for work that may wait
//	TickSet     the replicas that are ticked, within a budget
//	Slots       admission of elections, hand-overs and wake-ups
//	Timers      one timer heap for all replicas
//	Background  a bounded pool for jobs that block, such as checkpoints
//	Gathering   one answer from each of many workers
//
// No replica has a goroutine, a channel or a timer of its own, so an idle one costs only its memory. All types are safe
// for concurrent use. Decision 47 has the rules B1 to B3 that they implement.
package sched
