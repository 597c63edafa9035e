// Package topology computes what follows from the topology of a Kafka Streams application (KIP-1071). A Topology is
// immutable, and all functions are pure.
//
//	heartbeat ──New──▶ Topology ──Resolve──▶ Layout ──Assign──▶ the tasks of each member
//
// A topology consists of subtopologies. Each reads source topics, which the user creates, and repartition topics, which
// other subtopologies write. It keeps its state in changelog topics. Repartition and changelog topics are the internal
// topics, which the cluster creates. Task n of a subtopology reads partition n of each of its inputs.
//
// # Rules of the assignor
//
// An earlier rule counts more than a later one.
//
//  1. Each task is active on one member. No process has a task twice, whether active or as a standby task.
//  2. Each process and each member has its share of the active tasks, rounded up or down. A member is a thread, so the
//     share of a process follows its members. This also holds for the tasks of each subtopology alone.
//  3. As few active tasks as possible change their process, and then as few as possible their member.
//  4. A task that moves goes to a process that has its standby task, or else its state on disk.
//  5. A standby task stays where its state is, unless another process has less to do even with it.
//
// As in Kafka 4.4, the tags of clients have no effect on the assignment, and there are no warm-up tasks.
//
// # Not here
//
// Members, epochs, and the steps from one assignment to the next (package nextgen). The creation of topics (package
// kafka).
package topology
